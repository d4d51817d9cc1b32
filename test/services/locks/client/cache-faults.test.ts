// Cached locks when sessions end, requests are cancelled and replies are lost.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { SeededRandom } from "../../../../src/kernel/util/random.ts";
import { LockClient } from "../../../../src/services/locks/client/client.ts";
import type { AcquiredLock, Lock } from "../../../../src/services/locks/client/types.ts";
import { SEED, sample } from "../../../harness/seeds.ts";
import { settled } from "../../../harness/virtual-clock.ts";
import { LockLog } from "../lock-log.ts";
import { codeOf, held, inTime, watch } from "../support.ts";
import { keep, setUp, use } from "./cache-support.ts";

test("a cached lock is not used after its session's deadline, not even for a moment", async () => {
  for (const jump of [100, 101, 5000]) {
    const { world, a } = setUp();
    a.core.checksItself = true;
    const token = await keep(world, a);
    a.core.trustUntil(world.clock.now() + 100);
    const before = await a.locks.acquire("x");
    void before.release();
    world.clock.jump(jump);
    const late = watch(a.locks.acquire("x"));
    await settled();
    assert.not(late.isSettled, `after ${jump} ms`);
    await world.clock.advance(10);
    assert.ok((late.value as AcquiredLock).token > token + (1n << 24n), "under a session and a grant of its own");
  }
});

test("waiters for a cached lock request it again, in order, when the session is lost", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const order: string[] = [];
  const holder = watch(a.locks.request("x", () => new Promise<void>(() => {})));
  const done = ["a2", "a3"].map((who) => a.locks.request("x", () => void order.push(who)));
  await world.clock.advance(1);
  a.core.lose("planted");
  done.push(a.locks.request("x", () => void order.push("a4")));
  await settled();
  assert.is(codeOf(holder.error), "LockLost");
  await inTime(world, Promise.all(done));
  assert.equal(order, ["a2", "a3", "a4"]);
  assert.ok(await use(world, b));
});

test("a cached lock is not handed out before earlier requests of the same client are answered", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  world.delays = { request: 0, reply: 30, notice: 0 };
  const order: string[] = [];
  const request = (name: string): Promise<unknown> => a.locks.request(name, () => void order.push(name));
  await inTime(world, Promise.all([request("y"), request("x"), request("z"), request("x")]));
  assert.ok(order.indexOf("y") < order.indexOf("x"));
  assert.ok(order.indexOf("z") < order.lastIndexOf("x"));
});

test("a request waiting for a lock known to be in use does not delay another, cached lock", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  await use(world, b, "y");
  void watch(a.locks.acquire("y"));
  await world.clock.advance(10);
  await (await inTime(world, a.locks.acquire("x"))).release();
  const sent = a.core.done.length;
  await (await a.locks.acquire("x")).release();
  assert.is(a.core.done.length, sent);
});

test("a grant held back for ordering is delivered at its timeout, after the earlier grants", async () => {
  const { world, a, b } = setUp();
  await keep(world, b, "kept");
  b.core.isCutOff = true;
  const order: string[] = [];
  const ask = (name: string, timeoutMs?: number): Promise<unknown> =>
    a.locks.request(name, timeoutMs === undefined ? {} : { timeoutMs }, () => void order.push(name));
  const first = watch(ask("kept"));
  const others = watch(Promise.all([ask("x"), ask("y"), ask("z", 100)]));
  await world.clock.advance(90);
  assert.equal(order, []);
  await world.clock.advance(20);
  assert.equal(order, ["x", "y", "z"]);
  assert.ok(others.isSettled);
  assert.not(first.isSettled);
});

test("a dead client with many idle cached locks delays requests once, not once per lock", async () => {
  const { world, a, b } = setUp();
  const names = Array.from({ length: 8 }, (_, index) => `kept ${index}`);
  for (const name of names) await keep(world, b, name);
  b.core.die();
  const waits: number[] = [];
  for (const name of names) {
    void watch(a.locks.acquire(name));
    const since = world.clock.now();
    const other = watch(a.locks.request("other", () => {}));
    while (!other.isSettled) await world.clock.advance(5);
    waits.push(world.clock.now() - since);
  }
  assert.ok(waits[0]! >= 1000, `the order of requests is worth ${waits[0]} ms`);
  assert.ok(Math.max(...waits.slice(1)) < 50, `${waits}`);
  // One that lives is far away, and still in time.
  world.delays = { request: 25, reply: 25, notice: 25 };
  const c = world.client("c");
  for (const name of names) {
    await keep(world, c, `of c: ${name}`);
    const order: string[] = [];
    const ask = (wanted: string): Promise<unknown> => a.locks.request(wanted, () => void order.push(wanted));
    await inTime(world, Promise.all([ask(`of c: ${name}`), ask("other")]));
    assert.equal(order, [`of c: ${name}`, "other"]);
  }
});

