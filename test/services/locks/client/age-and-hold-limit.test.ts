// The age of a lock, maxHoldMs, and holders whose lock is stolen.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { Use } from "../../../../src/services/locks/client/claim.ts";
import type { AcquiredLock, Lock } from "../../../../src/services/locks/client/types.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { codeOf, eitherWay, type Fate, gate, held, inTime, timersLeft, watch } from "../support.ts";

function reasonOf(error: unknown): unknown {
  return (error as ViewstampError).data["reason"];
}

eitherWay("a lock's age counts from the start of the current use", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x"));
  assert.ok(lock.age <= 1);
  await world.clock.advance(250);
  assert.ok(lock.age >= 250 && lock.age < 252, `${lock.age}`);
  await inTime(world, lock.release());
  await world.clock.advance(500);
  const again = await inTime(world, locks.acquire("x"));
  assert.ok(again.age <= 2, `${again.age}`);
});

eitherWay("a promise that overrides `then` releases the lock like any other", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  await inTime(
    world,
    locks.request("x", () => {}),
  );
  const odd = Promise.resolve("done");
  // biome-ignore lint/suspicious/noThenProperty: that it does no harm is the test
  odd.then = () => {
    throw new Error("not this way");
  };
  assert.is(
    await inTime(
      world,
      locks.request("x", () => odd),
    ),
    "done",
  );
  await inTime(world, locks.acquire("x"));
});

eitherWay("a program may replace the global Promise", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const host = globalThis.Promise;
  class Foreign<T> {
    readonly #own: Promise<T>;
    constructor(run: ConstructorParameters<typeof Promise<T>>[0]) {
      this.#own = new host(run);
    }
    // biome-ignore lint/suspicious/noThenProperty: it is a promise, of another library
    then(...told: Parameters<Promise<T>["then"]>): Promise<unknown> {
      return this.#own.then(...told);
    }
    static resolve<T>(value: T): Foreign<T> {
      return new Foreign((resolve) => resolve(value));
    }
  }
  globalThis.Promise = Foreign as unknown as PromiseConstructor;
  try {
    assert.is(
      await inTime(
        world,
        locks.request("x", () => "done"),
      ),
      "done",
    );
  } finally {
    globalThis.Promise = host;
  }
});

eitherWay("a holder past maxHoldMs loses the lock before the next holder gets it", async (cache) => {
  const world = new FakeLockService({ cache });
  const a = world.client();
  const b = world.client();
  const events: string[] = [];
  const lock = await inTime(world, a.locks.acquire("x", { maxHoldMs: 100 }));
  lock.signal.addEventListener("abort", () => events.push("lost"));
  const next = watch(b.locks.acquire("x"));
  await world.clock.advance(90);
  assert.not(next.isSettled);
  lock.assertHeld();
  await world.clock.advance(20);
  assert.equal(events, ["lost"]);
  assert.is(codeOf(lock.signal.reason), "LockLost");
  assert.is(reasonOf(lock.signal.reason), "maxHoldMs");
  assert.throws(() => lock.assertHeld(), /maxHoldMs/);
  assert.ok((next.value as AcquiredLock).token > lock.token);
  await lock.release();
});

eitherWay(
  "a request rejects as soon as its lock is held for too long, and its callback frees nothing",
  async (cache) => {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    let end = (): void => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    const request = watch(locks.request("x", { maxHoldMs: 50 }, () => ended));
    await world.clock.advance(60);
    assert.is(reasonOf(request.error), "maxHoldMs");
    const next = await inTime(world, locks.acquire("x"));
    end();
    await world.clock.advance(20);
    next.assertHeld();
  },
);

