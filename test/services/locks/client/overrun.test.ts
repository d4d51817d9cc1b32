// A holder that overruns maxHoldMs on a lock with lockDelayMs.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, gate, held, watch } from "../support.ts";

const LIMITS = { maxHoldMs: 100, lockDelayMs: 1000 };
const never = () => new Promise(() => {});

const { warn } = console;
let warnings = [];
test.before.each(() => {
  warnings = [];
  console.warn = (text) => warnings.push(text);
});
test.after.each(() => void (console.warn = warn));

/** Takes "a" through `method` at time 0, and queues another client behind it. `until` advances to a later time. */
async function setUp(method, callback?) {
  const world = new FakeLockService();
  const core = new FakeCore(world, "1");
  world.cores.push(core);
  const locks = new ClusterLocks(core, { cache: false });
  const other = world.client("", "2").locks;
  const start = world.clock.now();
  const until = (ms) => world.clock.advance(start + ms - world.clock.now());
  const holder = watch(locks[method](method.endsWith("All") ? ["b", "a"] : "a", LIMITS, callback));
  await until(0);
  const next = watch(other.acquire("a"));
  const assertMovesOnAt = async (ms) => {
    await until(ms - 1);
    assert.not(next.isSettled, "too early");
    await until(ms);
    assert.equal(await held(world), ["a 2.1"]);
  };
  return { world, core, locks, other, holder, next, until, assertMovesOnAt };
}

/** A callback, and the function that makes it end in the given way. */
function callbackThat(ending) {
  const { opened, open } = gate();
  const callback = async () => {
    await opened;
    if (ending === "throws") throw new Error("own");
  };
  return { callback, end: ending === "runs on" ? () => {} : open };
}

for (const method of ["request", "requestAll"]) {
  for (const [ending, freeAt] of [
    ["returns", 300],
    ["throws", 1100],
    ["runs on", 1100],
  ] as const) {
    test(`${method} rejects at maxHoldMs, and the lock moves on at ${freeAt} ms if the callback ${ending}`, async () => {
      const { callback, end } = callbackThat(ending);
      const { world, holder, until, assertMovesOnAt } = await setUp(method, callback);
      world.clock.at(world.clock.now() + 300, end);
      await until(100);
      assert.match(String(holder.error), "maxHoldMs");
      await assertMovesOnAt(freeAt);
      assert.is(world.clock.timers, 0);
    });

    for (const closeAt of [50, 200, 400].filter((ms) => ms < freeAt))
      test(`a drain from ${closeAt} ms keeps the lock of ${method} until ${freeAt} ms if the callback ${ending}`, async () => {
        const { callback, end } = callbackThat(ending);
        const { world, locks, holder, until, assertMovesOnAt } = await setUp(method, callback);
        world.clock.at(world.clock.now() + 300, end);
        await until(closeAt);
        const closed = watch(locks.close({ drainLocks: true }));
        await assertMovesOnAt(freeAt);
        assert.ok(closed.isSettled);
        assert.match(String(holder.error), "maxHoldMs");
        assert.equal(warnings, []);
        assert.is(world.clock.timers, 0);
      });
  }

  for (const [ending, closedAt, warned] of [
    ["throws", 400, 0],
    ["runs on", 600, 1],
  ] as const)
    test(`a drain that is too short for the delay keeps the lock of ${method} after the close if the callback ${ending}`, async () => {
      const { callback, end } = callbackThat(ending);
      const { locks, until, assertMovesOnAt } = await setUp(method, callback);
      await until(300);
      end();
      await until(400);
      const closed = watch(locks.close({ drainLocks: true, graceMs: 200 }));
      await until(closedAt);
      assert.ok(closed.isSettled);
      assert.is(warnings.length, warned);
      await assertMovesOnAt(1100);
    });

  for (const closeAt of [200, 900])
    test(`a drain from ${closeAt} ms waits for the rest of the delay of ${method}, and then ends the session`, async () => {
      const { callback, end } = callbackThat("throws");
      const { world, core, locks, until, assertMovesOnAt } = await setUp(method, callback);
      Object.assign(core, { linger: () => assert.unreachable("the session outlasts the close") });
      world.clock.at(world.clock.now() + 300, end);
      await until(closeAt);
      const closed = watch(locks.close({ drainLocks: true, graceMs: 1150 - closeAt }));
      await assertMovesOnAt(1100);
      assert.equal(closed, { isSettled: true, value: undefined });
      assert.is(world.clock.timers, 0);
    });

  test(`a callback of ${method} that throws during a drain, before maxHoldMs, keeps its whole delay`, async () => {
    const { callback, end } = callbackThat("throws");
    const { locks, until, assertMovesOnAt } = await setUp(method, callback);
    void locks.close({ drainLocks: true });
    await until(50);
    end();
    await assertMovesOnAt(1050);
  });

  test(`a callback of ${method} that blocks past maxHoldMs and throws rejects with its error, and causes the delay`, async () => {
    const { callback, end } = callbackThat("throws");
    const { world, holder, assertMovesOnAt } = await setUp(method, callback);
    world.clock.jump(300);
    end();
    await assertMovesOnAt(1300);
    assert.is((holder.error as Error).message, "own");
  });
}

