// Cached locks are fast for their client, and count as free for all others.

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { AcquiredLock } from "../../../../src/services/locks/client/types.ts";
import { settled } from "../../../harness/virtual-clock.ts";
import { codeOf, gate, held, inTime, timersLeft, watch } from "../support.ts";
import { keep, setUp, use } from "./cache-support.ts";

test("a cached lock is taken again without a message, under greater tokens", async () => {
  const { world, a } = setUp();
  let last = await keep(world, a);
  const sent = a.core.done.length;
  for (let n = 0; n < 100; n++) {
    const lock = await a.locks.acquire("x");
    lock.assertHeld();
    assert.ok(lock.token > last);
    last = lock.token;
    await lock.release();
    assert.throws(() => lock.assertHeld(), /it was released/);
  }
  assert.is(a.core.done.length, sent);
});

test("a task that takes a lock in a loop does not starve others", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  await keep(world, b, "warm");
  const other = watch(b.locks.acquire("x"));
  let rounds = 0;
  let roundsBefore = 0;
  const task = (async () => {
    while (rounds < 200) {
      const lock = await a.locks.acquire("x");
      if (!other.isSettled) roundsBefore = rounds;
      rounds++;
      world.clock.jump(0.3);
      await lock.release();
    }
  })();
  while (!other.isSettled) await world.clock.advance(1);
  assert.ok(roundsBefore < 20, `${roundsBefore} rounds`);
  void other.value?.release();
  await inTime(world, task);
  assert.is(rounds, 200);
});

test("a task that polls with ifAvailable lets the local holder finish", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const { opened, open } = gate();
  const holder = a.locks.request("x", () => opened);
  world.clock.setTimer(5, open);
  let tries = 0;
  const task = (async () => {
    while (!(await a.locks.request("x", { ifAvailable: true }, (lock) => lock !== null))) {
      assert.ok(++tries < 1000, "the turn never ends");
      world.clock.jump(0.3);
    }
  })();
  await inTime(world, task);
  await holder;
});

test("tasks of one client wait for each other without a message, in their order", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const sent = a.core.done.length;
  const order: number[] = [];
  await inTime(world, Promise.all([1, 2, 3].map((n) => a.locks.request("x", async () => void order.push(n)))));
  assert.equal(order, [1, 2, 3]);
  assert.is(a.core.done.length, sent);
});

test("a callback is never called synchronously, nor after close", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  let calls = 0;
  const first = a.locks.request("x", () => ++calls);
  assert.is(calls, 0);
  await inTime(world, first);
  assert.is(calls, 1);
  const late = watch(a.locks.request("x", () => ++calls));
  void a.locks.close();
  await world.clock.advance(1);
  assert.is(codeOf(late.error), "Closed");
  assert.is(calls, 1);
});

test("a lock cached by another client is granted at once, with one release", async () => {
  const { world, a, b } = setUp();
  const token = await keep(world, a);
  const lock = await use(world, b);
  assert.ok(lock.token > token);
  assert.equal(a.core.done, ["acquire x", "release x"]);
  assert.equal(b.core.done, ["acquire x"]);
});

for (const ifAvailable of [false, true])
  test(`clients that use a lock in turn wait hardly longer than without a cache, ifAvailable ${ifAvailable}`, () =>
    takeTurns(ifAvailable));

async function takeTurns(ifAvailable: boolean): Promise<void> {
  const waited: number[] = [];
  for (const cache of [false, {}]) {
    const { world, a, b } = setUp({ cache });
    world.delays = { request: 2, reply: 2, notice: 2 };
    let ms = 0;
    for (let turn = 0; turn < 100; turn++) {
      const asked = world.clock.now();
      const { locks } = turn % 2 === 0 ? a : b;
      const taken = watch(locks.acquire("x", { ifAvailable }));
      while (!taken.isSettled) await world.clock.advance(1);
      if (turn >= 20) ms += world.clock.now() - asked;
      void (taken.value as AcquiredLock).release();
      await world.clock.advance(20);
    }
    waited.push(ms);
  }
  const [without = 0, withCache = 0] = waited;
  assert.ok(withCache < 1.2 * without, `${withCache} ms, ${without} without a cache`);
  const { world, a } = setUp();
  for (let use = 0; use < 5; use++) await keep(world, a);
  assert.is(a.core.done.length, 1, "and a client that is alone needs no message");
}

test("under contention a hand-off is one commit: the release is the next one's grant", async () => {
  const { world, a, b } = setUp();
  const c = world.client("c");
  world.delays = { request: 2, reply: 2, notice: 2 };
  const uses = 20;
  const work = async ({ locks }: typeof a): Promise<void> => {
    const aWhile = (): Promise<void> => new Promise((resolve) => world.clock.setTimer(10, resolve));
    for (let use = 0; use < uses; use++) await locks.request("x", aWhile);
  };
  await inTime(world, Promise.all([a, b, c].map(work)));
  const done = [a, b, c].flatMap(({ core }) => core.done);
  assert.is(done.filter((one) => one === "acquire x").length, 3 * uses);
  assert.ok(done.filter((one) => one === "release x").length <= 3 * uses);
  assert.equal([...new Set(done)].sort(), ["acquire x", "release x"], "and nothing else");
});