eitherWay("a holder that resumes after a pause detects that maxHoldMs has passed", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x", { maxHoldMs: 100 }));
  world.clock.jump(150);
  assert.throws(() => lock.assertHeld(), /maxHoldMs/);
  assert.ok(lock.signal.aborted);
  const maxHoldMs = 100;
  for (const take of [() => locks.acquire("x", { maxHoldMs }), () => locks.acquireAll(["y", "z"], { maxHoldMs })]) {
    const { signal } = await inTime<Pick<Lock, "signal">>(world, take());
    const events: string[] = [];
    signal.addEventListener("abort", () => events.push("told"));
    assert.not(signal.aborted);
    world.clock.jump(150);
    assert.ok(signal.aborted, "a caller that took the signal earlier need not wait for a timer");
    assert.throws(() => signal.throwIfAborted(), /maxHoldMs/);
    assert.equal(events, ["told"]);
  }
});

eitherWay("a callback that finishes after too long a process pause has lost its lock", async (cache) => {
  for (const options of [{}, { maxHoldMs: 100 }]) {
    const world = new FakeLockService({ cache });
    const { locks, core } = world.client();
    const { opened, open } = gate();
    const results = [
      watch(locks.request("x", options, () => opened)),
      watch(locks.requestAll(["y", "z"], options, () => opened)),
    ];
    await world.clock.advance(10);
    if (options.maxHoldMs === undefined) core.trustUntil(world.clock.now() + 100);
    world.clock.jump(150);
    open();
    await world.clock.advance(10);
    for (const { error } of results) assert.is(codeOf(error), "LockLost");
  }
});

/** The machine sleeps whenever a turn of its process ends. */
function sleepy({ clock }: FakeLockService): void {
  const afterIteration = clock.afterIteration.bind(clock);
  clock.afterIteration = (callback) =>
    afterIteration(() => {
      clock.jump(150);
      callback();
    });
}

eitherWay("a lock delivered after a pause past the session's deadline is already marked as lost", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks, core } = world.client();
  await inTime(world, core.openSession());
  core.trustUntil(world.clock.now() + 100);
  sleepy(world);
  const given = watch(locks.acquire("x", { signal: new AbortController().signal }));
  await world.clock.advance(20);
  assert.ok((given.value as Use).isOver);
});

test("no callback runs under a cached lock that was lost during a pause", async () => {
  const world = new FakeLockService({ cache: {} });
  const { locks, core } = world.client();
  await inTime(
    world,
    locks.request("x", () => {}),
  );
  core.checksItself = true;
  core.trustUntil(world.clock.now() + 100);
  sleepy(world);
  const result = watch(locks.request("x", (lock) => (lock as Use).isOver));
  await world.clock.advance(1000);
  assert.is(result.value, false, "he is called under another one");
});

eitherWay("a lock released in time is not lost, and leaves no timer", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x", { maxHoldMs: 100 }));
  await inTime(world, lock.release());
  await world.clock.advance(300);
  assert.not(lock.signal.aborted);
  assert.is(await timersLeft(world), 0);
});

eitherWay("a request whose grant is lost before delivery keeps waiting, and leaves no timer", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks, core } = world.client();
  await inTime(world, core.openSession());
  core.failures.push({ code: "Busy", isExecuted: false });
  const before = watch(locks.acquire("y"));
  const lost = watch(locks.acquire("x", { maxHoldMs: 1e6 }));
  await world.clock.advance(1);
  assert.equal(core.done.slice(-1), ["acquire x"]);
  assert.not(before.isSettled || lost.isSettled);
  core.lose("planted");
  await world.clock.advance(1000);
  lost.value!.assertHeld();
  for (const { value } of [before, lost]) await inTime(world, value!.release());
  assert.is(await timersLeft(world), 0);
});

eitherWay("each shared holder has its own hold limit", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const short = await inTime(world, locks.acquire("x", { mode: "shared", maxHoldMs: 50 }));
  const long = await inTime(world, locks.acquire("x", { mode: "shared", maxHoldMs: 500 }));
  await world.clock.advance(100);
  assert.ok(short.signal.aborted);
  long.assertHeld();
  await world.clock.advance(500);
  assert.ok(long.signal.aborted);
  assert.equal(await held(world), []);
});

