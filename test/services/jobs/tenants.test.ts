// What a service with many tenants needs, through the client. tenant-law.test.ts has the generated uses.
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { test } from "../../harness/virtual-time.ts";
import { gate, type Loose } from "./support.ts";

const quiet = { onError() {} };
const boom = () => Promise.reject(new Error("boom"));
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => "accepted",
    ({ code }) => code,
  );
const gapsOf = (dates: number[]) => dates.slice(1).map((date, index) => date - dates[index]);

/** The delays that a job which always fails is given. */
async function delaysOf(app, id: string): Promise<number[]> {
  const delays: number[] = [];
  for (await app.advance(0); ;) {
    const { state, at, failures } = await app.jobs.get("q", id);
    if (state === "failed") return delays;
    await app.advance(delays[delays.push(at - failures.at(-1).at) - 1]);
  }
}

test("a queue's retry policy applies to every job, also to older ones, and a job's own options win", async () => {
  await using app = await openTest();
  const { jobs } = app;
  await jobs.add("q", 0, { id: "older" });
  await jobs.configure("q", { attempts: 5, backoffMs: 1000, maxBackoffMs: 3000 });
  jobs.work("q", boom, quiet);
  assert.equal(await delaysOf(app, "older"), [1000, 2000, 3000, 3000]);
  await app.commit({ jobs: [{ queue: "q", data: 0, id: "committed", maxBackoffMs: 1500 }] });
  assert.equal(await delaysOf(app, "committed"), [1000, 1500, 1500, 1500]);
  await jobs.add("q", 0, { id: "own", attempts: 3, backoffMs: 9000 });
  assert.equal(await delaysOf(app, "own"), [9000, 9000]);
  await jobs.schedule("s", { queue: "q", cron: "0 0 1 1 *", attempts: 4, maxBackoffMs: 2500 });
  assert.equal(await delaysOf(app, (await jobs.runSchedule("s"))!.id), [1000, 2000, 2500]);
});

test("jitter spreads the delays over its fraction", async () => {
  await using app = await openTest();
  await app.jobs.configure("q", { backoffMs: 100_000, jitter: 0.5 });
  await app.jobs.addMany("q", Array(60).fill({ data: 0 }));
  app.jobs.work("q", boom, { ...quiet, concurrency: 60 });
  await app.advance(0);
  const delays = (await app.jobs.list("q")).jobs.map(({ at, failures }) => at - failures![0].at);
  assert.ok(delays.every((ms) => ms >= 50_000 && ms <= 100_000));
  assert.ok(Math.min(...delays) < 60_000 && Math.max(...delays) > 90_000, `${delays}`);
});

test("a step takes a cap and a jitter", async () => {
  await using app = await openTest();
  const { id } = await app.jobs.add("q", 0, { attempts: 1 });
  const options = { attempts: 6, backoffMs: 100_000, maxBackoffMs: 200_000, jitter: 0.1 };
  app.jobs.work("q", (job) => job.step("s", boom, options), quiet);
  const dates: number[] = [];
  for (let tries = 0; tries < 5; tries++) {
    await app.advance(tries === 0 ? 1000 : dates.at(-1)! - (dates.at(-2) ?? dates[0] - 100_000));
    dates.push((await app.jobs.get("q", id))!.at);
  }
  const gaps = gapsOf(dates);
  assert.ok(gaps.every((ms) => ms >= 180_000 && ms < 201_000) && new Set(gaps).size > 1, `${gaps}`);
});