test("an abort in the same event-loop iteration wins over a cached lock", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const controller = new AbortController();
  let called = false;
  const aborted = watch(
    a.locks.request("x", { signal: controller.signal }, () => {
      called = true;
    }),
  );
  const behind = watch(a.locks.request("x", { signal: new AbortController().signal }, () => "behind"));
  await Promise.resolve();
  controller.abort();
  await world.clock.advance(10);
  assert.is(codeOf(aborted.error), "AbortError");
  assert.not(called);
  assert.is(behind.value, "behind");
});

test("a cancelled wait for a cached lock unblocks the requests behind it", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const reader = await a.locks.acquire("x", { mode: "shared" });
  const controller = new AbortController();
  const aborted = watch(a.locks.acquire("x", { signal: controller.signal }));
  const late = watch(a.locks.acquire("x", { timeoutMs: 50 }));
  const behind = watch(a.locks.acquire("x", { mode: "shared" }));
  await world.clock.advance(10);
  controller.abort();
  await world.clock.advance(10);
  assert.is(codeOf(aborted.error), "AbortError");
  assert.not(behind.isSettled);
  await world.clock.advance(50);
  assert.is(codeOf(late.error), "Timeout");
  assert.ok(behind.value);
  reader.assertHeld();
});

test("a stolen cached lock leaves the cache, and its local waiters join the wait queue", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const old = watch(a.locks.request("x", () => new Promise<void>(() => {})));
  const waiting = watch(a.locks.acquire("x"));
  await settled();
  const stolen = await inTime(world, b.locks.acquire("x", { steal: true }));
  await world.clock.advance(10);
  assert.is(codeOf(old.error), "AbortError");
  assert.not(waiting.isSettled);
  void stolen.release();
  await world.clock.advance(10);
  assert.ok(waiting.value);
  await keep(world, a, "y");
  const other = await inTime(world, b.locks.acquire("y", { steal: true }));
  await world.clock.advance(10);
  assert.is(await inTime(world, a.locks.acquire("y", { ifAvailable: true })), null);
  other.assertHeld();
});

test("an idle cached lock is released to a steal request, and its client cannot use it meanwhile", async () => {
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8]) {
    const { world, a, b } = setUp({ seed });
    const lost: unknown[] = [];
    const before = await use(world, a);
    before.signal.addEventListener("abort", () => lost.push(before.signal.reason));
    await inTime(world, before.release());
    world.delays = { request: 20, reply: 0, notice: 20 };
    const steal = watch(b.locks.acquire("x", { steal: true }));
    while (!steal.isSettled) await world.clock.advance(1);
    const late = watch(a.locks.acquire("x"));
    const only = watch(a.locks.acquire("x", { ifAvailable: true }));
    await world.clock.advance(100);
    const stolen = steal.value as AcquiredLock;
    stolen.assertHeld();
    assert.not(late.isSettled, `seed ${seed}`);
    assert.ok(only.isSettled && only.value === null);
    assert.equal(lost, []);
    assert.not(world.log.outstanding(a.core.session?.id ?? "").some(({ type }) => type === "stolen"));
    void stolen.release();
    await world.clock.advance(100);
    assert.ok((late.value as AcquiredLock).token > stolen.token);
  }
});

test("a steal proceeds after one second if the caching client does not answer", async () => {
  const { world, a, b } = setUp();
  const old = watch(a.locks.request("x", () => new Promise<void>(() => {})));
  await world.clock.advance(10);
  a.core.isCutOff = true;
  const steal = watch(b.locks.acquire("x", { steal: true }));
  await world.clock.advance(990);
  assert.not(steal.isSettled);
  await world.clock.advance(30);
  (steal.value as AcquiredLock).assertHeld();
  assert.not(old.isSettled);
  a.core.isCutOff = false;
  a.core.tellAgain();
  await world.clock.advance(10);
  assert.is(codeOf(old.error), "AbortError");
  const impatient = watch(a.locks.acquire("x", { steal: true, timeoutMs: 5 }));
  b.core.isCutOff = true;
  await world.clock.advance(20);
  assert.is(codeOf(impatient.error), "Timeout");
  b.core.isCutOff = false;
  await world.clock.advance(2000);
  assert.equal(await held(world), ["x 1.2"]);
});

