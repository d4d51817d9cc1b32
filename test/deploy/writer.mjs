// The application of power-cuts.full.ts. It gets orders on standard input, and tells each acknowledged write.
import { createInterface } from "node:readline";
import { open } from "viewstamp";

const tell = (fact) => console.log(JSON.stringify(fact));
const app = await open(JSON.parse(process.argv[2]));

/** Of 1 to 300 times the name's length, so that records end anywhere in a block. */
const dataOf = (name) => name.repeat(1 + ([...name].reduce((sum, one) => sum * 31 + one.charCodeAt(0), 0) % 300));
const takeToken = (name) => app.locks.request(name, ({ token }) => `${token}`);

const WRITES = {
  key: (key) => app.kv.put({ key, value: dataOf(key) }).then(() => key),
  job: (id) => app.jobs.add("queue", dataOf(id), { id }).then(() => id),
  token: takeToken,
};
const IS_KEPT = {
  key: async (key) => (await app.kv.get(key))?.value === dataOf(key),
  job: async (id) => (await app.jobs.get("queue", id))?.data === dataOf(id),
  token: (token, fresh) => BigInt(token) < BigInt(fresh),
};

async function check({ round, acknowledged }) {
  const fresh = await takeToken(`check/${round}`);
  const lost = [];
  for (let at = 0; at < acknowledged.length; at += 200) {
    const batch = acknowledged.slice(at, at + 200);
    const kept = await Promise.all(batch.map(({ kind, name }) => IS_KEPT[kind](name, fresh)));
    lost.push(...batch.filter((_, index) => !kept[index]));
  }
  tell({ event: "checked", lost });
}

function write({ round }) {
  ["key", "key", "key", "key", "job", "token"].forEach(async (kind, lane) => {
    try {
      for (let at = 0; ; at++)
        tell({ event: "acknowledged", kind, name: await WRITES[kind](`${round}/${lane}/${at}`) });
    } catch ({ code, message }) {
      tell({ event: "failed", code, message });
    }
  });
}

/** Grows the log, and leaves the state as small as it is. */
async function overwrite({ times, bytes }) {
  for (let at = 0; at < times; at += 10)
    await Promise.all(Array.from({ length: 10 }, () => app.kv.put({ key: "filler", value: "v".repeat(bytes) })));
}

for await (const line of createInterface({ input: process.stdin })) {
  const order = JSON.parse(line);
  await { check, write, overwrite }[order.to](order);
}
process.exit();
