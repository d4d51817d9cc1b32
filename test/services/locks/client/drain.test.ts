// The drain of `close` in the cases that the generated stops of drain-law.test.ts do not reach.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { Redlock } from "../../../../src/services/locks/recipes/redlock.ts";
import { eager, FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, gate, held, watch } from "../support.ts";

const DRAIN = { drainLocks: true };
const never = () => new Promise(() => {});
const aborted = ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve));

const { warn } = console;
let warnings = [];
test.before.each(() => {
  warnings = [];
  console.warn = (text) => warnings.push(text);
});
test.after.each(() => void (console.warn = warn));

function setUp(cache = false) {
  const world = new FakeLockService();
  const core = new FakeCore(world, "1");
  world.cores.push(core);
  const locks = new ClusterLocks(core, { cache: eager(cache) });
  return { world, core, locks, other: world.client("", "2").locks, pass: (ms = 1) => world.clock.advance(ms) };
}

test("waiters and new calls reject, and the holder is told of a loss while it still holds the lock", async () => {
  const { world, locks, other, pass } = setUp();
  const done = gate();
  let lock = null;
  const holder = watch(
    locks.request("a", (given) => {
      lock = given;
      return done.opened;
    }),
  );
  void other.acquire("b");
  await pass();
  const waiters = [locks.request("a", never), locks.acquire("b"), locks.requestAll(["b", "c"], never)].map(watch);
  await pass();
  const closed = watch(locks.close(DRAIN));
  const late = [
    locks.acquire("d"),
    locks.runOnce("d", { ttlMs: 9 }, never),
    locks.singleFlight("d", { ttlMs: 9 }, never),
  ];
  waiters.push(...late.map(watch));
  await pass(100);
  for (const { error } of waiters) assert.is(codeOf(error), "Closed");
  assert.is(lock.signal.reason.data.reason, "closed");
  assert.throws(() => lock.assertHeld(), /the client was closed/);
  assert.equal(await held(world), ["a 1.1", "b 2.1"]);
  assert.not(holder.isSettled);
  done.open();
  await pass();
  assert.is(codeOf(holder.error), "LockLost");
  assert.ok(closed.isSettled);
  assert.equal(warnings, []);
  assert.is(world.clock.timers, 0);
});

test("the end of the grace rejects the request and logs the remedy, and the lock stays until the callback ends", async () => {
  const { world, locks, pass } = setUp();
  const done = gate();
  const holder = watch(locks.request("a\n", () => done.opened));
  void locks.acquire("b");
  await pass();
  const closed = watch(locks.close());
  await pass(7999);
  assert.not(holder.isSettled || closed.isSettled);
  await pass(2);
  assert.is(codeOf(holder.error), "LockLost");
  assert.ok(closed.isSettled);
  assert.match(warnings.join(), /callbacks of "a\\n", which keep .* use acquire$/);
  await pass(60_000);
  assert.equal(await held(world), ["a\n 1.1"]);
  for (const call of [locks.query(), locks.acquire("c")])
    assert.is(codeOf(await call.catch((error) => error)), "Closed");
  done.open();
  await pass();
  assert.equal(await held(world), []);
  assert.is(world.clock.timers, 0);
});

test("a plain close during a drain waits for it, also from a listener of the signal", async () => {
  const { world, locks, pass } = setUp();
  const done = gate();
  const closes = [];
  void locks.request("a", ({ signal }) => {
    signal.addEventListener("abort", () => closes.push(watch(locks.close())));
    return done.opened;
  });
  await pass();
  void locks.close(DRAIN);
  closes.push(watch(locks.close()), watch(locks.close({ drainLocks: true, graceMs: 0 })));
  await pass(100);
  assert.equal(await held(world), ["a 1.1"]);
  assert.not(closes.some(({ isSettled }) => isSettled));
  done.open();
  await pass();
  assert.is(closes.filter(({ isSettled }) => isSettled).length, 3);
});

for (const [how, options, lose] of [
  ["stolen", {}, ({ other }) => void other.acquire("a", { steal: true })],
  ["past its maxHoldMs without a delay", { maxHoldMs: 50, lockDelayMs: 0 }, () => {}],
  ["past its maxHoldMs and its delay", { maxHoldMs: 50, lockDelayMs: 20 }, () => {}],
  ["lost with its session", {}, ({ core }) => core.lose("planned", "SessionExpired", true)],
])
  for (const when of ["before", "during"])
    test(`a lock that is ${how} ${when} the drain is not waited for`, async () => {
      const setup = setUp();
      const { locks, pass } = setup;
      void locks.request("a", { lockDelayMs: 5000, ...options }, never);
      await pass();
      let closed = when === "during" && watch(locks.close(DRAIN));
      lose(setup);
      await pass(100);
      closed ||= watch(locks.close(DRAIN));
      await pass();
      assert.ok(closed.isSettled);
      assert.equal(warnings, []);
    });

