/**
 * Errors and warnings name their cause, and refusals leave the client usable.
 */
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { fence } from "../../../../src/services/locks/recipes/fence.ts";
import { fenceSql } from "../../../../src/services/locks/recipes/fence-sql.ts";
import { Redlock } from "../../../../src/services/locks/recipes/redlock.ts";
import { rejection } from "../../../harness/rejection.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, held, inTime } from "../support.ts";

function setUp(world = new FakeLockService()) {
  const core = new FakeCore(world, "1");
  world.cores.push(core);
  const failureOf = (call) => inTime(world, rejection((async () => call())()));
  return { world, core, locks: new ClusterLocks(core), failureOf };
}

for (const code of ["Unauthorized", "Forbidden", "QuotaExceeded"])
  test(`${code} rejects at once, ends an election and an observer, and leaves the client usable`, async () => {
    const { world, core, locks, failureOf } = setUp();
    const mine = await inTime(world, locks.acquire("mine"));
    const [execute, ask] = [core.execute.bind(core), core.ask.bind(core)];
    let refused = 0;
    const refuse = () => Promise.reject(new ViewstampError(code, `refusal ${++refused}`));
    core.execute = (...call) => (call[1] === "cancel" ? execute(...call) : refuse());
    core.ask = refuse;
    const calls = [
      () => locks.acquire("x"),
      () => locks.request("x", () => {}),
      () => locks.acquireAll(["x", "y"]),
      () => locks.semaphore("x", 2).acquire(),
      () => locks.runOnce("x", { ttlMs: 1000 }, () => {}),
      () => locks.query(),
      () => locks.elect("x")[Symbol.asyncIterator]().next(),
      () => locks.observe("x").next(),
      () => new Redlock(locks).acquire("x", 1000),
    ];
    for (const call of calls) assert.is(codeOf(await failureOf(call)), code, String(call));
    await world.clock.advance(10_000);
    assert.is(refused, calls.length, "nothing is retried");
    Object.assign(core, { execute, ask });
    mine.assertHeld();
    await inTime(world, locks.acquire("x"));
  });

test("a release that meets an expired credential is sent again", async () => {
  const { world, core, locks } = setUp();
  const lock = await inTime(world, locks.acquire("x"));
  core.failures.push({ code: "Unauthorized", isExecuted: false });
  await inTime(world, lock.release());
  assert.equal(await held(world), []);
});

test("a timeout names the cluster if it has not answered, and not if the lock is held", async () => {
  const { world, core, locks, failureOf } = setUp();
  await inTime(world, world.client().locks.acquire("held"));
  const contention = await failureOf(() => locks.acquire("held", { timeoutMs: 500 }));
  assert.equal([contention.code, contention.cause], ["Timeout", undefined]);
  core.die();
  const sessionless = setUp(world);
  sessionless.core.die();
  for (const call of [
    () => locks.acquire("free", { timeoutMs: 500 }),
    () => locks.acquireAll(["a", "b"], { timeoutMs: 5 }),
    () => sessionless.locks.acquire("free", { timeoutMs: 500 }),
  ]) {
    const outage = await failureOf(call);
    assert.equal([outage.code, codeOf(outage.cause)], ["Timeout", "NoQuorum"]);
  }
});

test("every lock call refuses an unknown option, names the right one, and sends nothing", async () => {
  const { world, core, locks, failureOf } = setUp();
  const run = () => assert.unreachable("the callback ran");
  const misses = { timeout: "timeoutMs", timeout_ms: "timeoutMs", ifAvaliable: "ifAvailable", singal: "signal" };
  for (const [given, meant] of Object.entries(misses))
    assert.match((await failureOf(() => locks.request("x", { [given]: 1 }, run))).message, `did you mean "${meant}"?`);
  const options = { priority: 2 };
  for (const call of [
    () => locks.request("x", options, run),
    () => locks.requestAll(["x"], options, run),
    () => locks.acquire("x", options),
    () => locks.acquireAll(["x"], options),
    () => locks.semaphore("x", 1).request(options, run),
    () => locks.semaphore("x", 1).acquire(options),
    () => locks.elect("x", options),
    () => locks.observe("x", options),
    () => locks.runOnce("x", { ttlMs: 9, ...options }, run),
    () => locks.singleFlight("x", { ttlMs: 9, ...options }, run),
    () => locks.query(options),
    () => locks.close(options),
    () => new Redlock(locks).using("x", 9, options, run),
  ]) {
    const error = await failureOf(call);
    assert.equal([codeOf(error), error.data.option], ["InvalidOptions", "priority"], String(call));
  }
  assert.equal(core.done, []);
  assert.ok(await inTime(world, locks.acquire("x")), "the client is still open");
});