/** `a` has the lock cached, and `b` has a session. */
async function beforeSteal(level: number) {
  const { world, a, b } = setUp();
  world.log = new LockLog(level);
  await inTime(
    world,
    b.locks.request("warm", { mode: "shared" }, () => {}),
  );
  await keep(world, a);
  return { world, a, b };
}

test("a steal waits for a silent cache for a second or half of its timeoutMs, and not for one that answers", async () => {
  const random = new SeededRandom(SEED);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  for (let run = 0; run < sample(40, 200); run++) {
    const { world, a, b } = await beforeSteal(8);
    const timeoutMs = pick([60, 300, 900, 1000, 1010, 1900, 5000, undefined]);
    const [isSilent, isInUse, isByToken, hasRival] = [0, 1, 2, 3].map(() => random.next() < 0.5);
    const what = JSON.stringify({ timeoutMs, isSilent, isInUse, isByToken, hasRival });
    const [{ token }] = (await inTime(world, b.locks.query({ names: ["x"], showsKept: true }))).held;
    const used = isInUse ? await use(world, a) : undefined;
    a.core.isCutOff = isSilent;
    if (hasRival && !isByToken) watch(world.client().locks.acquire("x", { steal: true }));
    await world.clock.advance(0);
    const steal = watch(
      isByToken ? b.locks.steal("x", [token], { timeoutMs }) : b.locks.acquire("x", { steal: true, timeoutMs }),
    );
    if (isSilent) {
      await world.clock.advance(Math.min(1000, (timeoutMs ?? Infinity) / 2) - 5);
      assert.not(steal.isSettled, what);
    }
    await world.clock.advance(25);
    assert.ok(steal.isSettled && steal.error === undefined, what);
    if (!isByToken) (steal.value as AcquiredLock).assertHeld();
    if (!isByToken && !isSilent && isInUse) assert.ok(used.signal.aborted, what);
  }
});

test("before feature level 8, a steal with a time limit waits the whole second", async () => {
  const { world, a, b } = await beforeSteal(7);
  a.core.isCutOff = true;
  const steal = watch(b.locks.acquire("x", { steal: true, timeoutMs: 1500 }));
  await world.clock.advance(990);
  assert.not(steal.isSettled);
  await world.clock.advance(30);
  (steal.value as AcquiredLock).assertHeld();
});

test("a client that steals its own cached lock does not also grant it from the cache", async () => {
  const { world, a } = setUp();
  await keep(world, a);
  const stolen = watch(a.locks.acquire("x", { steal: true }));
  const behind = watch(a.locks.acquire("x"));
  await world.clock.advance(10);
  (stolen.value as AcquiredLock).assertHeld();
  assert.not(behind.isSettled);
});

test("a steal that races with the report of a cached lock's uses ends those uses", async () => {
  const { world, a, b } = setUp();
  const c = world.client();
  for (const { locks } of [b, c])
    await inTime(
      world,
      locks.request("warm", { mode: "shared" }, () => {}),
    );
  await keep(world, a);
  const lost: unknown[] = [];
  const old = watch(
    a.locks.request("x", (lock) => {
      lock.signal.addEventListener("abort", () => lost.push((lock.signal.reason as ViewstampError).data["reason"]));
      return new Promise<void>(() => {});
    }),
  );
  await settled();
  a.core.failures.push({ code: "Busy", isExecuted: false }, { code: "Busy", isExecuted: false });
  const probe = watch(b.locks.acquire("x", { ifAvailable: true }));
  await world.clock.advance(0);
  const steal = watch(c.locks.acquire("x", { steal: true }));
  await world.clock.advance(500);
  assert.is(codeOf(old.error), "AbortError");
  assert.equal(lost, ["stolen"]);
  assert.is(probe.value, null);
  (steal.value as AcquiredLock).assertHeld();
  assert.equal(world.log.outstanding(a.core.session?.id ?? ""), []);
  assert.equal(await held(world), ["x 1.2"]);
});

test("a failed report of uses is retried, and a release waits for it", async () => {
  for (const isExecuted of [true, false]) {
    const { world, a, b } = setUp();
    await keep(world, a);
    const lock = await a.locks.acquire("x");
    a.core.failures.push({ code: "Timeout", isExecuted });
    const probe = watch(b.locks.acquire("x", { ifAvailable: true }));
    await world.clock.advance(1);
    const released = watch(lock.release());
    await world.clock.advance(500);
    assert.is(probe.value, null);
    assert.ok(released.isSettled && released.error === undefined);
    assert.equal(await held(world), []);
    assert.equal(world.log.outstanding(a.core.session?.id ?? ""), []);
  }
});