for (const [method, name, isReadEarly, reason] of [
  ["acquire", "a", true, "closed"],
  ["acquire", "a", false, "closed"],
  ["acquireAll", ["a", "b"], true, "closed"],
  ["acquireAll", ["a", "b"], false, "stolen"],
])
  test(`after a steal during the drain, assertHeld of ${method} says stolen, and a signal first read ${isReadEarly ? "before" : "after"} says ${reason}`, async () => {
    const { locks, other, pass } = setUp();
    void locks.request("busy", never);
    const taken = watch(locks[method](name));
    await pass();
    const lock = taken.value;
    if (isReadEarly) assert.not(lock.signal.aborted);
    void locks.close(DRAIN);
    void other.acquire("a", { steal: true });
    await pass(100);
    assert.is(lock.signal.reason.data.reason, reason);
    assert.throws(() => lock.assertHeld(), /stolen/);
  });

test("a group that has lost one lock keeps the other for its callback", async () => {
  const { world, locks, other, pass } = setUp();
  const done = gate();
  void locks.requestAll(["a", "b"], () => done.opened);
  await pass();
  void other.acquire("a", { steal: true });
  await pass();
  const closed = watch(locks.close(DRAIN));
  await pass(100);
  assert.equal(await held(world), ["a 2.1", "b 1.1"]);
  done.open();
  await pass();
  assert.ok(closed.isSettled);
});

test("a flight whose session is lost during the drain is not waited for", async () => {
  const { core, locks, pass } = setUp();
  const run = watch(locks.singleFlight("a", { ttlMs: 9 }, never));
  await pass();
  const closed = watch(locks.close(DRAIN));
  await pass(100);
  assert.not(closed.isSettled);
  core.lose("planned", "SessionExpired", true);
  await pass();
  assert.is(codeOf(run.error), "LockLost");
  assert.ok(closed.isSettled);
});

test("a callback does not start if the drain begins between the grant and the call", async () => {
  const { locks, pass } = setUp({});
  void locks.request("a", () => {});
  await pass();
  let hasRun = false;
  const request = watch(locks.request("a", () => (hasRun = true)));
  const closed = watch(locks.close(DRAIN));
  await pass();
  assert.is(codeOf(request.error), "Closed");
  assert.not(hasRun);
  assert.ok(closed.isSettled);
});

test("a request rejects only when its release is confirmed, and a nested one does not hold up the outer", async () => {
  const { world, core, locks, pass } = setUp();
  let doneAtRejection = [];
  const inner = () => locks.request("inner", aborted);
  locks.request("outer", inner).catch(() => (doneAtRejection = [...core.done]));
  await pass();
  world.delays = { request: 100, reply: 100, notice: 0 };
  const closed = watch(locks.close(DRAIN));
  await pass(700);
  assert.equal(doneAtRejection.slice(-2), ["release inner", "release outer"]);
  assert.ok(closed.isSettled);
});

test("a release that is never confirmed delays the close by closeMs, and not by the grace", async () => {
  const { world, locks, pass } = setUp();
  const requests = [locks.request("a", aborted), locks.singleFlight("b", { ttlMs: 9 }, aborted)].map(watch);
  await pass();
  world.delays = { request: 1e9, reply: 0, notice: 0 };
  void locks.close(DRAIN);
  await pass(999);
  assert.not(requests.some(({ isSettled }) => isSettled));
  await pass(2);
  for (const { error } of requests) assert.is(codeOf(error), "LockLost");
});

for (const end of ["resign", "close"])
  test(`the body of an election may await its own ${end} during a drain`, async () => {
    const { locks, pass } = setUp();
    const election = locks.elect("a");
    const lead = async () => {
      for await (const term of election) await aborted(term).then(() => (end === "close" ? election : term)[end]());
    };
    const loop = watch(lead());
    await pass();
    const closed = watch(locks.close(DRAIN));
    await pass();
    assert.equal(loop, { isSettled: true, value: undefined });
    assert.ok(closed.isSettled);
  });

