// The law of admission: however jobs enter, they leave free quota for writes, and all that were accepted finish.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { until } from "../harness/virtual-time.ts";
import { startNodes, test, times } from "./support.ts";

const TEXT = "x".repeat(5000);

const shop = defineMachine({
  name: "shop",
  version: 1,
  queues: ["mail"],
  init: () => ({}),
  commands: { order: command(v.string(), (_, text, ctx) => ctx.addJob("mail", text)) },
});

async function start() {
  const { client, status } = await startNodes({ machines: [...builtInMachines, shop], maxStateBytes: 500_000 });
  const jobs = await client(connectJobs);
  const [store, orders] = await Promise.all([kv, shop].map((machine) => client(connect, { machine })));
  const errors: Error[] = [];
  return {
    jobs,
    orders,
    errors,
    write: () => store.put({ key: "k", value: "v" }),
    status,
    finished: (queue: string, count: number) =>
      until(`${count} jobs of ${queue} are done`, async () => (await jobs.counts(queue)).done === count),
    /** The jobs have one attempt, so one that a wait for free quota used would never be done. */
    async runUntilRefused(count: number, handler) {
      await jobs.addMany(
        "q",
        times(count, (n) => ({ data: n, id: `${n}`, attempts: 1 })),
      );
      jobs.work("q", handler, { concurrency: 2, onError: (error) => errors.push(error) });
      await until("a refusal is reported", () => errors.length > 0);
    },
  };
}

const children = (job, count: number) => times(count, (n) => job.child(`${n}`, "mail", TEXT, { attempts: 1 }));

/** The number of jobs that add 120 mails together, their handler, and whether it awaits a child. */
const WAYS_IN = {
  "awaited children": [12, (job) => Promise.all(children(job, 10)), true],
  "children that are not awaited": [12, (job) => void children(job, 10)],
  "children before a commit": [12, (job) => children(job, 10) && job.commit({})],
  "only children": [120, (job) => children(job, 1)[0], true],
  commits: [40, (job) => job.commit({ jobs: times(3, () => ({ queue: "mail", data: TEXT, attempts: 1 })) })],
} as const;

for (const [way, [count, handler, isReplayed]] of Object.entries(WAYS_IN))
  test(`${way} wait for free quota while their worker is away, and each then runs once`, async () => {
    const { jobs, write, finished, runUntilRefused } = await start();
    let runs = 0;
    await runUntilRefused(count, (job) => ++runs && handler(job));
    await write();
    let sent = 0;
    jobs.work("mail", () => write().then(() => void sent++), { concurrency: 8 });
    await finished("q", count);
    await until("all mails are sent", () => sent === 120);
    assert.is((await jobs.counts("mail")).waiting, 0);
    if (!isReplayed) assert.is(runs, count);
  });

const successors = (...queues: string[]) => ({ jobs: queues.map((queue) => ({ queue, data: TEXT, attempts: 1 })) });

/** Each root commits two leaves, which wait behind all roots. Gives the number of runs, and the peak of their data. */
async function crawl(roots: number) {
  const { jobs } = await start();
  await jobs.addMany(
    "q",
    times(roots, (data) => ({ data, attempts: 1 })),
  );
  let [runs, done, leaves, mostLeaves] = [0, 0, 0, 0];
  const handler = async (job) => {
    runs++;
    if (job.data !== TEXT) await job.commit(successors("q", "q"));
    mostLeaves = Math.max(mostLeaves, (leaves += job.data === TEXT ? -1 : 2));
    done++;
  };
  jobs.work("q", handler, { concurrency: 8, onError() {} });
  await until("all jobs are done", () => done === 3 * roots);
  return { runs, mostBytes: mostLeaves * TEXT.length };
}

test("commits that grow their own queue may use the whole quota, and each handler runs once", async () => {
  assert.is((await crawl(44)).runs, 3 * 44);
});

test("a queue that would outgrow the reserve stays within it, and still drains", async () => {
  assert.ok((await crawl(70)).mostBytes < (500_000 * 17) / 16);
});

