// What programs written against `navigator.locks` rely on, and few would think to promise: W3C Web Locks to the letter.

import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { LockClient } from "../../../../src/services/locks/client/client.ts";
import type { LockOptions } from "../../../../src/services/locks/client/types.ts";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { settled } from "../../../harness/virtual-clock.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, counted, eitherWay, gate, held, inTime, seen, timersLeft, watch } from "../support.ts";

eitherWay("all arguments are converted, left to right, before any is validated", async (cache) => {
  const { locks } = new FakeLockService({ cache }).client();
  const read: string[] = [];
  const reading = (name: string, value: unknown): PropertyDescriptor => ({
    get: () => {
      read.push(name);
      return value;
    },
  });
  const name = {
    toString: () => {
      read.push("name");
      return "-reserved";
    },
  };
  const options = Object.defineProperties(
    {},
    {
      steal: reading("steal", true),
      signal: reading("signal", undefined),
      mode: reading("mode", "exclusive"),
      ifAvailable: reading("ifAvailable", true),
    },
  ) as LockOptions;
  const notCallable = watch(locks.request(name as never, options, "no function" as never));
  await settled();
  assert.is(codeOf(notCallable.error), "TypeError");
  assert.equal(read, ["name", "ifAvailable", "mode", "signal", "steal"]);
  const thrower = {
    toString: () => {
      throw new RangeError("no name");
    },
  };
  const notNamed = watch(locks.request(thrower as never, { mode: "both" } as never, "no function" as never));
  await settled();
  assert.is(codeOf(notNamed.error), "RangeError");
});

eitherWay("an abort in the same event-loop iteration as the release wins over the grant", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x"));
  const controllers = [new AbortController(), new AbortController()];
  const [first, second] = controllers.map(({ signal }) => signal);
  let called = false;
  const requested = watch(
    locks.request("x", { signal: first! }, () => {
      called = true;
    }),
  );
  const acquired = watch(locks.acquire("x", { signal: second! }));
  await world.clock.advance(10);
  void lock.release();
  for (const controller of controllers) controller.abort(new RangeError("enough"));
  await settled();
  assert.is(codeOf(requested.error), "RangeError");
  assert.is(codeOf(acquired.error), "RangeError");
  await world.clock.advance(10);
  assert.not(called);
  assert.equal(await held(world), []);
  assert.is(await timersLeft(world), 0);
});

eitherWay("an abort ends a wait, even if an earlier abort listener releases the lock", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x"));
  const controller = new AbortController();
  const { signal } = controller;
  signal.addEventListener("abort", () => void lock.release());
  let called = false;
  const aborted = watch(
    locks.request("x", { signal }, () => {
      called = true;
    }),
  );
  const behind = watch(locks.request("x", () => "mine"));
  await world.clock.advance(10);
  controller.abort(new RangeError("enough"));
  await world.clock.advance(10);
  assert.is(codeOf(aborted.error), "RangeError");
  assert.not(called);
  assert.is(behind.value, "mine");
  assert.equal(await held(world), []);
});

eitherWay("a synthetic abort event aborts nothing", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x"));
  const controller = new AbortController();
  const { signal } = controller;
  const waiting = watch(locks.request("x", { signal }, () => {}));
  signal.dispatchEvent(new Event("abort"));
  await world.clock.advance(50);
  assert.not(waiting.isSettled);
  controller.abort(new RangeError("enough"));
  await world.clock.advance(50);
  assert.is(codeOf(waiting.error), "RangeError");
  void lock.release();
});

eitherWay("a callback may abort a request that was granted with it, and has not been called", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const keepers = [locks, world.client().locks];
  for (const keeper of keepers) {
    const lock = await inTime(world, keeper.acquire("x"));
    const controller = new AbortController();
    let called = false;
    const first = watch(locks.request("x", { mode: "shared" }, () => controller.abort()));
    const second = watch(
      locks.request("x", { mode: "shared", signal: controller.signal }, () => {
        called = true;
      }),
    );
    const behind = watch(locks.request("x", () => "in"));
    await world.clock.advance(10);
    void lock.release();
    await world.clock.advance(20);
    assert.ok(first.isSettled && first.error === undefined);
    assert.is(codeOf(second.error), "AbortError");
    assert.not(called);
    assert.is(behind.value, "in");
  }
});

