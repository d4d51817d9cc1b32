// What a full cluster does with the jobs that it has accepted. The simulator's `--work quota` adds faults.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, query } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { viewstampJobs } from "../../src/services/jobs/machine/machine.ts";
import { sleep, until } from "../harness/virtual-time.ts";
import { startNodes, test, times } from "./support.ts";

const QUOTA = 1_000_000;
const TEXT = "x".repeat(10_000);
const codeOf = (promise) =>
  promise.then(
    () => undefined,
    ({ code }) => code,
  );

const reminders = defineMachine({
  name: "reminders",
  version: 1,
  queues: ["q"],
  init: () => ({ left: 0 }),
  commands: { plan: command(v.number(), (state, count) => void (state.left = count)) },
  queries: { left: query(v.undefined(), ({ left }) => left) },
  deadline: ({ left }) => (left > 0 ? 0 : undefined),
  tick(state, ctx) {
    for (let n = 0; n < 10; n++, state.left--) ctx.addJob("q", TEXT);
  },
});

async function start(maxStateBytes = QUOTA) {
  const { client, status } = await startNodes({ machines: [...builtInMachines, reminders], maxStateBytes });
  const jobs = await client(connectJobs);
  const [store, planner, machine] = await Promise.all(
    [kv, reminders, viewstampJobs].map((machine) => client(connect, { machine })),
  );
  const ended = async (count: number) => {
    await until("all jobs end", async () => {
      const { done, failed } = await jobs.counts("q");
      return done + failed === count;
    });
    await store.put({ key: "k", value: "v" });
    return jobs.counts("q");
  };
  const add = (count: number) =>
    jobs.addMany(
      "q",
      times(count, (n) => ({ data: n, id: `${n}` })),
    );
  return { jobs, store, planner, machine, status, add, ended };
}

test("jobs that run out of free quota undo every step that has returned", async () => {
  const { jobs, add, ended } = await start();
  await add(12);
  const effects = new Set();
  const undo = (text: string) => effects.delete(text);
  const handler = async (job) => {
    for (let n = 0; ; n++) {
      const text = `${job.id}/${n}`.padEnd(5000);
      // Unequal steps let one job store its large result while another is within a step.
      await job.step(`${n}`, () => effects.add(text) && sleep((job.data % 4) * 10, text), { undo });
      if (n % 4 === 3) await job.step(`large ${n}`, () => TEXT.repeat(10));
    }
  };
  jobs.work("q", handler, { concurrency: 4, onError() {} });
  assert.is((await ended(12)).failed, 12);
  for (const { error } of (await jobs.list("q")).jobs)
    assert.match(error, /^(not undone: ("large \d+" \(it has no undo\)[,;] )+(and \d+ more; )?)?JobOutOfRoom/);
  assert.is(effects.size, 0);
});

for (const end of ["awaits them", "returns", "commits"])
  test(`a parent waits for free quota for its children, also if it ${end}`, async () => {
    const { jobs } = await start();
    const handler = async (job) => {
      const children = times(12, (n) => job.child(`${n}`, "c", TEXT.repeat(10)));
      if (end !== "returns") await (end === "commits" ? job.commit() : Promise.all(children));
    };
    await jobs.add("q", 0, { id: "p", attempts: 1 });
    await new Promise((onError) => jobs.work("q", handler, { onError }));
    if (end !== "returns" && end !== "commits")
      await until("the parent frees its slot", async () => (await jobs.get("q", "p")).isSuspended);
    assert.ok((await jobs.counts("c")).waiting < 12);
    jobs.work("c", () => {});
    await jobs.result("q", "p", { timeoutMs: 60_000 });
    await until("all children run", async () => (await jobs.counts("c")).done === 12);
  });

test("a full backlog that fails leaves keys their share, and its retry finishes every job", async () => {
  const { jobs, store, ended } = await start(QUOTA / 4);
  const batch = times(50, (user) => ({ data: { user }, attempts: 1 }));
  let accepted = 0;
  while ((await codeOf(jobs.addMany("q", batch))) !== "QuotaExceeded") accepted += batch.length;
  let isDown = true;
  const handler = () => (isDown ? Promise.reject(new Error(TEXT)) : store.put({ key: "last", value: "v" }));
  jobs.work("q", handler, { concurrency: 200, onError() {} });
  assert.is((await ended(accepted)).failed, accepted);
  isDown = false;
  assert.is(await jobs.retryAll("q", "failed"), accepted);
  await until("all jobs have run again", async () => {
    const { waiting, running } = await jobs.counts("q");
    return waiting + running === 0;
  });
  assert.is((await jobs.counts("q")).failed, 0);
});