test("a cached lock's tokens are refilled early, or the lock is requested again when they run out", async () => {
  for (const [isRefilled, most] of [
    [true, 8],
    [false, 30],
  ] as const) {
    const { world, a } = setUp();
    world.tokens = 8;
    let last = await keep(world, a);
    const sent = a.core.done.length;
    for (let n = 0; n < 40; n++) {
      const taken = watch(a.locks.acquire("x"));
      await settled();
      while (!taken.isSettled) await world.clock.advance(1);
      const lock = taken.value as AcquiredLock;
      assert.ok(lock.token > last, "tokens increase");
      last = lock.token;
      void lock.release();
      if (isRefilled) await world.clock.advance(1);
    }
    const more = a.core.done.slice(sent);
    assert.ok(more.length <= most, more.join());
    assert.is(more.includes("acquire x"), !isRefilled);
    assert.ok(more.includes("refill x"));
  }
});

test("users of cached locks are notified if a token refill finds the session ended", async () => {
  for (let n = 0; n < 20; n++) {
    const { world, a } = setUp();
    world.tokens = 8;
    for (const name of ["x", "y"]) for (let uses = 0; uses < 5; uses++) await keep(world, a, name);
    a.core.looksLeft = 1 + (n >> 1);
    const names = n % 2 === 0 ? ["x"] : ["x", "y"];
    const holder = watch(a.locks.requestAll(names, () => new Promise(() => {})));
    await world.clock.advance(100);
    a.core.lose("planted");
    await settled();
    assert.is(codeOf(holder.error), "LockLost", `${names}, ${n}`);
  }
});

test("a full cache drops all of a session's locks if an eviction finds the session ended", async () => {
  for (let looks = 1; looks < 8; looks++) {
    const { world, a, b } = setUp({ cache: { size: 2 } });
    for (const name of ["p", "q"]) await keep(world, a, name);
    const asked = watch(a.locks.acquire("x"));
    await settled();
    a.core.looksLeft = looks;
    await world.clock.advance(20);
    a.core.looksLeft = Number.POSITIVE_INFINITY;
    await world.clock.advance(20);
    if (asked.value !== undefined)
      await inTime(
        world,
        (asked.value as AcquiredLock).release().catch(() => {}),
      );
    const other = await inTime(world, b.locks.acquire("x"));
    await keep(world, a, "p");
    // In one turn, because a client that has just looked at the clock does not look again.
    void a.locks.acquire("p").then((lock) => lock.release());
    const taken = watch(a.locks.acquire("x"));
    await settled();
    other.assertHeld();
    assert.not(taken.isSettled, `x is held by another, ${looks}`);
  }
});

test("notices about another grant are ignored", async () => {
  const { world, a } = setUp();
  const token = await keep(world, a);
  const sent = a.core.done.length;
  for (const wrong of [{ token: token + 1n }, { xid: 7 }, { name: "y" }, { answer: 1 }])
    a.core.noticed("1.1", { type: "revoke", name: "x", xid: 1, token, answer: true, isWanted: true, ...wrong });
  await world.clock.advance(10);
  await a.locks.acquire("x");
  assert.is(a.core.done.length, sent);
});

test("with the cache off no lock is cached, and no client is asked about its uses", async () => {
  const { world, a, b } = setUp({ cache: false });
  await keep(world, a);
  await use(world, a, "y");
  assert.ok(await inTime(world, b.locks.acquire("x", { ifAvailable: true })));
  assert.is(await inTime(world, b.locks.acquire("y", { ifAvailable: true })), null);
  assert.equal(a.core.done, ["acquire x", "release x", "acquire y"]);
});

test("cache options are validated", () => {
  const { a } = setUp();
  const wrong = [
    true,
    5,
    { size: 0 },
    { size: 1.5 },
    { idleMs: 0 },
    { idleMs: Number.NaN },
    { later: 1 },
    { size: "2" },
  ];
  for (const cache of wrong) {
    assert.throws(
      () => new LockClient(a.core, { cache: cache as never }),
      (error: unknown) => codeOf(error) === "InvalidOptions",
      JSON.stringify(cache),
    );
  }
});

test("close aborts the locks in use, and releases the cached ones", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  const lock: Lock = await use(world, a, "y");
  const waiting = watch(a.locks.acquire("y"));
  await settled();
  void a.locks.close();
  await settled();
  assert.throws(() => lock.assertHeld(), /closed/);
  assert.is(codeOf(waiting.error), "Closed");
  assert.ok(await use(world, b));
  void b.locks.close();
  await world.clock.advance(10);
  assert.is(world.clock.timers, 0);
});

test.run();