eitherWay("callbacks run in request order, including requests with a signal", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const { signal } = new AbortController();
  const all: readonly [string, LockOptions][] = [
    ["x", { signal }],
    ["x", {}],
    ["y", {}],
    ["x", { signal, timeoutMs: 100 }],
    ["held", { ifAvailable: true }],
    ["z", {}],
  ];
  await inTime(world, world.client().locks.acquire("held"));
  const blocker = await inTime(world, world.client().locks.acquire("x"));
  for (let round = 0; round < 3; round++) {
    const order: number[] = [];
    const results = all.map(([name, options], n) =>
      locks.request(name, { mode: "shared", ...options }, () => order.push(n)),
    );
    if (round === 0) {
      await world.clock.advance(10);
      // Whether a lock that another client may keep unused is available takes a question.
      assert.equal([...order].sort(), [2, 4, 5], "those that nothing blocks");
      order.length = 0;
      void blocker.release();
      await inTime(world, Promise.all(results));
      assert.equal(order, [0, 1, 3]);
    } else {
      await inTime(world, Promise.all(results));
      assert.equal(order, [0, 1, 2, 3, 4, 5]);
    }
  }
});

eitherWay("callbacks run in request order, including requests for several locks", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  for (let round = 0; round < 3; round++) {
    const order: number[] = [];
    const shared = { mode: "shared" } as const;
    const results = [
      locks.request("a", shared, () => order.push(0)),
      locks.requestAll(["a", "b"], shared, () => order.push(1)),
      locks.request("b", shared, () => order.push(2)),
      locks.requestAll(["b"], shared, () => order.push(3)),
      locks.request("c", () => order.push(4)),
    ];
    await inTime(world, Promise.all(results));
    assert.equal(order, [0, 1, 2, 3, 4], `round ${round}`);
  }
});

eitherWay("a lock is unavailable while an earlier request of the same client waits for it", async (cache) => {
  for (const together of [false, true]) {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    await inTime(world, locks.acquire("warm"));
    world.delays = { request: 0, reply: 0, notice: 5 };
    const seen: unknown[] = [];
    const first = locks.request("x", () => void seen.push("first"));
    const second = together
      ? locks.requestAll(["y", "x"], { ifAvailable: true }, (both) => void seen.push(both))
      : locks.request("x", { ifAvailable: true }, (lock) => void seen.push(lock?.name ?? null));
    await inTime(world, Promise.all([first, second]));
    assert.equal(seen, ["first", null]);
  }
});

test("if a cached lock is lost before the callback, a steal still runs it, and a lost session queues it again", async () => {
  for (const reason of ["stolen", "session"] as const) {
    const world = new FakeLockService({ cache: {} });
    const { locks, core } = world.client();
    const lock = await inTime(world, locks.acquire("x"));
    const called: (bigint | undefined)[] = [];
    const next = watch(
      locks.request("x", { signal: new AbortController().signal }, (one) => void called.push(one?.token)),
    );
    await world.clock.advance(10);
    void lock.release();
    if (reason === "session") core.lose("planted");
    else core.noticed("1.1", { type: "stolen", name: "x", xid: 1, token: lock.token });
    await world.clock.advance(10);
    assert.is(called.length, 1);
    if (reason === "stolen") assert.is(codeOf(next.error), "AbortError");
    else assert.ok(next.isSettled && next.error === undefined && called[0]! > lock.token);
  }
});

eitherWay("a query reflects the requests and releases that its client has just made", async (cache) => {
  for (const isWarm of [false, true]) {
    const world = new FakeLockService({ cache });
    world.delays = { request: 5, reply: 5, notice: 5 };
    const { locks } = world.client();
    const { opened, open } = gate();
    if (isWarm)
      await inTime(
        world,
        locks.request("x", () => {}),
      );
    void locks.request("x", () => opened);
    void locks.request("x", { signal: new AbortController().signal }, () => opened);
    const names = async (): Promise<string[][]> => {
      const { held, pending } = await seen(world, locks);
      return [held, pending].map((infos) => infos.map(({ name }) => name));
    };
    assert.equal(await names(), [["x"], ["x"]]);
    const lock = await inTime(world, locks.acquire("y"));
    void lock.release();
    assert.equal(await names(), [["x"], ["x"]]);
    open();
    await world.clock.advance(100);
    assert.equal(await names(), [[], []]);
  }
});

test("a query of a client that has asked for nothing opens no session, and a local one waits for nothing", async () => {
  const world = new FakeLockService();
  const { locks, core } = world.client();
  await inTime(world, locks.query());
  assert.is(core.session, undefined);
  const request = watch(locks.request("x", () => {}));
  await locks.query({ consistency: "local" });
  assert.not(request.isSettled);
  assert.equal(core.done, []);
});