eitherWay("a loss listener may request the lock again, behind the waiters", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const order: string[] = [];
  const first: Lock = await inTime(world, locks.acquire("x", { maxHoldMs: 50 }));
  first.signal.addEventListener("abort", () => {
    void locks.acquire("x").then(() => order.push("again"));
  });
  void locks.acquire("x").then((lock) => {
    order.push("second");
    void lock.release();
  });
  await world.clock.advance(100);
  assert.equal(order, ["second", "again"]);
});

eitherWay("a loss listener may release, which resolves once the lock is available to others", async (cache) => {
  const world = new FakeLockService({ cache });
  const a = world.client();
  const b = world.client();
  const lock = await inTime(world, a.locks.acquire("x", { maxHoldMs: 100 }));
  const next = watch(b.locks.acquire("x"));
  let released: Fate<void> | undefined;
  lock.signal.addEventListener("abort", () => {
    world.delays = { ...world.delays, reply: 1000 };
    released = watch(lock.release());
  });
  await world.clock.advance(110);
  assert.is(released?.isSettled, false, "the cluster has not said yet that it is back");
  await world.clock.advance(1000);
  assert.ok(released?.isSettled && next.isSettled);
});

eitherWay("a loss listener may close the client", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  const lock = await inTime(world, locks.acquire("x", { maxHoldMs: 50 }));
  lock.signal.addEventListener("abort", () => void locks.close());
  await world.clock.advance(100);
  assert.is(reasonOf(lock.signal.reason), "maxHoldMs");
  assert.equal(await held(world), []);
});

test("an invalid hold limit is refused", async () => {
  const { locks } = new FakeLockService().client();
  for (const maxHoldMs of [0, -1, Number.NaN, Number.POSITIVE_INFINITY, "1" as unknown as number]) {
    const refused = watch(locks.acquire("x", { maxHoldMs }));
    await Promise.resolve();
    await new Promise((resolve) => setImmediate(resolve));
    assert.instance(refused.error, TypeError);
  }
});

test("acquire, acquireAll and request refuse a misspelt option", async () => {
  const { locks } = new FakeLockService().client();
  const mistyped = { timeout: 5, ifavailable: true } as object;
  const refused = [watch(locks.acquire("x", mistyped)), watch(locks.acquireAll(["x", "y"], mistyped))];
  refused.push(watch(locks.request("x", mistyped, () => "done")));
  await new Promise((resolve) => setImmediate(resolve));
  for (const { error } of refused) assert.match(String(error), 'has no option "timeout"; did you mean "timeoutMs"?');
});

eitherWay("microtasks that a callback has queued still run under the lock", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  for (const end of ["a value", "an error"]) {
    const seen: string[] = [];
    const request = watch(
      locks.request("a", (lock) => {
        Promise.resolve().then(() => seen.push(assertion(lock)));
        if (end === "an error") throw new RangeError("planted");
        return end;
      }),
    );
    await world.clock.advance(20);
    assert.equal(seen, ["held"]);
    assert.is(request.value ?? codeOf(request.error), end === "an error" ? "RangeError" : end);
    assert.equal(await held(world), []);
  }
});

function assertion(lock: Lock): string {
  try {
    lock.assertHeld();
    return "held";
  } catch (error) {
    return codeOf(error);
  }
}

eitherWay("each callback runs in its own task, after the microtasks of the requesting task", async (cache) => {
  const world = new FakeLockService({ cache });
  const { locks } = world.client();
  await inTime(
    world,
    locks.request("a", () => {}),
  );
  await world.clock.advance(1);
  const events: string[] = [];
  const say = async (what: string): Promise<void> => {
    for (let step = 1; step <= 5; step++) {
      await undefined;
      events.push(`${what} ${step}`);
    }
  };
  const requests = ["a", "b"].map((name) => locks.request(name, () => void say(name)));
  await say("turn");
  await inTime(world, Promise.all(requests));
  assert.equal(
    events,
    ["turn", "a", "b"].flatMap((what) => [1, 2, 3, 4, 5].map((step) => `${what} ${step}`)),
  );
});

