// An application that runs its node with the given build of viewstamp, and reports each write that is acknowledged.
import { createInterface } from "node:readline";
import * as v from "valibot";

const {
  dist,
  label,
  options: { ledgerVersion = 1, ...options },
} = JSON.parse(process.argv[2]);
const { open, command, query, defineMachine, Table } = await import(`${dist}/mod.js`);
const { PermanentError } = await import(`${dist}/entry/jobs.js`);
const tell = (fact: object) => console.log(JSON.stringify(fact));

const first = defineMachine({
  name: "ledger",
  version: 1,
  init: () => ({ rows: new Table() }),
  commands: { book: command(v.string(), ({ rows }, id) => void rows.set(id, (rows.get(id) ?? 0) + 1)) },
  queries: { times: query(v.string(), ({ rows }, id) => rows.get(id)) },
});
const ledger = ledgerVersion === 1 ? first : defineMachine({ ...first, version: ledgerVersion, previous: first });

const app = await open({ ...options, machines: [ledger], observer: tell }).catch(({ code, message }) => {
  tell({ event: "opened", code, message });
  process.exit(1);
});

const isDeclined = (id: string) => /[13579]$/.test(id);
const order = async (job) => {
  const mark = (value: string) => () => app.kv.put({ key: `stock/${job.id}`, value });
  await job.step("reserve", mark("reserved"), { undo: mark("released") });
  // Some sagas are asleep at every restart, and another release finishes them.
  await job.sleep("cool off", 500);
  if (isDeclined(job.id)) throw new PermanentError("declined");
  await job.step("ship", mark("shipped"));
};
app.jobs.work("order", order, { concurrency: 8, onError() {} });

const takeToken = () => app.locks.request("turn", (lock) => String(lock.token));
const WRITES = {
  key: (id) => app.kv.put({ key: id, value: id }),
  row: (id) => app.machines.ledger.book(id),
  saga: (id) => app.jobs.add("order", null, { id, attempts: 100 }),
  lock: takeToken,
};

async function lostAmong(writes) {
  const token = BigInt(await takeToken());
  const isKept = {
    key: async (id) => (await app.kv.get(id))?.value === id,
    row: async (id) => (await app.machines.ledger.times(id)) === 1,
    async saga(id) {
      const failure = await app.jobs.result("order", id).catch(({ code }) => code);
      const stock = (await app.kv.get(`stock/${id}`))?.value;
      return isDeclined(id) ? failure === "JobFailed" && stock === "released" : !failure && stock === "shipped";
    },
    lock: (_id, granted) => BigInt(granted) < token,
  };
  const kept: boolean[] = [];
  // A client refuses more than `maxOutstanding` calls at once.
  for (let at = 0; at < writes.length; at += 400)
    kept.push(
      ...(await Promise.all(writes.slice(at, at + 400).map(({ kind, id, result }) => isKept[kind](id, result)))),
    );
  return writes.filter((_, at) => !kept[at]);
}

let isClosing = false;
async function load() {
  for (let number = 0; !isClosing; number++) {
    const id = `${label}-${number}`;
    for (const [kind, write] of Object.entries(WRITES))
      await write(id).then(
        (result) => tell({ event: "acknowledged", kind, id, result }),
        ({ code, message }) => tell({ event: "failed", code, message }),
      );
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

const loaded = load();
process.on("SIGTERM", async () => {
  isClosing = true;
  await loaded;
  await app.close();
  process.exit(0);
});
tell({ event: "opened" });
for await (const line of createInterface({ input: process.stdin })) {
  const { writes } = JSON.parse(line);
  tell({ event: "answer", lost: writes && (await lostAmong(writes)), status: await app.node?.status() });
}
process.exit(1);
