// Children's groups, postponements without a delay, and watches of deleted jobs, as a program sees them.
import * as assert from "uvu/assert";
import { RetryAfter } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { test } from "../../harness/virtual-time.ts";
import { done, type Loose, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

test("a child has its parent's group, unless it names another or null", async () => {
  await using app = await openTest();
  await app.jobs.configure("q", { groupConcurrency: 1, groupMaxWaiting: 1 });
  const choices = [{}, { group: undefined }, { group: "other" }, { group: null }];
  app.jobs.work("q", (job) =>
    job.data === "parent"
      ? Promise.all(choices.map((options, at) => job.child(`${at}`, "q", "child", options)))
      : (job.group ?? "none"),
  );
  const { id } = await app.jobs.add("q", "parent", { group: "acme" });
  await app.advance(60_000);
  assert.equal(await app.jobs.result("q", id), ["acme", "acme", "other", "none"]);
});

test("a filter may be a getter of a class", async () => {
  await using app = await openTest();
  class Tenant {
    get group() {
      return "acme";
    }
  }
  for (const group of ["acme", "other"]) await app.jobs.add("q", 0, { group });
  assert.is((await app.jobs.list("q", new Tenant())).jobs.length, 1);
  assert.is(await app.jobs.cancelAll("q", "waiting", new Tenant()), 1);
});

test("version 6 takes a child without a group, and gives none to any", () => {
  const replica = new Replica(jobsVersion(6));
  replica.add("parent", { group: "acme" });
  const [{ id, token }] = replica.work("1.1", 1, [], { host: "h", level: 4 }).jobs;
  const jobs = [{ id: "a" }, { id: "b", group: undefined }];
  const records = jobs.map((job) => ({ kind: "child", name: job.id, job: { queue: "q", ...job } }));
  replica.run("journal", { queue: "q", id, token, from: 0, records });
  assert.equal(
    replica.ask("list", { queue: "q", state: "waiting" }).jobs.map(({ group }) => group),
    [undefined, undefined],
  );
});

for (const [backoffMs, ms, waitMs] of [
  [10, 0, 1000],
  [3000, -5, 3000],
  [3000, 20, 20],
])
  test(`RetryAfter(${ms}) waits ${waitMs} ms each time in a job, step or undo with a backoff of ${backoffMs}`, async () => {
    await using app = await openTest({ now: 0 });
    const dates: Record<string, number[]> = { job: [], step: [], undo: [] };
    const busy = (kind: string) => {
      if (dates[kind].push(app.now) < 4) throw new RetryAfter(ms);
    };
    app.jobs.work("job", () => busy("job"));
    app.jobs.work("step", (job) => job.step("s", () => busy("step"), { attempts: 9, backoffMs }));
    const saga = async (job: Loose) => {
      await job.step("s", () => {}, { undo: () => busy("undo"), undoBackoffMs: backoffMs });
      throw new Error("down");
    };
    app.jobs.work("undo", saga, { onError() {} });
    await app.jobs.add("job", 0, { backoffMs });
    for (const queue of ["step", "undo"]) await app.jobs.add(queue, 0, { attempts: 1 });
    await app.advance(60_000);
    for (const [kind, all] of Object.entries(dates))
      assert.equal(
        all.slice(1).map((date, at) => date - all[at]),
        [waitMs, waitMs, waitMs],
        kind,
      );
  });

for (const renews of [false, true])
  test(`isLastAttempt is right after the limit was lowered, ${renews ? "with" : "without"} a new step`, async () => {
    await using app = await openTest();
    await app.jobs.configure("q", { attempts: 5 });
    const reports: unknown[] = [];
    const handler = async (job: Loose) => {
      await job.step("s", () => assert.ok(renews && job.attempt > 1));
      throw new Error("down");
    };
    app.jobs.work("q", handler, { onError: (_, job) => void reports.push(job?.isLastAttempt) });
    const { id } = await app.jobs.add("q", 0);
    await app.advance(10);
    await app.jobs.configure("q", { attempts: 1 });
    await app.advance(60_000);
    assert.equal(reports, renews ? [false, false, true] : [false, true]);
    assert.is((await app.jobs.get("q", id))?.state, "failed");
  });

test("watch shows a deleted job for as long as result has its outcome", async () => {
  await using app = await openTest({ now: 1000 });
  await app.jobs.configure("q", { retention: { done: { count: 0 } } });
  app.jobs.work("q", () => Buffer.from("small"));
  await app.jobs.add("q", "photo", { id: "a", key: "k", group: "g", delayMs: 500 });
  await app.advance(2000);
  const watched = async () => {
    const jobs: unknown[] = [];
    for await (const job of app.jobs.watch("q", "a")) jobs.push(job);
    return jobs;
  };
  const known = { queue: "q", id: "a", key: "k", group: "g", attempt: 1, attempts: 3, addedAt: 1000, at: 1500 };
  const result = await app.jobs.result("q", "a");
  assert.equal(await watched(), [
    { ...known, state: "done", result, data: undefined, slot: undefined, error: undefined },
  ]);
  await app.advance(70_000);
  for (const call of [watched(), app.jobs.result("q", "a")])
    assert.is(await call.catch(({ code }) => code), "JobNotFound");
});

test("watch and follow agree on a job of which only the id is kept", () => {
  const replica = new Replica();
  replica.add("first");
  for (let part = 0; part < 11; part++) {
    replica.run("addMany", { queue: "q", jobs: Array(1000).fill({}) });
    replica.work(
      "1.1",
      0,
      replica.work("1.1", 1000).jobs.map((job) => done(job)),
    );
  }
  const { job, outcome, remains } = replica.ask("watch", { queue: "q", id: "first" });
  assert.equal([job, outcome.state, remains.at], [undefined, "done", replica.date]);
  assert.equal(replica.run("follow", { queue: "q", ids: ["first"] }), [outcome]);
});

test("an edit is refused exactly if the schedule's declaration has changed", () => {
  const declared = { name: "s", queue: "q", everyMs: 1000, data: { n: 1 } };
  const changes = [{}, { data: { n: 2 } }, { everyMs: 2000 }, { priority: 1 }, { overlap: "skip" }, { jitter: 0.5 }];
  for (const change of changes) {
    let replica = new Replica();
    replica.run("schedule", declared);
    const { fingerprint } = replica.ask("getSchedule", "s");
    replica.advance(1000);
    const [{ revision }] = replica.work("1.1", 0).due;
    assert.ok(replica.run("fire", { name: "s", queue: "q", revision, slots: [] }));
    replica.run("schedule", { ...declared, ...change, replaces: "q" });
    replica = replica.restored();
    const edit = () => replica.run("schedule", { ...declared, priority: 5, replaces: "q", ifFingerprint: fingerprint });
    if (change === changes[0]) edit();
    else assert.throws(edit, ({ code }) => code === "ScheduleChanged");
    assert.is(replica.ask("getSchedule", "s").schedule.priority === 5, change === changes[0]);
  }
});

test.run();
