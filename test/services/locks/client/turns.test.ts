// What runs after a turn of the lock client, and in which order.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { tracing } from "../../../../src/services/common/tracing.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { inTime, isInTurn, watch } from "../support.ts";

/** A client with an open session. `events` gets its commands at the moment when they are sent. */
async function setUp(cache: false | object = false) {
  const world = new FakeLockService({ cache });
  const { core, locks } = world.client();
  core.checksItself = true;
  await inTime(world, core.openSession());
  const events: string[] = [];
  const execute = core.execute.bind(core);
  core.execute = (machine, command, input, options) => {
    events.push(`${command} ${input.name}`);
    return execute(machine, command, input, options);
  };
  const runOut = () => core.trustUntil(world.clock.now());
  return { world, core, locks, events, runOut };
}

test("a release after a pause leaves the signal of its lock silent", async () => {
  const { world, locks, runOut } = await setUp();
  const lock = await inTime(world, locks.acquire("a"));
  const { signal } = lock;
  runOut();
  await inTime(world, lock.release());
  assert.not(signal.aborted);
});

test("at maxHoldMs the holder is told before the release is sent", async () => {
  const { world, locks, events } = await setUp();
  const lock = await inTime(world, locks.acquire("a", { maxHoldMs: 10 }));
  lock.signal.addEventListener("abort", () => events.push("told"));
  await world.clock.advance(10);
  assert.equal(events, ["acquire a", "told", "release a"]);
});

test("a hand-over asks for the end of the iteration only after an earlier command of its turn is sent", async () => {
  const { world, locks, events } = await setUp({});
  world.tokens = 2;
  const lock = await inTime(world, locks.acquire("a"));
  void locks.request("a", () => {});
  await world.clock.advance(1);
  world.clock.afterIteration = (callback) => {
    events.push("afterIteration");
    world.clock.setTimer(0, callback);
  };
  void lock.release();
  assert.equal(events, ["acquire a", "refill a", "afterIteration"]);
});

test("a request that finds the session expired queues behind the requests of the listeners", async () => {
  const { world, locks, events, runOut } = await setUp();
  const lock = await inTime(world, locks.acquire("a"));
  let declined = null;
  lock.signal.addEventListener("abort", () => (declined = watch(locks.acquire("b", { ifAvailable: true }))));
  runOut();
  const waiting = locks.acquire("b");
  await Promise.resolve();
  assert.equal(declined, { isSettled: true, value: null });
  await inTime(world, waiting);
  assert.equal(events, ["acquire a", "acquire b"]);
});

test("if the delivery of a grant finds the session expired, the grants behind it are requested again", async () => {
  const { world, locks, runOut } = await setUp({});
  const silent = world.client();
  await inTime(
    world,
    silent.locks.request("a", () => {}),
  );
  silent.core.isCutOff = true;
  // The grants of b and c wait for up to a second, until it is known whether a is in use.
  const [, b, c] = ["a", "b", "c"].map((name) => watch(locks.acquire(name)));
  await world.clock.advance(500);
  assert.not(b.isSettled);
  runOut();
  await world.clock.advance(3000);
  assert.ok(b.isSettled);
  c.value.assertHeld();
});

test("a request's signal that reads another lock's signal runs no listener in a turn", async () => {
  /** Does on every runtime what `AbortSignal.any` does on Node. */
  const following = (source) => {
    const signal = AbortSignal.any([source]);
    const { addEventListener } = signal;
    return Object.defineProperties(signal, {
      aborted: { get: () => source.aborted },
      addEventListener: { value: (...args) => source.aborted || addEventListener.apply(signal, args) },
    });
  };
  for (const combine of [following, (source) => AbortSignal.any([source])]) {
    const { world, locks } = await setUp({});
    const holder = await inTime(world, locks.acquire("inner"));
    const outer = await inTime(world, locks.acquire("outer", { maxHoldMs: 100 }));
    const wasInTurn: boolean[] = [];
    outer.signal.addEventListener("abort", () => wasInTurn.push(isInTurn(outer)));
    const waiters = [{ signal: combine(outer.signal) }, {}].map((one) => watch(locks.request("inner", one, () => {})));
    await world.clock.advance(1);
    world.clock.jump(200);
    void holder.release();
    await world.clock.advance(1);
    assert.equal(wasInTurn, [false]);
    assert.ok(waiters.every(({ isSettled }) => isSettled));
  }
});

test("the span of a wait ends outside the turn of its grant", async () => {
  const { world, locks } = await setUp();
  const lock = await inTime(world, locks.acquire("a"));
  const wasInTurn: boolean[] = [];
  tracing.tracer = { lockWait: () => ({ end: () => wasInTurn.push(isInTurn(lock)) }) };
  await inTime(world, locks.acquire("b")).finally(() => (tracing.tracer = undefined));
  assert.equal(wasInTurn, [false]);
});

test.run();
