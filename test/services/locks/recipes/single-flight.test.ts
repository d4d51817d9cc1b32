// singleFlight through lock clients, with the real machine behind them and a manual clock.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { startLocks } from "../local-cluster.ts";
import { codeOf, counted, gate, inTime, watch } from "../support.ts";

const TTL = { ttlMs: 1000 };
const never = () => new Promise(() => {});
const notRun = () => "must not run";

function setUp(count = 3) {
  const world = new FakeLockService();
  const cores = Array.from({ length: count }, () => new FakeCore(world, "1"));
  world.cores.push(...cores);
  const clients = cores.map((core) => new ClusterLocks(core));
  /** Starts a call and lets it reach the cluster. */
  const call = async (index, run, options = {}) => {
    const fate = watch(clients[index].singleFlight("k", { ...TTL, ...options }, run));
    await world.clock.advance(1);
    return fate;
  };
  return { world, cores, clients, call };
}

test("one caller runs, all get equal copies, and the result lasts for ttlMs", async () => {
  const { world, cores, call } = setUp();
  const done = gate();
  const value = { at: new Date(5), bytes: new Uint8Array([1]), big: 1n };
  const fates = [await call(0, () => done.opened.then(() => value)), await call(1, notRun), await call(1, notRun)];
  await world.clock.advance(60_000);
  assert.equal(cores[1].done, ["joinFlight k"], "two waiters of one client join once, and do not poll");
  done.open();
  await world.clock.advance(990);
  fates.push(await call(2, notRun));
  for (const fate of fates) assert.equal(fate.value, value);
  assert.is(new Set(fates.map((fate) => fate.value)).size, 4);
  assert.equal(cores[2].done, [], "a stored result is read without a write");
  await world.clock.advance(10);
  assert.is(world.log.deadline, undefined);
  assert.is((await call(2, () => "new")).value, "new");
});

test("a runner that resumes after its session has ended detects that before any timer fires", async () => {
  for (const ask of ["aborted", "throwIfAborted"]) {
    const { world, cores, call } = setUp();
    cores[0].checksItself = true;
    const runs = [];
    const fate = await call(0, (run) => runs.push(run) && never());
    const [{ signal }] = runs;
    cores[0].trustUntil(world.clock.now() + 100);
    world.clock.jump(200);
    if (ask === "aborted") assert.ok(signal.aborted);
    else assert.throws(() => signal.throwIfAborted(), /is lost/);
    await world.clock.advance(1);
    assert.is(fate.error, signal.reason);
    assert.is(codeOf(fate.error), "LockLost");
  }
});

test("a runner that blocks past its session and throws gives its caller that error", async () => {
  const { world, cores, call } = setUp();
  cores[0].checksItself = true;
  const own = new Error("own");
  const fate = await call(0, () => {
    cores[0].trustUntil(world.clock.now());
    throw own;
  });
  assert.is(fate.error, own);
});

test("with ttlMs 0 the waiters get the result, even undefined, although a failover loses the notification", async () => {
  const { world, call } = setUp();
  const done = gate();
  await call(0, () => done.opened, { ttlMs: 0 });
  const waiter = await call(1, notRun);
  world.cores[1].isCutOff = true;
  done.open();
  await world.clock.advance(5000);
  assert.is((await call(2, () => "next")).value, "next");
  world.cores[1].isCutOff = false;
  world.failOver();
  await world.clock.advance(1);
  assert.equal(waiter, { isSettled: true, value: undefined });
});

for (const [where, waiters] of [
  ["other clients", [1, 2]],
  ["the same client", [0, 0]],
]) {
  for (const [runnerRetries, waitersRetry] of [
    [true, true],
    [false, false],
    [true, false],
    [false, true],
  ]) {
    test(`the runner throws with retry ${runnerRetries}; waiters in ${where} have retry ${waitersRetry}`, async () => {
      const { world, call } = setUp();
      const [done, thrown] = [gate(), new Error("no")];
      const runner = await call(0, () => done.opened.then(() => Promise.reject(thrown)), { retry: runnerRetries });
      const first = await call(waiters[0], () => "first", { retry: waitersRetry });
      const second = await call(waiters[1], () => "second", { retry: waitersRetry });
      done.open();
      await world.clock.advance(1);
      assert.is(runner.error, thrown);
      for (const { value, error } of [first, second]) {
        if (runnerRetries && waitersRetry) assert.is(value, "first");
        else assert.equal([error.code, error.data], ["FlightFailed", { key: "k", failure: "Error: no" }]);
      }
    });
  }
}