for (const [what, queues, count, { id }] of [
  ["half a backlog", "q", 700, {}],
  ["four queues", "qrst", 300, {}],
  ["jobs with long ids", "q", 150, { id: "x".repeat(400) }],
] as const)
  test(`running jobs leave free quota for their handlers' writes: ${what}`, async () => {
    const { jobs, store } = await start(QUOTA / 4);
    const codes: string[] = [];
    const handler = async () => void codes.push((await codeOf(store.put({ key: "k", value: "v" }))) ?? "stored");
    for (const queue of queues)
      for (let n = 0; n < count; n += 10)
        await jobs.addMany(
          queue,
          times(10, (m) => ({ data: 0, id: id && id + (n + m) })),
        );
    for (const queue of queues) jobs.work(queue, handler, { concurrency: 1000 });
    await until("all jobs have run", () => codes.length === count * queues.length);
    assert.equal([...new Set(codes)], ["stored"]);
  });

test("running jobs leave free quota for writes, also if less than a reserve is free", async () => {
  const { jobs, store, ended } = await start();
  await jobs.addMany("q", Array(200).fill({ data: 0, attempts: 1 }));
  for (let n = 0; (await codeOf(store.put({ key: `${n}`, value: TEXT }))) === undefined; n++);
  for (const key of "012") await store.delete(key);
  jobs.work("q", () => store.put({ key: "k", value: "v" }), { concurrency: 200, onError() {} });
  assert.is((await ended(200)).failed, 0);
});

test("the rows of a groupRate keep out new jobs, and leave keys their share", async () => {
  const { jobs, store } = await start(QUOTA / 4);
  await jobs.configure("q", { groupRate: { limit: 5, perMs: 86_400_000 } });
  jobs.work("q", () => {}, { concurrency: 10 });
  let refusal: Error | undefined;
  for (let n = 0; refusal === undefined; n++)
    await jobs.add("q", 0, { group: `user/${n}` }).then(
      ({ id }) => jobs.result("q", id),
      (error) => (refusal = error),
    );
  assert.match(refusal.message, "groupRate");
  for (let n = 0; n < 50; n++) await store.put({ key: `${n}`, value: "x".repeat(100) });
});

test("a backlog whose steps take six times the quota finishes, and no step runs twice", async () => {
  const { jobs, add, ended } = await start();
  await add(200);
  let steps = 0;
  const handler = async (job) => {
    for (const name of "abc") {
      await job.step(name, () => ++steps && TEXT);
      await job.sleep(`after ${name}`, 1);
    }
  };
  jobs.work("q", handler, { concurrency: 4 });
  assert.is((await ended(200)).failed, 0);
  assert.is(steps, 600);
});

test("running jobs whose first steps would not fit together wait for each other", async () => {
  const { jobs, add, ended } = await start();
  await add(150);
  jobs.work("q", (job) => job.step("fetch", () => TEXT).then(() => job.sleep("settle", 1)), {
    concurrency: 150,
    onError() {},
  });
  assert.is((await ended(150)).failed, 0);
});

test("a large first step goes on while small ones keep passing it", async () => {
  const { jobs, store, add } = await start();
  await add(40);
  for (const queue of ["begun", "large"]) await jobs.add(queue, 0, { id: "0" });
  await new Promise((stored) => {
    jobs.work("begun", async (job) => {
      stored(await job.step("fetch", () => TEXT.repeat(6)));
      await job.waitFor("go");
    });
  });
  for (let n = 0; (await codeOf(store.put({ key: `${n}`, value: TEXT }))) === undefined; n++);
  const codes = new Set();
  jobs.work("q", (job) => job.step("small", () => 0).then(() => sleep(500)));
  jobs.work("large", async (job) => (await job.step("fetch", () => TEXT.repeat(5))).length, {
    onError: ({ code }) => codes.add(code),
  });
  assert.is(await jobs.result("large", "0"), 5 * TEXT.length);
  assert.equal([...codes], ["QuotaExceeded"]);
  assert.ok((await jobs.counts("q")).waiting > 0, "it went on only after the last small step");
});

test("parents and their children finish, although the children of all would not fit", async () => {
  const { jobs, add, ended } = await start();
  await add(100);
  jobs.work(
    "q",
    (job) => job.data === TEXT || Promise.all(times(2, (n) => job.child(`${n}`, "q", TEXT, { id: `${job.id}/${n}` }))),
    { concurrency: 4 },
  );
  assert.is((await ended(300)).failed, 0);
});