test("a commit to its own queue and a longer one waits for that one, and its handler runs once", async () => {
  const { jobs, write, runUntilRefused } = await start();
  let [runs, sent] = [0, 0];
  await runUntilRefused(1, (job) => ++runs <= 60 && job.commit(successors("q", "mail", "mail")));
  await write();
  jobs.work("mail", () => void sent++, { concurrency: 8 });
  await until("all mails are sent", () => sent === 120);
});

test("a parent that has returned lends its slot to its children, and runs once", async () => {
  const { jobs } = await start();
  const runs = { parent: 0, child: 0 };
  const handler = (job) => {
    runs[job.id === "p" ? "parent" : "child"]++;
    if (job.id === "p") times(120, (n) => job.child(`${n}`, "q", TEXT));
  };
  jobs.work("q", handler, { concurrency: 1, onError() {} });
  await jobs.add("q", 0, { id: "p" });
  await jobs.result("q", "p");
  await until("all children have run", () => runs.child === 120);
  assert.is(runs.parent, 1);
});

test("a step's message reaches a child that was waiting for free quota", async () => {
  const { jobs, runUntilRefused } = await start();
  await runUntilRefused(1, async (job) => {
    const ids = times(75, String);
    for (const id of ids) await Promise.race([job.child(id, "mail", TEXT, { id }), job.step(`next ${id}`, () => {})]);
    const send = (id) => jobs.send("mail", id, "go").catch(({ code }) => code);
    return job.step("go", () => Promise.all([...ids, "no child"].map(send)));
  });
  assert.equal(await jobs.result("q", "0"), [...times(75, () => true), "JobNotFound"]);
});

test("children that wait for free quota hold up none of another queue, and are added if their parent fails", async () => {
  const { jobs, runUntilRefused } = await start();
  jobs.work("pay", () => "declined");
  await runUntilRefused(1, async (job) => {
    for (let n = 0; n < 75; n++) await Promise.race([job.child(`${n}`, "mail", TEXT), job.step(`next ${n}`, () => {})]);
    throw new Error(await job.child("pay", "pay", 0));
  });
  assert.match(await jobs.result("q", "0").catch(({ message }) => message), "declined");
  assert.is((await jobs.counts("mail")).waiting, 75);
});

test("the commands of a user's machine that add jobs are refused before other writes", async () => {
  const { orders, write } = await start();
  let refusal: Error | undefined;
  while (refusal === undefined) await orders.order(TEXT).catch((error) => (refusal = error));
  assert.match(refusal.message, "backlog of jobs");
  await write();
});

test("the ids that commits leave behind stop those commits, and not other writes", async () => {
  const { errors, write, runUntilRefused } = await start();
  const next = (data) => ({ queue: "q", data, id: `${data}`.padEnd(500, "\u20ac") });
  await runUntilRefused(1, (job) => job.commit({ jobs: [next(job.data + 1)] }));
  assert.match(errors[0].message, "ids of finished jobs");
  await write();
});

test("failed jobs all stay, and stop the new jobs of their queue before anything else", async () => {
  const { jobs, write } = await start();
  jobs.work("q", () => Promise.reject("\u20ac".repeat(100)), { concurrency: 50, onError() {} });
  let count = 0;
  const batch = () =>
    jobs.addMany(
      "q",
      times(50, (data) => ({ data, attempts: 1 })),
    );
  while (
    await batch().then(
      () => (count += 50),
      ({ message }) => assert.match(message, /failed jobs.*prune/),
    )
  )
    await until("all have failed", async () => (await jobs.counts("q")).failed === count);
  await write();
  await jobs.add("other", 0);
  assert.is(await jobs.prune("q", "failed"), count);
  await batch();
});

test("a queue that is held back is reported once to its worker, and in status while that lasts", async () => {
  const { jobs, errors, status, finished, runUntilRefused } = await start();
  await runUntilRefused(100, (job) => job.step("fetch", () => TEXT).then(() => job.waitFor("go")));
  assert.match(await status(), /queue "q" starts no fresh jobs.*cancel/);
  assert.is((await jobs.queues())[0].isHeldBack, true);
  for (let n = 99; n >= 0; n--) await jobs.send("q", `${n}`, "go");
  await finished("q", 100);
  assert.equal(
    errors.map(({ message }) => /starts no fresh jobs/.test(message)),
    [true],
  );
  assert.not.match(await status(), "starts no fresh jobs");
});

test.run();