test("when the runner dies, the next caller runs with a higher token, and one without retry rejects", async () => {
  const { world, cores, call } = setUp();
  let first = 0n;
  await call(0, ({ token }) => {
    first = token;
    return never();
  });
  const [careful, next] = [await call(1, notRun, { retry: false }), await call(2, ({ token }) => token)];
  cores[0].die();
  await world.clock.advance(cores[0].ttlMs + 1);
  assert.match(careful.error.message, "lost its session");
  assert.ok(next.value > first && first > 0n);
});

for (const reason of ["session", "maxHoldMs", "closed"]) {
  test(`a runner that loses the lock is told, and its result is not stored: ${reason}`, async () => {
    const { world, cores, clients, call } = setUp();
    const done = gate();
    let lost: AbortSignal;
    const run = ({ signal }) => {
      lost = signal;
      return done.opened.then(() => "stale");
    };
    const runner = await call(0, run, reason === "maxHoldMs" ? { maxHoldMs: 50 } : {});
    const next = await call(1, () => "fresh");
    if (reason === "session") cores[0].lose("expired");
    if (reason === "closed") await clients[0].close({ drainLocks: false });
    await world.clock.advance(50);
    done.open();
    assert.equal([runner.error.code, runner.error.data.reason], ["LockLost", reason]);
    assert.is(lost.reason, runner.error);
    assert.equal([next.value, (await call(2, notRun)).value], ["fresh", "fresh"]);
  });
}

test("a waiter whose session ends waits again, unless it could miss a failure", async () => {
  const { world, cores, call } = setUp();
  const done = gate();
  await call(0, () => done.opened.then(() => "value"));
  const [patient, careful] = [await call(1, notRun), await call(1, notRun, { retry: false })];
  cores[1].lose("expired");
  await world.clock.advance(1);
  done.open();
  await world.clock.advance(1);
  assert.equal([patient.value, codeOf(careful.error)], ["value", "SessionExpired"]);
});

test("a wait ends by signal, timeoutMs or close, and harms no other caller", async () => {
  const { world, clients, call } = setUp();
  const [done, { controller, listeners }] = [gate(), counted()];
  const runner = await call(0, () => done.opened.then(() => "value"), { timeoutMs: 5, signal: controller.signal });
  const aborted = await call(1, notRun, { signal: controller.signal });
  const [late, patient] = [await call(1, notRun, { timeoutMs: 20 }), await call(1, notRun)];
  const closed = [await call(2, notRun), await call(2, notRun)];
  controller.abort("enough");
  await clients[2].close();
  await world.clock.advance(30);
  done.open();
  await world.clock.advance(1);
  assert.equal(
    [aborted.error, ...[late, ...closed].map(({ error }) => codeOf(error))],
    ["enough", "Timeout", "Closed", "Closed"],
  );
  assert.equal([runner.value, patient.value, listeners.size, world.clock.timers], ["value", "value", 0, 0]);
});

test("a result whose reply is lost is stored once", async () => {
  const { world, cores, clients } = setUp();
  const run = () => cores[0].failures.push({ code: "Timeout", isExecuted: true });
  assert.is(await inTime(world, clients[0].singleFlight("k", TTL, run)), 1);
  assert.equal(cores[0].done.slice(0, 3), ["joinFlight k", "finishFlight k", "finishFlight k"]);
});

test("bad arguments and results are refused, and store nothing", async () => {
  const { clients, call } = setUp();
  for (const options of [
    { ttlMs: -1 },
    { ttlMs: undefined },
    { retry: 0 },
    { timeoutMs: 0 },
    { maxHoldMs: "5" },
    { ttl: 1 },
  ])
    assert.is(codeOf((await call(0, notRun, options)).error), "InvalidOptions");
  assert.is(codeOf((await call(0, 5)).error), "TypeError");
  assert.is(await clients[0].singleFlight(5, TTL, notRun).catch(codeOf), "InvalidInput");
  for (const result of [() => {}, new Uint8Array(131_072)])
    assert.is(codeOf((await call(0, () => result)).error), "InvalidInput");
  assert.is((await call(1, () => new Uint8Array(131_000))).value.length, 131_000);
});

test("a thousand callers in three real clients get one result across a failover", async () => {
  await using cluster = await startLocks(3);
  const connect = () => cluster.connect();
  const clients = await Promise.all([connect(), connect(), connect()]);
  let runs = 0;
  const run = async () => {
    await cluster.killPrimary();
    return ++runs;
  };
  const calls = Array.from({ length: 1000 }, (_, n) => clients[n % 3].singleFlight("k", { ttlMs: 3_600_000 }, run));
  assert.equal([...new Set(await Promise.all(calls))], [1]);
});

test("a cluster at version 1 serves locks and refuses singleFlight", async () => {
  await using cluster = await startLocks(1, locks.previous);
  const client = await cluster.connect();
  assert.is(await client.request("x", () => "held"), "held");
  assert.is(await client.singleFlight("k", TTL, notRun).catch(codeOf), "WrongMachine");
});

test.run();