test("a name is converted to its own text, and refused if it has none or is an array", async () => {
  const { world, locks, failureOf } = setUp();
  const id = { toString: () => "id" };
  for (const name of [5, 5n, true, new URL("https://a.example/"), id, "[object Object]", "undefined", "a,b"])
    assert.is(
      await inTime(
        world,
        locks.request(name, (lock) => lock.name),
      ),
      String(name),
    );
  const run = () => assert.unreachable("the callback ran");
  for (const [name, advice] of [
    [["a", "b"], "call requestAll"],
    [["c"], "call requestAll"],
    [Promise.resolve("a"), "is an await missing"],
    [{}, "not an object"],
    [() => "a", "not a function"],
    [undefined, "not undefined"],
    [null, "not null"],
  ])
    for (const call of [
      () => locks.request(name, run),
      () => locks.acquire(name),
      () => locks.requestAll(["b", name], run),
      () => locks.semaphore(name, 1),
      () => locks.elect(name),
      () => locks.observe(name),
    ]) {
      const error = await failureOf(call);
      assert.instance(error, TypeError);
      assert.match(error.message, advice);
    }
  assert.match((await failureOf(() => locks.acquire("x", run))).message, "request(name, callback)");
  assert.equal(await held(world), []);
});

test("a range error shows the value as given and the range that applies", async () => {
  const { core, locks, failureOf } = setUp();
  for (const call of [
    () => locks.acquire("x", { timeoutMs: "5000" }),
    () => locks.acquire("x", { lockDelayMs: "5000" }),
    () => locks.semaphore("x", "5000"),
    () => locks.observe("x", { intervalMs: "5000" }),
    () => locks.runOnce("x", { ttlMs: "5000" }, () => {}),
    () => new ClusterLocks(core, { cache: { size: "5000" } }),
    () => new ClusterLocks(core, { cache: { idleMs: "5000" } }),
    () => new ClusterLocks(core, { cache: { minReuses: "5000" } }),
    () => new Redlock(locks, { retryCount: "5000" }),
    () => new Redlock(locks).acquire("x", "5000"),
    () => fenceSql(1n, { at: "5000" }),
    () => fence().check("x", "5000"),
  ])
    assert.match((await failureOf(call)).message, /\d.*, not "5000" \(a string\)/, String(call));
  assert.match(
    (await failureOf(() => locks.semaphore("x".repeat(20_000), 1))).message,
    "at most 16373 characters, not 20000",
  );
  assert.is(locks.semaphore("x".repeat(16_373), 1).permits, 1);
});

test("JSON.stringify works on everything that is returned or thrown, and writes tokens as strings", async () => {
  const { world, locks, failureOf } = setUp();
  const election = locks.elect("leader");
  const lock = await inTime(world, locks.acquire("x"));
  const guard = fence();
  guard.check("x", lock);
  await inTime(world, lock.release());
  const redlock = new Redlock(locks);
  const expired = await inTime(world, redlock.acquire("short", 1000));
  const withTokens = [
    lock,
    await inTime(world, locks.acquireAll(["a", "b"])),
    await inTime(world, locks.semaphore("s", 2).acquire()),
    await inTime(world, locks.query()),
    election.leadership,
    (await inTime(world, locks.observe("leader").next())).value,
    expired,
    guard.marks(),
    fenceSql(lock, { style: ":name" }),
    await failureOf(() => lock.assertHeld()),
    await failureOf(() => guard.check("x", 1n)),
    await failureOf(() => fenceSql(lock).check(0)),
  ];
  await inTime(world, locks.close());
  withTokens.push(await failureOf(() => expired.assertHeld()));
  for (const [at, value] of withTokens.entries()) assert.match(JSON.stringify(value), /:"\d+"/, `number ${at}`);
  for (const value of [locks, election, redlock, guard, locks.semaphore("s", 2)])
    assert.match(JSON.stringify(value), /^\{/);
});

test.run();