test("query ignores an argument that is no object of options, as the standard's does", async () => {
  const world = new FakeLockService();
  const { locks } = world.client();
  for (const stray of [null, 5, "x", new Event("click"), new Error("x")]) {
    assert.equal(await inTime(world, locks.query(stray as object)), { held: [], pending: [] });
  }
});

eitherWay("many requests share one signal without Node's listener leak warning", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const blocker = await inTime(world, world.client().locks.acquire("x"));
  const { controller, listeners } = counted();
  const { signal } = controller;
  const order: number[] = [];
  const ask = (): Promise<number>[] =>
    Array.from({ length: 12 }, (_, n) => locks.request("x", { signal }, () => order.push(n)));
  const granted = ask();
  const together = locks.acquireAll(["x", "y"], { signal });
  await world.clock.advance(10);
  assert.is(listeners.size, 1);
  void blocker.release();
  await inTime(world, Promise.all(granted));
  const both = await inTime(world, together);
  assert.equal(order, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  assert.is(listeners.size, 0, "no request waits with it");
  const aborted = ask().map((promise) => watch(promise));
  await world.clock.advance(10);
  controller.abort(new RangeError("enough"));
  await settled();
  assert.ok(aborted.every(({ error }) => codeOf(error) === "RangeError"));
  await inTime(world, both.release());
  assert.equal(await held(world), []);
});

eitherWay("a query's result can be logged as JSON, as with navigator.locks", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client("ann");
  const lock = await inTime(world, locks.acquire("x"));
  const waiting = watch(locks.acquire("x", { timeoutMs: 10_000 }));
  await world.clock.advance(10);
  const snapshot = await seen(world);
  const { held, pending } = JSON.parse(JSON.stringify(snapshot)) as Record<string, Record<string, unknown>[]>;
  assert.equal(held, [{ ...snapshot.held[0], token: String(lock.token) }], "a token is a string there");
  assert.equal(pending, [{ ...snapshot.pending[0] }]);
  assert.equal(Object.keys(snapshot.held[0] ?? {}).sort(), ["ageMs", "clientId", "mode", "name", "owner", "token"]);
  void lock.release();
  await world.clock.advance(50);
  void waiting.value?.release();
});

test("a method called without its receiver rejects, as in Web IDL", async () => {
  const { request, query, acquire, acquireAll, runOnce } = new ClusterLocks(new FakeCore(new FakeLockService(), "1"));
  const calls: readonly (() => Promise<unknown>)[] = [
    ...[() => request("x", () => {}), () => query(), () => acquire("x"), () => acquire("x", {})],
    ...[() => acquireAll(["x"]), () => runOnce("x", { ttlMs: 1000 }, () => {})],
  ];
  for (const call of calls) {
    const fate = watch(call());
    await settled();
    assert.is(codeOf(fate.error), "TypeError");
  }
});

eitherWay(
  "the last of several steals in one event-loop iteration holds the lock, and the others are notified",
  async (cache) => {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    const { opened, open } = gate();
    const preempted = [undefined, { steal: true }, { steal: true }].map((options) =>
      watch(locks.request("x", options ?? {}, () => opened)),
    );
    const last = watch(locks.request("x", { steal: true }, (lock) => lock.mode));
    await world.clock.advance(20);
    for (const { error } of preempted) assert.is(codeOf(error), "AbortError");
    assert.is(last.value, "exclusive");
    open();
    await world.clock.advance(10);
    assert.equal(await held(world), []);
  },
);

eitherWay("a steal preempts its own client's earlier request, whichever client held the lock last", async (cache) => {
  for (const mode of ["exclusive", "shared"] as const) {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    await inTime(
      world,
      world.client().locks.request("x", { mode }, () => {}),
    );
    const preempted = watch(locks.request("x", () => new Promise(() => {})));
    const order: string[] = [];
    const next = locks.request("x", () => void order.push("the next"));
    const stealer = locks.request("x", { steal: true }, () => void order.push("the steal"));
    await inTime(world, Promise.all([stealer, next]));
    assert.is(codeOf(preempted.error), "AbortError");
    assert.equal(order, ["the steal", "the next"]);
  }
});