test("waiting jobs hold back only their own queue, and leave free quota for writes", async () => {
  const { jobs, store, status, add, ended } = await start();
  await add(120);
  const handler = async (job) => {
    await job.step("fetch", () => TEXT);
    await job.waitFor("go");
  };
  jobs.work("q", handler, { concurrency: 4 });
  await until("room is short", async () => /room is short/.test(await status()));
  jobs.work("plain", () => store.put({ key: "k", value: "v" }).then(() => "ran"));
  assert.is(await jobs.result("plain", (await jobs.add("plain", 0)).id), "ran");
  assert.ok((await jobs.counts("q")).waiting > 0);
  await Promise.all(times(120, (n) => jobs.send("q", `${n}`, "go", true)));
  assert.is((await ended(120)).failed, 0);
});

test("a job that outgrows the reserve fails alone, with a typed error, and frees its memory", async () => {
  const { jobs, add, ended } = await start();
  await add(3);
  const codes = [];
  const handler = async (job) => {
    for (let n = 0; n < (job.data === 0 ? 100 : 3); n++) await job.step(`${n}`, () => TEXT.repeat(5));
  };
  jobs.work("q", handler, { onError: ({ code }) => codes.push(code) });
  assert.is((await ended(3)).failed, 1);
  assert.match(await jobs.result("q", "0").catch(({ message }) => message), "JobOutOfRoom");
  assert.equal(codes, ["JobOutOfRoom"]);
});

test("the results that a parent collects are bounded too", async () => {
  const { jobs, add, ended } = await start(300_000);
  await add(1);
  jobs.work("part", () => TEXT.repeat(5));
  jobs.work("q", (job) => Promise.all(times(12, (n) => job.child(`${n}`, "part", n))).then(() => {}), { onError() {} });
  assert.is((await ended(1)).failed, 1);
  assert.match((await jobs.get("q", "0")).error, "JobOutOfRoom");
});

test("a worker of version 2 has the same reserve, and gets a code that it knows", async () => {
  const { jobs, machine, add } = await start(300_000);
  await add(10);
  const { jobs: taken } = await machine.work({ queue: "q", worker: 1, outcomes: [], take: 10, host: "old" });
  const codes = new Set();
  for (const value of ["", TEXT.repeat(5)])
    for (const { id, token } of taken)
      codes.add(await codeOf(machine.step({ queue: "q", id, token, name: `${value.length}`, value })));
  assert.equal([...codes], [undefined, "Fenced"]);
  assert.match((await jobs.get("q", "9")).error, "JobOutOfRoom");
});

test("ids of finished jobs keep out only jobs with an id, until the retention is shortened", async () => {
  const { jobs, store, status, ended } = await start(200_000);
  jobs.work("q", () => {}, { concurrency: 20 });
  let count = 0;
  const batch = () =>
    jobs.addMany(
      "q",
      times(20, (n) => ({ data: n, id: `${count + n}`.padEnd(500, "-") })),
    );
  while ((await codeOf(batch())) === undefined) await ended((count += 20));
  assert.match(await batch().catch(({ message }) => message), /ids of finished jobs.*retention/);
  assert.match(await status(), /job_id_bytes is at its limit.*retention/);
  await store.put({ key: "k", value: "v" });
  await jobs.configure("q", { retention: { done: { count: 10 } } });
  await jobs.result("q", (await jobs.add("q", 0)).id);
  assert.is(await codeOf(batch()), undefined);
});

test("ticks wait while free quota is short, and lose no job", async () => {
  const { jobs, store, planner, status } = await start();
  await planner.plan(300);
  await until("the ticks wait", async () => /ticks of machine "reminders" wait/.test(await status()));
  await store.put({ key: "k", value: "v" });
  assert.is((await jobs.counts("q")).waiting + (await planner.left()), 300);
  let ran = 0;
  jobs.work("q", () => void ran++, { concurrency: 16 });
  await until("all have run", () => ran === 300);
});

test("status shows the four thresholds, and how many more jobs fit", async () => {
  const { jobs, status } = await start();
  await jobs.addMany(
    "q",
    times(20, () => ({ data: TEXT })),
  );
  const text = await status();
  assert.match(text, /Job backlog +\d+ KiB +\d+ KiB.*\nState .*977 KiB.*\nSteps of begun jobs .*\nLocks and leases /);
  let fitted = 0;
  while ((await codeOf(jobs.add("q", TEXT))) === undefined) fitted++;
  assert.match(text, `about ${fitted} more jobs`);
});

test.run();