for (const method of ["acquire", "acquireAll"]) {
  test(`the holder of ${method} is told at maxHoldMs, and the lock moves on after the delay`, async () => {
    const { holder, until, assertMovesOnAt } = await setUp(method);
    await until(100);
    assert.is(holder.value.signal.reason.data.reason, "maxHoldMs");
    assert.throws(() => holder.value.assertHeld(), /maxHoldMs/);
    await assertMovesOnAt(1100);
  });

  test(`the disposal of the result of ${method} releases before maxHoldMs, and keeps the delay after it`, async () => {
    for (const [disposeAt, freeAt] of [
      [50, 50],
      [300, 1100],
    ]) {
      const { world, holder, assertMovesOnAt } = await setUp(method);
      world.clock.at(world.clock.now() + disposeAt, () => void holder.value[Symbol.asyncDispose]());
      await assertMovesOnAt(freeAt);
      assert.is(world.clock.timers, 0);
    }
  });

  test(`a block that overruns by synchronous work no longer holds the result of ${method} when it ends`, async () => {
    const { world, holder, assertMovesOnAt } = await setUp(method);
    world.clock.jump(300);
    void holder.value[Symbol.asyncDispose]();
    // A job reads this to know whether a step is called under a lock.
    assert.ok(holder.value.isOver);
    await assertMovesOnAt(1300);
  });

  test(`a release after ${method} ends the delay, also from a listener of the signal`, async () => {
    for (const freeAt of [100, 300]) {
      const { world, holder, assertMovesOnAt } = await setUp(method);
      const release = () => void holder.value.release();
      if (freeAt === 100) holder.value.signal.addEventListener("abort", release);
      else world.clock.at(world.clock.now() + freeAt, release);
      await assertMovesOnAt(freeAt);
      assert.is(world.clock.timers, 0);
    }
  });
}

test("a steal and a close without a drain end the delay, and a lost session begins it anew", async () => {
  for (const [end, freeAt] of [
    [({ other }) => other.request("a", { steal: true }, () => {}), 300],
    [({ locks }) => locks.close({ drainLocks: false }), 300],
    [({ core }) => core.lose("planned", "SessionExpired", true), 1300],
  ] as const) {
    const setup = await setUp("request", never);
    const { clock } = setup.world;
    clock.at(clock.now() + 300, () => end(setup));
    await setup.assertMovesOnAt(freeAt);
    assert.is(codeOf(setup.holder.error), "LockLost");
    assert.is(clock.timers, 0);
  }
});

test("a signal that is first read during a drain reports the earlier overrun", async () => {
  let lock = null;
  const { locks, until } = await setUp("request", (given) => {
    lock = given;
    return never();
  });
  await until(200);
  void locks.close({ drainLocks: true });
  await until(300);
  assert.is(lock.signal.reason.data.reason, "maxHoldMs");
});

test("a term that reaches maxHoldMs passes to the next candidate without the delay", async () => {
  const world = new FakeLockService();
  const [first, second] = ["1", "2"].map((family) => {
    const core = new FakeCore(world, family);
    world.cores.push(core);
    return new ClusterLocks(core, { cache: false }).elect("a", LIMITS);
  });
  void first[Symbol.asyncIterator]().next();
  await world.clock.advance(99);
  assert.ok(first.leadership);
  await world.clock.advance(1);
  assert.ok(second.leadership);
});

test.run();