test("a revoke that was lost with its primary comes again from the next", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  a.core.isCutOff = true;
  const waiting = watch(b.locks.acquire("x"));
  await world.clock.advance(1000);
  assert.not(waiting.isSettled);
  a.core.isCutOff = false;
  a.core.tellAgain();
  a.core.tellAgain();
  await world.clock.advance(10);
  assert.ok(waiting.value);
});

test("a busy client passes the lock on after its current holder, and its other tasks queue behind", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const order: string[] = [];
  const { opened, open } = gate();
  const tell = (who: string): Promise<void> => {
    order.push(who);
    return opened;
  };
  const done = ["a1", "a2", "a3"].map((who) => a.locks.request("x", () => tell(who)));
  done.push(b.locks.request("x", () => tell("b1")));
  await world.clock.advance(10);
  done.push(a.locks.request("x", () => tell("a4")));
  await world.clock.advance(10);
  assert.equal(order, ["a1"]);
  open();
  await inTime(world, Promise.all(done));
  assert.equal(order, ["a1", "b1", "a2", "a3", "a4"]);
});

test("the revoke may come before the grant", async () => {
  for (const how of ["wait", "ifAvailable"] as const) {
    const { world, a, b } = setUp();
    for (const { locks } of [a, b])
      await inTime(
        world,
        locks.request("warm", { mode: "shared" }, () => {}),
      );
    world.delays = { request: 0, reply: 100, notice: 0 };
    const first = watch(a.locks.acquire("x"));
    await world.clock.advance(0);
    const second = watch(b.locks.acquire("x", { ifAvailable: how === "ifAvailable" }));
    await world.clock.advance(300);
    assert.ok(first.value);
    assert.is(second.isSettled, how === "ifAvailable");
    if (how === "ifAvailable") assert.is(second.value, null);
    void first.value.release();
    await world.clock.advance(300);
    assert.is(second.value === null, how === "ifAvailable");
    assert.is(a.core.done.filter((command) => command === "release x").length, 1);
  }
});

test("a cached lock is available to others when it is not in use, and not when it is", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const got = await inTime(world, b.locks.acquire("x", { ifAvailable: true }));
  assert.ok(got);
  assert.is(await inTime(world, a.locks.acquire("x", { ifAvailable: true })), null);
  assert.is(await inTime(world, a.locks.acquire("x", { ifAvailable: true })), null);
  assert.is(b.core.done.filter((command) => command === "settle x").length, 1, "it answers once");
  got.assertHeld();
  await inTime(world, got.release());
  assert.ok(await inTime(world, a.locks.acquire("x", { ifAvailable: true })));
});

test("a request waiting for shared uses to end is not overtaken, even within the caching client", async () => {
  for (const queued of [false, true]) {
    const { world, a, b } = setUp();
    await keep(world, a);
    const first = await use(world, a, "x", queued ? "exclusive" : "shared");
    const reader = queued ? watch(a.locks.acquire("x", { mode: "shared" })) : { value: first };
    const writer = watch(a.locks.acquire("x"));
    await world.clock.advance(5);
    if (queued) await inTime(world, first.release());
    assert.is(await inTime(world, b.locks.acquire("x", { mode: "shared", ifAvailable: true })), null);
    const later = watch(b.locks.acquire("x", { mode: "shared" }));
    await world.clock.advance(30);
    assert.is(later.isSettled, false);
    await inTime(world, reader.value!.release());
    await world.clock.advance(30);
    assert.ok(writer.value);
    assert.is(later.isSettled, false);
    await inTime(world, writer.value.release());
    await world.clock.advance(30);
    assert.ok(later.value);
  }
});

test("ifAvailable is decided by the caching client, and never overtakes its waiters", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const sent = a.core.done.length;
  const lock = await a.locks.acquire("x", { ifAvailable: true, mode: "shared" });
  assert.ok(lock);
  assert.ok(await a.locks.acquire("x", { ifAvailable: true, mode: "shared" }));
  assert.is(a.core.done.length, sent);
  const waiting = watch(a.locks.acquire("x"));
  await settled();
  assert.is(await inTime(world, a.locks.acquire("x", { ifAvailable: true, mode: "shared" })), null);
  assert.not(waiting.isSettled);
});

test("ifAvailable waits for a dead caching client until its session ends or the request times out", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const diedAt = world.clock.now();
  a.core.die();
  const impatient = watch(b.locks.acquire("x", { ifAvailable: true, timeoutMs: 500 }));
  const patient = watch(b.locks.acquire("x", { ifAvailable: true }));
  await world.clock.advance(600);
  assert.is(codeOf(impatient.error), "Timeout");
  assert.not(patient.isSettled, "whether it is used is unknown");
  await inTime(world, new Promise<void>((resolve) => world.clock.setTimer(a.core.ttlMs, resolve)));
  assert.ok(patient.value, "then it is unused");
  assert.ok(world.clock.now() - diedAt < a.core.ttlMs + 1_000);
});