test("bad options are refused, and change nothing", async () => {
  await using app = await openTest();
  const jobs: Loose = app.jobs;
  for (const limits of [
    { attempts: 0 },
    { jitter: 1.5 },
    { jitter: Number.NaN },
    { backoffMs: 9, maxBackoffMs: 8 },
    { groupRate: { limit: 0, perMs: 1 } },
    { groupMaxWaiting: -1 },
    { failedHoldsKey: "yes" },
  ])
    assert.is(await codeOf(jobs.configure("q", { concurrency: 1, ...limits })), "InvalidInput");
  assert.is(await codeOf(jobs.add("q", 0, { jitter: 2 })), "InvalidInput");
  assert.is(await codeOf(jobs.pause("q", { group: "" })), "InvalidInput");
  assert.is(await codeOf(jobs.pause("q", { key: "k" })), "InvalidOptions");
  assert.is(await codeOf(jobs.cancelAll("q", "waiting", { tenant: "a" })), "InvalidOptions");
  assert.is(await codeOf(jobs.cancelAll("q", "waiting", { group: null })), "InvalidInput");
  assert.is(await codeOf(jobs.cancelAll("q", "waiting", { group: undefined })), "InvalidOptions");
  assert.is(await codeOf(jobs.retryAll("q", "failed", { group: "a", key: undefined })), "InvalidOptions");
  assert.is(await codeOf(jobs.pause("q", { group: undefined })), "InvalidOptions");
  assert.equal(await jobs.queues(), []);
});

test("a paused or full group leaves the others alone, and raises no alert", async () => {
  await using app = await openTest();
  const { jobs } = app;
  await jobs.configure("q", { groupMaxWaiting: 1 });
  assert.equal([await jobs.pause("q", { group: "a" }), await jobs.pause("q", { group: "a" })], [true, false]);
  const adds = ["a", "a", "b"].map((group, data) => codeOf(jobs.add("q", data, { group })));
  assert.equal(await Promise.all(adds), ["accepted", "QuotaExceeded", "accepted"]);
  const seen: number[] = [];
  jobs.work("q", ({ data }) => seen.push(data));
  await app.advance(60_000);
  const [{ pausedGroups, oldestDueMs }] = await jobs.queues();
  assert.equal([seen, await jobs.pausedGroups("q"), pausedGroups, oldestDueMs], [[2], ["a"], 1, 0]);
  await jobs.resume("q", { group: "a" });
  await app.advance(0);
  assert.equal(seen, [2, 0]);
});

test("list, cancelAll and retryAll find a group's jobs behind any number of others", async () => {
  await using app = await openTest();
  const { jobs } = app;
  await jobs.addMany("q", Array(1500).fill({ data: 0, group: "big" }));
  await jobs.addMany("q", Array(300).fill({ data: 0, group: "small" }));
  assert.is(await jobs.cancelAll("q", "waiting"), 1800);
  assert.is((await jobs.list("q", { group: "small" })).jobs.length, 100);
  assert.is(await jobs.retryAll("q", "cancelled", { group: "small" }), 300);
  assert.is(await jobs.cancelAll("q", "waiting", { group: "big" }), 0);
  assert.is(await jobs.cancelAll("q", "waiting", { group: "small" }), 300);
});

test("reschedule cuts a step's backoff short or moves it, and leaves a sleep alone", async () => {
  await using app = await openTest();
  const { jobs } = app;
  const HOUR_MS = 3_600_000;
  let tries = 0;
  await jobs.add("q", 0, { id: "a" });
  jobs.work(
    "q",
    (job) =>
      Promise.all([
        job.step("call", () => (++tries < 3 ? boom() : tries), { attempts: 9, backoffMs: HOUR_MS }),
        job.sleep("nap", 9 * HOUR_MS),
      ]),
    quiet,
  );
  await app.advance(5000);
  assert.is(await jobs.reschedule("q", "a", { delayMs: 0 }), true);
  await app.advance(5000);
  assert.is(tries, 2);
  assert.is(await jobs.reschedule("q", "a", { delayMs: 3 * HOUR_MS }), true);
  const { at, timeline } = (await jobs.get("q", "a"))!;
  assert.is(timeline!.find(({ name }) => name === "call")!.until, at);
  await app.advance(3 * HOUR_MS - 1000);
  assert.is(tries, 2);
  await app.advance(5000);
  assert.equal([tries, await jobs.reschedule("q", "a", { delayMs: 0 })], [3, false]);
  assert.is((await jobs.get("q", "a"))!.state, "delayed");
});

