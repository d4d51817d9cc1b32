// What a call does in each phase of a handle's shutdown, for each way to close. On virtual time.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { aborted, instanceOn, muteWarnings, startStage } from "./stage.ts";

muteWarnings(test);

const never = () => new Promise(() => {});

/** Resolves once a job runs. */
async function startJob(stage, { jobs }, handler) {
  await stage.within("the job", jobs.add("slow", 0));
  let hasBegun = false;
  jobs.work("slow", (job) => {
    hasBegun = true;
    return handler(job);
  });
  await stage.until("the handler", () => hasBegun);
}

/** Resolves once the body of the election's loop runs. */
async function lead(stage, election, body) {
  void (async () => {
    for await (const term of election) await body(term);
  })();
  await stage.until("the term", () => election.leadership !== undefined);
  return election.leadership;
}

/** The kinds of call that succeed now. The others must reject with `Closed`. */
async function workingCalls(stage, app) {
  const calls = {
    work: async () => void app.jobs.work("idle", never),
    lock: () => app.locks.request("free", () => {}),
    once: () => app.locks.runOnce("once", { ttlMs: 9000 }, () => {}),
    get: () => app.kv.get("k"),
    add: () => app.jobs.add("q", 0),
    commit: () => app.commit({ writes: [{ key: "k", value: "" }] }),
    query: () => app.locks.query(),
  };
  const outcomes = await stage.within("the calls", Promise.allSettled(Object.values(calls).map((call) => call())));
  for (const { reason } of outcomes) if (reason !== undefined) assert.is(reason.code, "Closed");
  return Object.keys(calls)
    .filter((_, index) => outcomes[index].status === "fulfilled")
    .join(" ");
}

const isHeld = async (stage, { locks }) =>
  (await stage.within("the query", locks.query({ names: ["a"] }))).held.length > 0;

for (const [isSignalled, drainLocks, afterJobs] of [
  [false, undefined, "query"],
  [false, false, ""],
  [false, true, "get add commit query"],
  [false, "finish", "query"],
  [false, "release", ""],
  [false, "abort", "get add commit query"],
  [true, undefined, "query"],
  [true, false, ""],
  [true, true, "get add commit query"],
])
  test(`each phase admits its calls, with drainLocks: ${drainLocks}${isSignalled ? " after the signal" : ""}`, async () => {
    const stage = startStage();
    const stops = [];
    const { app, signal } = instanceOn(stage, { node: { stop: async (ms) => void stops.push(ms) } });
    const other = instanceOn(stage).app;
    void app.locks.request("a", (lock) => aborted(lock).then(() => stage.sleep(2000)));
    await startJob(stage, app, () => stage.sleep(2000));
    if (isSignalled) signal();
    assert.is(await workingCalls(stage, app), "work lock once get add commit query");
    const closed = app.close({ drainLocks });
    assert.is(await workingCalls(stage, app), "lock once get add commit query");
    // Neither a later signal nor a later close changes the way.
    signal();
    void app.close({ drainLocks: !drainLocks, graceMs: 0 });
    await stage.passes(2500);
    assert.is(await workingCalls(stage, app), afterJobs);
    const drains = afterJobs !== "";
    assert.is(await isHeld(stage, other), drains);
    await stage.within("the close", closed);
    assert.is(await workingCalls(stage, app), "");
    assert.equal(
      stops.map((ms) => Math.round(ms / 1000)),
      [drains ? 4 : 6],
      "the node gets the rest of the grace period",
    );
  });

for (const [options, seconds] of [
  [{ graceMs: 2000 }, 2],
  [{ graceMs: 20_000 }, 5],
  [{ graceMs: 20_000, drainLocks: true }, 20],
])
  test(`3 s after the signal, close(${JSON.stringify(options)}) gives a callback ${seconds} s`, async () => {
    const stage = startStage();
    const { app, signal } = instanceOn(stage);
    await lead(stage, app.locks.elect("a"), never);
    signal();
    await stage.passes(3000);
    const began = stage.world.now;
    const closed = app.close(options);
    signal();
    await stage.within("the close", closed, 30_000);
    assert.is(Math.round((stage.world.now - began) / 1000), seconds);
  });

for (const events of [[], ["signal"], ["drain"], ["release"], ["signal", "release"], ["release", "signal"]])
  test(`a closed election keeps its lock under a running body after [${events}]`, async () => {
    const stage = startStage();
    const { app, signal } = instanceOn(stage);
    const election = app.locks.elect("a");
    const term = await lead(stage, election, never);
    await startJob(stage, app, never);
    for (const event of events) event === "signal" ? signal() : void app.close({ drainLocks: event === "drain" });
    await stage.within("the election", election.close());
    assert.ok(term.signal.aborted);
    assert.ok(await isHeld(stage, instanceOn(stage).app));
  });

