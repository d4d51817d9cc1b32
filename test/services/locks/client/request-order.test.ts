// A client's requests and releases take effect in order, with the cache on or off.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { LockClient } from "../../../../src/services/locks/client/client.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { eitherWay, gate, inTime, watch } from "../support.ts";

eitherWay("a query reflects the moment of its call, not its client's later requests", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  for (const name of ["used", "free"])
    await inTime(
      world,
      locks.request(name, () => {}),
    );
  const lock = await inTime(world, locks.acquire("used"));
  const waiting = locks.acquire("used");
  await world.clock.advance(5);
  const query = locks.query();
  void lock.release();
  const later = locks.acquire("free");
  const { held, pending } = await inTime(world, query);
  const shown = [held, pending].map((list) => list.map(({ name, mode }) => `${name} ${mode}`));
  assert.equal(shown, [["used exclusive"], ["used exclusive"]]);
  assert.is(held[0]!.token, lock.token);
  for (const acquired of [waiting, later]) await inTime(world, (await inTime(world, acquired)).release());
});

eitherWay("a free lock goes to the first request, even while its client waits for another lock", async (cache) => {
  const world = new FakeLockService({ cache });
  const [first, second, other] = [
    world.client("", "1").locks,
    world.client("", "2").locks,
    world.client("", "3").locks,
  ];
  await inTime(
    world,
    first.request("free", () => {}),
  );
  const taken = await inTime(world, other.acquire("taken"));
  const waiting = first.acquire("taken");
  const free = first.acquire("free");
  const late = watch(second.acquire("free"));
  await world.clock.advance(2000);
  assert.not(late.isSettled);
  void taken.release();
  for (const lock of [waiting, free]) void (await inTime(world, lock)).release();
  await world.clock.advance(10);
  assert.ok(late.isSettled);
});

eitherWay(
  "clients that ask for two locks in one event-loop iteration, in the same order, do not wait for each other",
  async (cache) => {
    for (const isFirst of [true, false]) {
      const world = new FakeLockService({ cache });
      const [one, other] = [world.client("", "1").locks, world.client("", "2").locks];
      await inTime(
        world,
        one.request("y", () => {}),
      );
      const task = async (locks: LockClient): Promise<void> => {
        for (const lock of await Promise.all([locks.acquire("x"), locks.acquire("y")])) void lock.release();
      };
      await inTime(world, Promise.all((isFirst ? [one, other] : [other, one]).map(task)));
    }
  },
);

eitherWay(
  "a request with a signal for a lock that its client uses is granted after those that need not wait",
  async (cache) => {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    for (const name of ["used", "free"])
      await inTime(
        world,
        locks.request(name, () => {}),
      );
    const { opened, open } = gate();
    const use = locks.request("used", () => opened);
    await world.clock.advance(10);
    const order: string[] = [];
    open();
    const { signal } = new AbortController();
    const waits = locks.request("used", { signal }, () => void order.push("used"));
    const free = locks.request("free", () => void order.push("free"));
    await inTime(world, Promise.all([use, waits, free]));
    assert.equal(order, ["free", "used"]);
  },
);

eitherWay("a request keeps waiting if the session ends before its grant is delivered", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks, core } = world.client();
  const other = world.client("", "2").locks;
  await inTime(
    world,
    locks.request("free", () => {}),
  );
  const taken = await inTime(world, other.acquire("taken"));
  const first = watch(locks.acquire("taken"));
  const second = watch(locks.acquire("free"));
  core.lose("planted");
  await world.clock.advance(1000);
  assert.not(first.isSettled);
  second.value!.assertHeld();
  void taken.release();
  await world.clock.advance(1000);
  first.value!.assertHeld();
});

eitherWay("shared grants are delivered in request order, also if the later request has a signal", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const order: string[] = [];
  const lock = await inTime(world, locks.acquire("a"));
  const first = locks.request("a", { mode: "shared" }, () => void order.push("first"));
  await world.clock.advance(50);
  const { signal } = new AbortController();
  const second = locks.request("a", { mode: "shared", signal }, () => void order.push("second"));
  void lock.release();
  await inTime(world, Promise.all([first, second]));
  assert.equal(order, ["first", "second"]);
});

eitherWay("a released lock is available to its client's next request", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const other = world.client("", "2").locks;
  for (const looked of [() => locks.query(), () => other.query(), () => other.acquire("x", { ifAvailable: true })]) {
    const lock = await inTime(world, locks.acquire("x"));
    await inTime<unknown>(world, looked());
    void lock.release();
    const again = await inTime(world, locks.acquire("x", { ifAvailable: true }));
    assert.ok(again !== null);
    void again.release();
    assert.equal((await inTime(world, locks.query())).held, []);
  }
});

eitherWay("one signal may abort very many waits, and end the use that they wait for", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const ending = new AbortController();
  const lock = await inTime(world, locks.acquire("x"));
  ending.signal.addEventListener("abort", () => void lock.release());
  const waits = Array.from({ length: 3000 }, () => watch(locks.request("x", { signal: ending.signal }, () => {})));
  await world.clock.advance(5);
  ending.abort();
  await world.clock.advance(50);
  assert.ok(waits.every(({ isSettled }) => isSettled));
  assert.ok(
    await inTime(
      world,
      locks.request("x", { ifAvailable: true }, (given) => given !== null),
    ),
  );
});

eitherWay("a request stays first if the session is lost before its grant is delivered", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks, core } = world.client();
  await inTime(
    world,
    locks.request("x", () => {}),
  );
  const holder = await inTime(world, locks.acquire("x"));
  const order: string[] = [];
  const all = ["a", "b", "c"].map((who) => locks.request("x", () => void order.push(who)));
  await world.clock.advance(10);
  void holder.release();
  core.lose("planted");
  await inTime(world, Promise.all(all));
  assert.equal(order, ["a", "b", "c"]);
});

eitherWay("maxHoldMs counts from when the callback has the lock", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const take = (): Promise<string> => locks.request("x", { maxHoldMs: 20 }, () => "called");
  await inTime(world, take());
  const called = take();
  world.clock.jump(30);
  assert.is(await inTime(world, called), "called");
});

for (const [how, take] of Object.entries<(locks: LockClient) => Promise<{ release(): Promise<void> }>>({
  plainly: (locks) => locks.acquire("x"),
  "with a signal": (locks) => locks.acquire("x", { signal: new AbortController().signal }),
  "with a time limit": (locks) => locks.acquire("x", { timeoutMs: 1000 }),
  "with another": (locks) => locks.acquireAll(["x", "y"]),
}))
  test(`tasks that pass a cached lock among themselves yield to the event loop, asking ${how}`, async () => {
    const world = new FakeLockService({ cache: {} });
    const { locks, core } = world.client();
    await inTime(
      world,
      take(locks).then((lock) => lock.release()),
    );
    const all = 300;
    let uses = 0;
    // Each use takes a tenth of a millisecond.
    const now = core.environment.now.bind(core.environment);
    core.environment.now = () => now() + uses / 10;
    const task = async (): Promise<void> => {
      while (uses < all) {
        const lock = await take(locks);
        uses++;
        await lock.release();
      }
    };
    const tasks = Promise.all([task(), task(), task()]);
    await new Promise((resolve) => setTimeout(resolve));
    assert.ok(uses < 20, `${uses} uses in one turn: no revoke is heard meanwhile, no keep-alive sent`);
    await inTime(world, tasks);
  });

test.run();