test("a running job names its worker, and watch follows it to its end", async () => {
  await using app = await openTest();
  const { jobs } = app;
  const end = gate<string>();
  await jobs.add("q", 0, { id: "a" });
  assert.is((await jobs.get("q", "a"))!.heldBy, "noWorker");
  const seen: unknown[] = [];
  const watching = (async () => {
    for await (const { state, progress, result } of jobs.watch("q", "a")) seen.push(result ?? progress ?? state);
  })();
  await app.advance(100);
  const begin = gate();
  jobs.work("q", (job) => begin.then(() => job.progress(50)).then(() => end));
  await app.advance(100);
  const [{ host, running }] = await jobs.workers("q");
  assert.equal([(await jobs.get("q", "a"))!.host, running, typeof host], [host, 1, "string"]);
  begin.open();
  await app.advance(2000);
  end.open("sent");
  await watching;
  assert.equal(seen, ["waiting", "running", 50, "sent"]);
  assert.is(await codeOf(jobs.watch("q", "unknown").next()), "JobNotFound");
});

test("watch ends with the outcome of a job that is deleted as it finishes, which the queue still counts", async () => {
  await using app = await openTest();
  const { jobs } = app;
  await jobs.configure("q", { retention: { done: { count: 0 } } });
  await jobs.add("q", 0, { id: "a" });
  const watch = jobs.watch("q", "a");
  await watch.next();
  jobs.work("q", () => "sent");
  await app.advance(100);
  const rest: Loose[] = [];
  for await (const { state, result } of watch) rest.push([state, result]);
  assert.equal(rest, [["done", "sent"]]);
  assert.equal((await jobs.queues())[0].finished, { done: 1, failed: 0, cancelled: 0 });
});

for (const depth of [1, 2])
  for (const hasIds of [false, true])
    test(`a retried saga's child at depth ${depth}, ${hasIds ? "with" : "without"} ids, takes the place of the failed one`, async () => {
      await using app = await openTest();
      const { jobs } = app;
      const idOf = (id: string) => (hasIds ? { id } : {});
      const ran: unknown[] = [];
      const keys = new Set<string>();
      const ship = (job) => job.child("ship", "ship", "child", { key: "k", attempts: 1, ...idOf("leaf") });
      await jobs.configure("ship", { failedHoldsKey: true });
      jobs.work("ship", (job) => keys.add(job.idempotencyKey) && ran.push(job.data) < 3 && boom(), quiet);
      // Only a saga replaces a child whose id is taken.
      const middle = (job) => (hasIds ? job.step("pack", () => {}, { undo() {} }).then(() => ship(job)) : ship(job));
      jobs.work("middle", middle, quiet);
      const saga = async (job) => {
        await job.step("charge", () => {}, { undo() {} });
        await (depth === 1 ? ship(job) : job.child("middle", "middle", 0, { attempts: 1, ...idOf("middle") }));
      };
      jobs.work("saga", saga, quiet);
      await jobs.add("saga", 0, { id: "s", attempts: 1 });
      await app.advance(0);
      await jobs.add("ship", "later", { key: "k" });
      for (const state of ["failed", "done"]) {
        assert.ok(await jobs.retry("saga", "s"));
        await app.advance(60_000);
        assert.is((await jobs.get("saga", "s"))!.state, state);
      }
      assert.equal([ran, keys.size], [["child", "child", "child", "later"], 4]);
      assert.is((await jobs.counts("ship")).failed, hasIds ? 0 : 2);
    });

test("a failed child holds its key against other sagas, and against its own until that starts afresh", async () => {
  await using app = await openTest();
  const { jobs } = app;
  let runs = 0;
  let isOpen = false;
  await jobs.configure("ship", { failedHoldsKey: true });
  jobs.work("ship", () => ++runs && boom(), quiet);
  const saga = async (job) => {
    await job.step("charge", () => {}, { undo() {} });
    await job.step("check", () => (job.id === "other" && !isOpen ? boom() : 0));
    for (const name of ["first", "second"]) await job.child(name, "ship", 0, { key: "k", attempts: 1 }).catch(() => {});
  };
  jobs.work("saga", saga, quiet);
  for (const id of ["own", "other"]) await jobs.add("saga", 0, { id, attempts: 1 });
  await app.advance(60_000);
  isOpen = true;
  assert.ok(await jobs.retry("saga", "other"));
  await app.advance(60_000);
  assert.equal([runs, (await jobs.counts("ship")).blocked], [1, 2]);
});

test.run();