eitherWay("the preempted holder is notified before the steal request settles", async (cache) => {
  for (const isOwn of [true, false]) {
    const world = new FakeLockService({ cache });
    const preempted = world.client().locks;
    const stealer = isOwn ? preempted : world.client().locks;
    const order: string[] = [];
    const loss = preempted.request("x", () => new Promise(() => {})).catch(() => order.push("preempted"));
    await world.clock.advance(30);
    const steal = stealer
      .request("x", { steal: true }, () => void order.push("steals"))
      .then(() => order.push("stolen"));
    await inTime(world, Promise.all([loss, steal]));
    assert.equal(order, ["steals", "preempted", "stolen"]);
  }
});

eitherWay("a preempted callback keeps running, and its outcome is ignored", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const { opened, open } = gate();
  let isDone = false;
  const preempted = watch(
    locks.request("x", async () => {
      await opened;
      isDone = true;
      throw new RangeError("too late");
    }),
  );
  await world.clock.advance(10);
  assert.is(
    await inTime(
      world,
      locks.request("x", { steal: true }, () => "stolen"),
    ),
    "stolen",
  );
  await world.clock.advance(10);
  assert.is(codeOf(preempted.error), "AbortError");
  open();
  await settled();
  assert.ok(isDone);
  assert.is(codeOf(preempted.error), "AbortError");
});

eitherWay(
  "a lock in use by the same client is unavailable, even if it is released before the answer is delivered",
  async (cache) => {
    const ways: readonly [LockOptions, (locks: LockClient) => Promise<unknown>][] = [
      [{}, (locks) => locks.request("x", { ifAvailable: true }, (lock) => lock?.name)],
      [{ mode: "shared" }, (locks) => locks.request("x", { ifAvailable: true }, (lock) => lock?.name)],
      [
        {},
        (locks) => {
          const asked = locks.request("x", { ifAvailable: true }, (lock) => lock?.name);
          void locks.request("x", { lockDelayMs: 1 }, () => {});
          return asked;
        },
      ],
      [{}, (locks) => locks.requestAll(["x", "y"], { ifAvailable: true }, (both) => both?.names)],
      [{}, (locks) => locks.acquireAll(["x"], { ifAvailable: true, mode: "shared" })],
    ];
    for (const [options, ask] of ways) {
      const world = new FakeLockService({ cache });
      const { locks } = world.client();
      const order: string[] = [];
      let asked: Promise<unknown> | undefined;
      for (let round = 0; round < 2; round++) {
        const other = gate();
        const done = locks.request("x", options, () => {
          void locks.request(`other ${round}`, () => order.push("the one before") && other.opened);
          asked = ask(locks).then((given) => order.push("the one that asks") && given);
        });
        await inTime(world, done);
        assert.ok((await inTime(world, asked as Promise<unknown>)) == null, JSON.stringify(options));
        other.open();
      }
      assert.equal(order, ["the one before", "the one that asks", "the one before", "the one that asks"]);
      await world.clock.advance(10);
      assert.equal(await held(world), []);
    }
  },
);

eitherWay("a callback runs in the async context of its request, not of the release", async (cache) => {
  const world = new FakeLockService({ cache });
  const [one, two] = [world.client("one").locks, world.client("two").locks];
  const context = new AsyncLocalStorage<string>();
  const seen: string[] = [];
  const ask = (who: string, locks: LockClient, options: LockOptions): Promise<void> =>
    context.run(who, () => locks.request("x", options, () => void seen.push(`${who} in ${context.getStore()}`)));
  const first = await inTime(
    world,
    context.run("first", () => one.acquire("x")),
  );
  const waits = [
    ...[ask("here", one, {}), ask("with a signal", one, { signal: new AbortController().signal })],
    ...[ask("elsewhere", two, {}), ask("at once", two, { ifAvailable: true })],
  ];
  await world.clock.advance(50);
  context.run("the release", () => void first.release());
  await inTime(world, Promise.all(waits));
  assert.equal(seen.sort(), [
    "at once in at once",
    "elsewhere in elsewhere",
    "here in here",
    "with a signal in with a signal",
  ]);
});

eitherWay("without options nothing is read from Object.prototype", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client("one");
  const modeOf = ({ mode }: { readonly mode: string }): string => mode;
  const asked: Promise<string>[] = [];
  Object.defineProperty(Object.prototype, "mode", { value: "shared", configurable: true });
  try {
    asked.push(locks.request("a", modeOf), locks.request("b", {}, modeOf));
    asked.push(locks.request("c", undefined as unknown as { readonly mode?: "shared" }, modeOf));
  } finally {
    Reflect.deleteProperty(Object.prototype, "mode");
  }
  assert.equal(await inTime(world, Promise.all(asked)), ["exclusive", "shared", "exclusive"]);
});

test.run();