for (const drainLocks of [undefined, true])
  test(`an aborted handler finds its lock with a delay aborted too, with drainLocks: ${drainLocks}`, async () => {
    const stage = startStage();
    const { app, signal } = instanceOn(stage);
    const seen = [];
    await startJob(stage, app, (job) =>
      app.locks.request("a", { lockDelayMs: 5000 }, async (lock) => {
        await aborted(job);
        seen.push(lock.signal.aborted);
        lock.assertHeld();
        seen.push("held");
      }),
    );
    signal();
    await stage.within("the close", app.close({ drainLocks }), 8500);
    assert.equal(seen, [true]);
  });

test("a leader that ends on its signal is not cut off by a job that uses up the grace period", async () => {
  const stage = startStage();
  const { app, signal } = instanceOn(stage);
  await lead(stage, app.locks.elect("a", { lockDelayMs: 5000 }), aborted);
  await startJob(stage, app, aborted);
  signal();
  await stage.within("the close", app.close(), 8500);
  assert.not(await isHeld(stage, instanceOn(stage).app));
});

test("assertLeading throws once the election is closed, although the shutdown keeps its lock", async () => {
  const stage = startStage();
  const { app, signal } = instanceOn(stage);
  const election = app.locks.elect("a");
  const term = await lead(stage, election, never);
  signal();
  term.assertLeading();
  await election.close();
  assert.throws(
    () => term.assertLeading(),
    // With any other reason, an uncaught `LockLost` makes `exitOnStop` exit with 1.
    ({ code, data }) => code === "LockLost" && data.reason === "closed",
  );
  assert.is(term.signal.reason.data.reason, "closed");
});

test("the signal limits the drain of a close that came just before it, as in Deno's order of listeners", async () => {
  const stage = startStage();
  const { app, signal } = instanceOn(stage);
  await lead(stage, app.locks.elect("a"), never);
  const closed = app.close({ graceMs: 60_000 });
  signal();
  await stage.passes(7000);
  assert.ok(await isHeld(stage, instanceOn(stage).app));
  await stage.within("the close", closed, 1500);
});

test("a call that the drain of exitOnStop refuses names the remedy", async () => {
  const stage = startStage();
  const { app, signal } = instanceOn(stage);
  const term = await lead(stage, app.locks.elect("a"), never);
  signal();
  void app.close();
  await stage.within("the abort", aborted(term));
  const calls = [app.kv.put({ key: "k", value: "" }), app.jobs.add("q", 0)];
  for (const { reason } of await stage.within("the calls", Promise.allSettled(calls))) {
    assert.equal([reason.code, reason.outcomeUnknown], ["Closed", false]);
    assert.match(reason.message, /^the client is closed.*assertHeld\(\) before each item/);
  }
});

for (const nodes of [1, 3])
  test(`a callback that outlasts the close keeps its lock, also through a restart of the primary of ${nodes}`, async () => {
    const stage = startStage(1, nodes);
    const [{ app }, { app: next }] = [instanceOn(stage), instanceOn(stage)];
    let endedAt = Infinity;
    const work = () => stage.sleep(60_000).then(() => (endedAt = stage.world.now));
    const request = app.locks.request("a", work).catch((error) => error.code);
    await stage.within("the key", app.kv.put({ key: "mine", value: "", ephemeral: true }));
    const result = app.jobs
      .add("q", 0)
      .then(({ id }) => app.jobs.result("q", id))
      .catch((error) => error.code);
    await stage.passes(100);
    const taken = next.locks.request("a", () => stage.world.now);
    await stage.within("the close", app.close({ graceMs: 500, drainLocks: true }), 1000);
    assert.equal(await stage.within("the calls", Promise.all([request, result])), ["LockLost", "Closed"]);
    assert.is(await workingCalls(stage, app), "");
    await stage.passes(15_000);
    const { primary } = stage.newest;
    stage.kill(primary);
    stage.restart(primary);
    const gapMs = (await stage.within("the next holder", taken, 60_000)) - endedAt;
    assert.ok(gapMs >= 0 && gapMs < 1000, `the next holder began ${gapMs} ms after the callback's end`);
    await stage.passes(1000);
    assert.is(await stage.within("the key", next.kv.get("mine")), undefined, "the session has ended");
  });

test("the calls of an election's body that ignores its signal work until it ends", async () => {
  const stage = startStage();
  const { app } = instanceOn(stage);
  let written = 0;
  const election = app.locks.elect("a");
  void (async () => {
    for await (const _ of election)
      for (; written < 20; written++) await stage.sleep(100).then(() => app.kv.put({ key: "k", value: "" }));
  })();
  await stage.until("the first write", () => written > 0);
  await election.close();
  await stage.within("the close", app.close());
  assert.is(written, 20);
});

test.run();