test("a shared lock is cached if only one client holds it", async () => {
  const { world, a, b } = setUp();
  await keep(world, a, "x", "shared");
  const sent = a.core.done.length;
  const uses = await Promise.all([1, 2].map(() => a.locks.acquire("x", { mode: "shared" })));
  assert.is(a.core.done.length, sent);
  uses.push(await inTime(world, b.locks.acquire("x", { mode: "shared" })));
  const alone = watch(b.locks.acquire("x"));
  const behind = watch(a.locks.acquire("x", { mode: "shared" }));
  await world.clock.advance(10);
  for (const lock of uses) {
    assert.not(alone.isSettled);
    lock.assertHeld();
    void lock.release();
    await world.clock.advance(10);
  }
  assert.ok(alone.value);
  assert.not(behind.isSettled);
});

test("a revoked lock with several uses is released after the last", async () => {
  const { world, a, b } = setUp();
  await keep(world, a, "x", "shared");
  const uses = await Promise.all([1, 2].map(() => a.locks.acquire("x", { mode: "shared" })));
  const alone = watch(b.locks.acquire("x"));
  await world.clock.advance(10);
  for (const lock of uses) {
    assert.not(alone.isSettled);
    lock.assertHeld();
    void lock.release();
    await world.clock.advance(10);
  }
  assert.ok(alone.value);
});

test("a cached shared lock is released for an exclusive use by the same client", async () => {
  const { world, a } = setUp();
  await keep(world, a, "x", "shared");
  const lock = await use(world, a);
  assert.is(lock.mode, "exclusive");
  const reader = await inTime(world, a.locks.acquire("y", { mode: "shared" }));
  const writer = watch(a.locks.acquire("y"));
  const late = watch(a.locks.acquire("y", { mode: "shared" }));
  await world.clock.advance(10);
  assert.not(writer.isSettled || late.isSettled);
  void reader.release();
  await world.clock.advance(10);
  assert.ok(writer.value);
  assert.not(late.isSettled);
});

test("other clients may share an exclusively cached lock whose uses are shared", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const own = await Promise.all([1, 2].map(() => a.locks.acquire("x", { mode: "shared" })));
  const other = await inTime(world, b.locks.acquire("x", { mode: "shared" }));
  for (const lock of [...own, other]) lock.assertHeld();
  assert.is(new Set([...own, other].map(({ token }) => token)).size, 3);
  assert.equal(await held(world), ["x 1.1", "x 1.1", "x 1.2"]);
  for (const lock of own) await inTime(world, lock.release());
  assert.equal(await held(world), ["x 1.2"]);
});

test("an idle cached lock is released after idleMs, and one in use is not", async () => {
  const { world, a } = setUp({ cache: { idleMs: 100 } });
  const lock = await use(world, a, "y");
  await keep(world, a);
  await world.clock.advance(90);
  assert.equal(a.core.done, ["acquire y", "acquire x"]);
  await world.clock.advance(60);
  assert.equal(a.core.done, ["acquire y", "acquire x", "release x"]);
  lock.assertHeld();
  void lock.release();
  await world.clock.advance(60);
  await (await a.locks.acquire("y")).release();
  await world.clock.advance(90);
  assert.is(a.core.done.length, 3, "it was used in between");
  await world.clock.advance(60);
  assert.is(a.core.done.length, 4);
  assert.is(await timersLeft(world), 0);
});

test("a full cache evicts the lock that was idle longest, and caches no more while all are in use", async () => {
  const { world, a } = setUp({ cache: { size: 2, idleMs: 400 } });
  await keep(world, a, "1");
  await world.clock.advance(150);
  await keep(world, a, "2");
  await keep(world, a, "3");
  assert.equal(a.core.done.slice(3), ["release 1"]);
  const locks = await Promise.all(["2", "3"].map((name) => a.locks.acquire(name)));
  await keep(world, a, "4");
  assert.equal(a.core.done.slice(4), ["acquire 4", "release 4"]);
  for (const lock of locks) lock.assertHeld();
});

test("a waiter at the cluster is not overtaken, even if the revoke arrives late", async () => {
  const { world, a } = setUp();
  await keep(world, a, "another");
  world.delays = { request: 0, reply: 0, notice: 1000 };
  const order: string[] = [];
  const ask = (who: string): void => void a.locks.request("x", () => void order.push(who));
  ask("first");
  ask("second");
  await world.clock.advance(1);
  ask("third");
  await world.clock.advance(5000);
  assert.equal(order, ["first", "second", "third"]);
});

test("tokens rise from one use of a shared lock to the next, whichever client caches it", async () => {
  const { world, a, b } = setUp();
  const tokens: bigint[] = [];
  for (const guest of [a, b, a, b, b, a]) tokens.push(await keep(world, guest, "x", "shared"));
  for (const [index, token] of tokens.entries()) assert.ok(index === 0 || token > tokens[index - 1]!, `${tokens}`);
});

test.run();
