import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { HANG_MS } from "../../harness/within.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const START = Date.UTC(2030, 2, 15);
const quiet = { onError: () => {} };
const codeOf = (promise) =>
  promise.then(
    () => "resolved",
    (error) => error.code,
  );
const forEver = () => new Promise(() => {});

function scenario(title, run, options = {}) {
  test(title, async () => {
    const app = await openTest({ now: START, timeoutMs: HANG_MS, ...options });
    await run(app).finally(() => app.close());
  });
}

scenario("delayed jobs run in order, each at its time", async (app) => {
  const runs = [];
  app.jobs.work("q", ({ data }) => void runs.push([data, app.now - START]));
  await app.jobs.add("q", "late", { delayMs: DAY });
  await app.jobs.add("q", "early", { at: START + HOUR });
  await app.advance(DAY - 1);
  assert.equal(runs, [["early", HOUR]]);
  await app.advance(1);
  assert.equal(runs[1], ["late", DAY]);
});

scenario("time waits for a handler that does real I/O, so its retries run too", async (app) => {
  const handler = async ({ attempt }) => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    if (attempt < 3) throw new Error("not yet");
    return attempt;
  };
  app.jobs.work("q", handler, quiet);
  const { id } = await app.jobs.add("q", null, { attempts: 3, backoffMs: 1000 });
  await app.advance(HOUR);
  assert.is((await app.jobs.get("q", id)).result, 3);
});

scenario("every slot of a schedule runs, across a change to summer time", async (app) => {
  const hours = [];
  app.jobs.work("q", () => void hours.push(new Date(app.now).getUTCHours()));
  await app.jobs.schedule("daily", { queue: "q", cron: "0 9 * * *", timeZone: "Europe/Berlin" });
  await app.advance(30 * DAY);
  assert.equal(hours, [...Array(16).fill(8), ...Array(14).fill(7)]);
});

scenario("TTLs end, while the session, its locks and a mirror survive a year", async (app) => {
  const lock = await app.locks.acquire("held");
  await app.kv.put({ key: "short", value: "v", ttlMs: HOUR });
  await app.kv.put({ key: "mine", value: "v", ephemeral: true });
  const mirror = await app.kv.mirror();
  const once = async () => (await app.locks.runOnce("once", { ttlMs: DAY }, () => {})).ran;
  assert.equal([await once(), await once()], [true, false]);
  await app.advance(365 * DAY);
  assert.equal(
    mirror.entries().map(({ key }) => key),
    ["mine"],
  );
  assert.equal([lock.signal.aborted, await once()], [false, true]);
});

scenario("a client's time limit ends by advance, or in real time", async (app) => {
  const lock = await app.locks.acquire("a", { maxHoldMs: 2 * HOUR });
  assert.is(await codeOf(app.locks.acquire("a", { timeoutMs: 5 })), "Timeout");
  assert.is(app.now, START);
  const waiting = codeOf(app.locks.acquire("a", { timeoutMs: HOUR }));
  await app.advance(3 * HOUR);
  assert.equal([await waiting, lock.signal.aborted], ["Timeout", true]);
});

scenario("drain runs jobs that add jobs, and leaves delayed ones and those without a worker", async (app) => {
  app.jobs.work("q", ({ data }) => app.jobs.add("q", data + 1, { delayMs: data < 5 ? 0 : 1 }));
  await app.jobs.add("unattended", null);
  await app.jobs.add("q", 1);
  await app.drain();
  const { done, delayed } = await app.jobs.counts("q");
  assert.equal([done, delayed, app.now], [5, 1, START]);
});

scenario("loseSession ends locks, ephemeral keys and attempts, and the application recovers", async (app) => {
  const lock = await app.locks.acquire("a");
  await app.kv.put({ key: "mine", value: "v", ephemeral: true });
  await app.kv.register({ key: "registered", value: "v" });
  const aborted = [];
  app.jobs.work(
    "q",
    async ({ attempt, signal }) => {
      if (attempt === 1) await app.loseSession();
      aborted.push(signal.aborted);
    },
    quiet,
  );
  await app.jobs.add("q", null);
  await app.advance(HOUR);
  assert.equal(aborted, [true, false]);
  assert.is(lock.signal.reason.code, "LockLost");
  assert.equal(
    (await app.kv.list({})).entries.map(({ key }) => key),
    ["registered"],
  );
  assert.ok((await app.locks.acquire("a")).token > lock.token);
});

scenario(
  "a handler that never returns holds up neither advance nor close",
  async (app) => {
    app.jobs.work("q", forEver);
    await app.jobs.add("q", null);
    await app.advance(DAY);
    assert.is((await app.jobs.counts("q")).running, 1);
  },
  { handlerWaitMs: 2 },
);

scenario(
  "drain gives up on such a handler, and names its job",
  async (app) => {
    const started = new Promise((resolve) => app.jobs.work("q", () => new Promise(resolve)));
    await app.jobs.add("q", null, { id: "stuck" });
    await started;
    const error = await app.drain().catch((thrown) => thrown);
    assert.equal([error.code, error.data.running], ["Timeout", ["stuck"]]);
  },
  { timeoutMs: 20 },
);

scenario(
  "drain gives up on jobs that never run out",
  async (app) => {
    app.jobs.work("q", () => app.jobs.add("q", null), quiet);
    await app.jobs.add("q", null);
    assert.is(await codeOf(app.drain()), "Timeout");
  },
  { timeoutMs: 20 },
);