test("a term without a running body and a lock of Redlock's acquire are released last", async () => {
  const { world, locks, pass } = setUp();
  const done = gate();
  void locks.request("a", () => done.opened);
  const election = locks.elect("b");
  const redlock = watch(new Redlock(locks).acquire("c", 60_000));
  await pass();
  const signals = [election.leadership.signal, redlock.value.signal];
  void locks.close(DRAIN);
  await pass(100);
  assert.ok(signals.every((signal) => signal.aborted));
  assert.equal(await held(world), ["a 1.1", "b 1.1", "c 1.1"]);
  done.open();
  await pass();
  assert.equal(await held(world), []);
  assert.is(world.clock.timers, 0);
});

test("bad options change nothing, and a listener's argument counts as no options", async () => {
  const { world, locks, pass } = setUp();
  void locks.request("a", aborted);
  await pass();
  for (const options of [{ drainLocks: "yes" }, { ...DRAIN, graceMs: -1 }, { ...DRAIN, grace: 1 }])
    assert.is(codeOf(await locks.close(options).catch((error) => error)), "InvalidOptions");
  assert.equal(await held(world), ["a 1.1"]);
  const closed = watch(locks.close("SIGTERM"));
  await pass();
  assert.ok(closed.isSettled);
  assert.equal(await held(world), []);
});

for (const [how, look] of Object.entries({
  "reads its signal": (all) => all.signal,
  "reads the signal of one of its locks": (all) => all.get("b").signal,
  "calls assertHeld": (all) => all.assertHeld(),
}))
  test(`the signals abort as soon as the last callback that ignored them ${how}`, async () => {
    const { locks, pass } = setUp();
    let all = null;
    void locks.requestAll(["a", "b"], (given) => {
      all = given;
      return never();
    });
    const life = watch(locks.acquire("life"));
    await pass();
    void locks.close();
    await pass(1000);
    assert.not(life.value.signal.aborted);
    look(all);
    await pass();
    assert.ok(life.value.signal.aborted && all.signal.aborted);
  });

test("close does not wait for the callback that calls it, which still keeps its lock", async () => {
  const { world, locks, pass } = setUp();
  const done = gate();
  let isClosed = false;
  void locks.request("a", async () => {
    await locks.close();
    isClosed = true;
    await done.opened;
  });
  await pass(10);
  assert.ok(isClosed);
  assert.equal(await held(world), ["a 1.1"]);
  done.open();
  await pass();
  assert.equal(await held(world), []);
  assert.equal(warnings, []);
});

test("a callback that awaits close after other work goes on when the grace period is over", async () => {
  const { world, locks, pass } = setUp();
  const request = watch(locks.request("a", () => locks.query().then(() => locks.close({ graceMs: 500 }))));
  await pass(510);
  assert.is(codeOf(request.error), "LockLost");
  assert.equal(await held(world), []);
});

test("a closed election keeps the lead until its body ends, and warns if that takes long", async () => {
  const { world, locks, pass } = setUp();
  const done = gate();
  const election = locks.elect("a");
  const lead = async () => {
    for await (const _ of election) await done.opened;
  };
  const loop = watch(lead());
  await pass();
  const { signal } = election.leadership;
  await election.close();
  assert.ok(signal.aborted);
  await pass(10_001);
  assert.equal(await held(world), ["a 1.1"]);
  assert.match(warnings.join(), /"a" was closed 10 s ago/);
  done.open();
  await pass();
  assert.ok(loop.isSettled);
  assert.equal(await held(world), []);
});

test("a routine of Redlock's using that has lost one resource keeps the other until it ends", async () => {
  const { world, locks, other, pass } = setUp();
  const done = gate();
  const using = watch(new Redlock(locks).using(["a", "b"], 1000, () => done.opened));
  await pass();
  void other.acquire("a", { steal: true });
  await pass(100);
  assert.equal(await held(world), ["a 2.1", "b 1.1"]);
  done.open();
  await pass();
  assert.is(codeOf(using.error), "LockLost");
  assert.equal(await held(world), ["a 2.1"]);
});

test("the listeners of 3,000 locks that read each other's signals each run once, to their end", async () => {
  const { locks, pass } = setUp();
  const taken = watch(Promise.all(Array.from({ length: 3000 }, (_, n) => locks.acquire(`shard/${n}`))));
  await pass();
  const signals = taken.value.map(({ signal }) => signal);
  const ended = [];
  for (const [n, signal] of signals.entries())
    signal.addEventListener("abort", () => {
      const next = signals[(n + 1) % signals.length];
      if (next.aborted && next.reason.code === "LockLost") ended.push(n);
    });
  void locks.close();
  assert.equal(
    ended.sort((a, b) => a - b),
    [...signals.keys()],
  );
});

test.run();