eitherWay(
  "a preempted holder is granted the lock first, even if the steal's notice precedes the grant",
  async (cache) => {
    for (const isRepeated of [false, true]) {
      const world = new FakeLockService({ cache });
      const [a, b] = [world.client(), world.client()];
      for (const [index, { locks }] of [a, b].entries())
        await inTime(
          world,
          locks.request(`another ${index}`, () => {}),
        );
      world.delays = { request: 0, reply: 100, notice: 0 };
      const called: string[] = [];
      const { opened, open } = gate();
      const call = (who: string) => (): Promise<void> => {
        called.push(who);
        return opened;
      };
      if (isRepeated)
        a.core.failures.push({ code: "Timeout", isExecuted: true }, { code: "Timeout", isExecuted: true });
      const preempted = [watch(a.locks.request("x", call("one"))), watch(a.locks.requestAll(["y", "z"], call("both")))];
      await world.clock.advance(0);
      for (const name of ["x", "y"]) void b.locks.request(name, { steal: true }, () => {});
      await world.clock.advance(2000);
      assert.equal(called, ["one", "both"]);
      for (const { error } of preempted) assert.is(codeOf(error), "AbortError");
      open();
      await world.clock.advance(200);
      assert.equal(await held(world), []);
    }
  },
);

eitherWay(
  "a holder that finishes before it learns of a steal counts as preempted, also of a shared lock",
  async (cache) => {
    for (const mode of ["exclusive", "shared"] as const) {
      const world = new FakeLockService({ cache });
      const { locks } = world.client();
      await inTime(
        world,
        locks.request("another", () => {}),
      );
      world.delays = { request: 0, reply: 0, notice: 50 };
      const preempted = watch(locks.request("x", { mode }, () => {}));
      await inTime(
        world,
        locks.request("x", { steal: true }, () => {}),
      );
      await world.clock.advance(100);
      assert.is(codeOf(preempted.error), "AbortError", mode);
    }
  },
);

eitherWay("a request that is never awaited causes no unhandled rejection on close, expiry or steal", async (cache) => {
  let unheard = 0;
  const count = (): void => void unheard++;
  process.on("unhandledRejection", count);
  for (const how of ["closed", "expired", "stolen"] as const) {
    const world = new FakeLockService({ cache });
    const { locks, core } = world.client();
    const told: AbortSignal[] = [];
    const forEver = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => {
      told.push(signal);
      return new Promise(() => {});
    };
    void locks.request("x", forEver);
    void locks.requestAll(["y", "z"], forEver);
    await world.clock.advance(20);
    void locks.request("x", () => {});
    await world.clock.advance(20);
    if (how === "closed") await inTime(world, locks.close());
    else if (how === "expired") core.lose("silent for too long");
    else for (const name of ["x", "y"]) void world.client().locks.request(name, { steal: true }, () => {});
    await world.clock.advance(20);
    assert.equal(
      told.map(({ aborted }) => aborted),
      [true, true],
      how,
    );
    if (how !== "closed") await inTime(world, locks.close());
  }
  process.off("unhandledRejection", count);
  assert.is(unheard, 0);
});

test("requestAll refuses an unknown option, as acquireAll does", async () => {
  const { locks } = new FakeLockService().client();
  const options = { timeoutMS: 100 } as object;
  assert.is(await locks.requestAll(["x", "y"], options, () => {}).catch(codeOf), "InvalidOptions");
  assert.is(await locks.acquireAll(["x", "y"], options).catch(codeOf), "InvalidOptions");
});

test.run();