scenario(
  "calls of advance add up, also from inside a handler",
  async (app) => {
    await Promise.all([app.advance(HOUR), app.advance(HOUR)]);
    app.jobs.work("q", () => app.advance(HOUR));
    await app.jobs.add("q", null);
    await app.drain();
    assert.is(app.now, START + 3 * HOUR);
  },
  { handlerWaitMs: 2 },
);

scenario("a job goes through a step, a sleep, two messages and its commit", async (app) => {
  let charges = 0;
  app.jobs.work("order", async (job) => {
    await job.step("charge", () => ++charges);
    await job.sleep("cool-off", DAY);
    const answers = [await job.waitFor("approved"), await job.waitFor("rated", { timeoutMs: HOUR })];
    await job.commit({
      writes: [{ key: "k", value: "v" }],
      jobs: [{ queue: "mail", data: 1 }],
      result: [...answers, app.now],
    });
  });
  const { id } = await app.jobs.add("order", null);
  await app.drain();
  await app.advance(2 * DAY);
  await app.jobs.send("order", id, "approved", "yes");
  await app.advance(DAY);
  assert.equal((await app.jobs.get("order", id)).result, ["yes", undefined, START + 2 * DAY + HOUR]);
  assert.equal([charges, (await app.kv.get("k")).value, (await app.jobs.counts("mail")).waiting], [1, "v", 1]);
});

scenario("a rate limit follows the clock", async (app) => {
  let runs = 0;
  await app.jobs.configure("q", { rate: { limit: 1, perMs: HOUR } });
  app.jobs.work("q", () => void runs++);
  await app.jobs.addMany("q", Array(5).fill({ data: null }));
  await app.drain();
  assert.is(runs, 1);
  await app.advance(2.5 * HOUR);
  assert.is(runs, 3);
});

scenario(
  "a time limit ends an attempt at its time",
  async (app) => {
    app.jobs.work("q", forEver, quiet);
    const { id } = await app.jobs.add("q", null, { timeLimitMs: HOUR, attempts: 1 });
    await app.advance(HOUR - 1);
    assert.is((await app.jobs.get("q", id)).state, "running");
    await app.advance(1);
    assert.is((await app.jobs.get("q", id)).state, "failed");
  },
  { handlerWaitMs: 2 },
);

scenario("a commit is fenced once its lock's session is lost", async (app) => {
  const commit = { holding: [await app.locks.acquire("a")], writes: [{ key: "k", value: "v" }] };
  assert.ok((await app.commit(commit)).done);
  await app.loseSession();
  assert.is(await codeOf(app.commit(commit)), "Fenced");
});

scenario("a flood of fenced commits leaves capacity for the lock client", async (app) => {
  const holding = [await app.locks.acquire("a")];
  const flood = Array.from({ length: 2047 }, () => codeOf(app.commit({ holding })));
  // The lock client would retry a refusal, and so fall behind a call that is made once slots are free.
  const later = flood[1].then(() => app.kv.put({ key: "later", value: "" }));
  const [lock, put] = [app.locks.acquire("b").then(() => "lock"), later.then(() => "put")];
  assert.is(await Promise.race([lock, put]), "lock");
  assert.is((await Promise.all(flood)).indexOf("Overloaded"), 1024);
});

const alarm = defineMachine({
  name: "alarm",
  version: 1,
  calendar: true,
  queues: ["ring"],
  init: () => ({ at: undefined, session: "" }),
  commands: {
    set: command(v.number(), (state, ms, ctx) => void Object.assign(state, { at: ctx.now + ms, session: ctx.session })),
  },
  deadline: (state) => state.at,
  tick: (state, ctx) => {
    if (state.at === undefined || state.at > ctx.now) return;
    state.at = undefined;
    ctx.notify(state.session, ctx.date);
    ctx.addJob("ring", "job");
  },
});

scenario(
  "a user's machine gets its ticks, and sends notices and jobs",
  async (app) => {
    const notices = [];
    app.machines.alarm.onNotice((notice) => notices.push(notice));
    app.jobs.work("ring", ({ data }) => void notices.push(data));
    await app.machines.alarm.set(HOUR);
    await app.advance(DAY);
    assert.equal(notices, [START + HOUR, "job"]);
  },
  { machines: [alarm] },
);

scenario("bad input and a client's limits are refused as in production", async (app) => {
  for (const ms of [-1, Number.NaN, Infinity, "1h"]) assert.is(await codeOf(app.advance(ms)), "InvalidOptions");
  for (const options of [
    { now: "2030" },
    { now: new Date(Number.NaN) },
    { now: null },
    { data: "x" },
    { machines: [1] },
  ])
    assert.is(await codeOf(openTest(options)), "InvalidOptions");
  assert.is(await codeOf(app.jobs.add("q", "x".repeat(11 * 2 ** 20))), "InvalidInput");
  const codes = await Promise.all(Array.from({ length: 1025 }, () => codeOf(app.kv.get("k"))));
  assert.equal(codes.slice(-2), ["resolved", "Overloaded"]);
  await app.close();
  assert.equal([await codeOf(app.kv.get("k")), await codeOf(app.advance(1))], ["Closed", "Closed"]);
});

test.run();
