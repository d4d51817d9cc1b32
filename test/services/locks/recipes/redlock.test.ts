// The adapter for programs that come from redlock.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CacheOptions } from "../../../../src/services/locks/client/options.ts";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import {
  ExecutionError,
  Redlock,
  type RedlockAbortSignal,
  type RedlockSettings,
  ResourceLockedError,
} from "../../../../src/services/locks/recipes/redlock.ts";
import { rejection } from "../../../harness/rejection.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, eitherWay, gate, held, inTime, timersLeft, watch } from "../support.ts";

function user(
  world: FakeLockService,
  settings: RedlockSettings = {},
): { redlock: Redlock; core: FakeCore; locks: ClusterLocks } {
  const core = new FakeCore(world, "1");
  world.cores.push(core);
  const locks = new ClusterLocks(core, world.cache === undefined ? {} : { cache: world.cache });
  return { core, locks, redlock: new Redlock(locks, settings) };
}

function newService(cache: CacheOptions | false = false): FakeLockService {
  const world = new FakeLockService({ cache });
  world.delays = { request: 2, reply: 2, notice: 2 };
  return world;
}

eitherWay("a failure carries attempts and votes, for programs that inspect them", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world, { retryCount: 0 });
  const lock = await inTime(world, redlock.acquire(["a"], 5000));
  const told: unknown[] = [];
  const listener = (error: Error): void => void told.push(error);
  redlock.on("error", listener).off("error", listener);
  const refusal = await inTime(
    world,
    redlock.acquire(["a"], 5000).catch((error: unknown) => error),
  );
  assert.instance(refusal, ExecutionError);
  const [stats, ...others] = await Promise.all((refusal as ExecutionError).attempts);
  assert.equal([others.length, stats?.membershipSize, stats?.quorumSize, stats?.votesFor.size], [0, 1, 1, 0]);
  const votes = [...(stats?.votesAgainst.values() ?? [])];
  assert.ok(votes.length === 1 && votes[0] instanceof ResourceLockedError);
  await world.clock.advance(5001);
  const over = await lock.extend(1000).catch((error: unknown) => error);
  assert.equal((over as ExecutionError).attempts, [], "no node was asked");
  assert.equal(told, [], "the listener was taken back");
});

test("a lock client of another copy of the package gives an error that names both ways to load it", () => {
  const foreign = Object.create({ acquireAll() {} });
  assert.throws(() => new Redlock(foreign), /two copies of viewstamp; load both with import, or both with require/);
});

test("passing Redis clients gives an error that says what to pass", () => {
  for (const clients of [[{}], undefined, {}]) {
    try {
      new Redlock(clients as unknown as ClusterLocks);
      assert.unreachable();
    } catch (error) {
      assert.is(codeOf(error), "InvalidOptions");
      assert.match((error as Error).message, "a client from connectLocks");
    }
  }
});

async function errorOf(world: FakeLockService, promise: Promise<unknown>): Promise<unknown> {
  return inTime(world, rejection(promise));
}

eitherWay("resources have one holder and a token each, until they are released", async (cache) => {
  const world = newService(cache);
  const [a, b] = [user(world).redlock, user(world).redlock];
  const lock = await inTime(world, a.acquire(["y", "x", "y"], 60_000));
  assert.equal(lock.resources, ["y", "x"]);
  assert.equal([...lock.tokens.keys()], ["y", "x"]);
  const next = watch(b.acquire(["x"], 60_000, { retryCount: -1 }));
  await world.clock.advance(5000);
  assert.not(next.isSettled);
  await inTime(world, lock.release());
  await inTime(world, lock.release());
  await world.clock.advance(100);
  assert.ok(next.value!.tokens.get("x")! > lock.tokens.get("x")!);
  const settings = { retryCount: 0 };
  assert.is(await inTime(world, b.extend(next.value!, 60_000, settings)), next.value);
  await inTime(world, b.release(next.value!, settings));
  assert.equal(await held(world), []);
  assert.is(await timersLeft(world), 0);
});

eitherWay(
  "a resource that others hold is waited for as long as the settings say, and no part is kept",
  async (cache) => {
    const world = newService(cache);
    const holder = await inTime(world, user(world).redlock.acquire(["y"], 60_000));
    const { redlock } = user(world, { retryCount: 3, retryDelay: 100 });
    const began = world.clock.now();
    const error = await errorOf(world, redlock.acquire(["x", "y"], 1000));
    assert.instance(error, ExecutionError);
    assert.instance((error as Error).cause, ResourceLockedError);
    assert.is(codeOf(error), "Timeout");
    assert.ok(world.clock.now() - began >= 250 && world.clock.now() - began <= 400);
    assert.equal((await held(world)).length, 1);
    await inTime(world, holder.release());
  },
);

eitherWay("a request for several resources holds none while it waits, and gets them atomically", async (cache) => {
  const world = newService(cache);
  const [a, b] = [user(world).redlock, user(world)];
  const holder = await inTime(world, a.acquire(["y"], 60_000));
  const waiter = watch(b.redlock.acquire(["x", "y"], 60_000, { retryCount: -1 }));
  await world.clock.advance(1000);
  assert.not(waiter.isSettled);
  assert.equal(await held(world), ["y 1.1"]);
  await inTime(world, holder.release());
  await world.clock.advance(100);
  assert.equal(await held(world), ["x 1.2", "y 1.2"]);
  assert.equal(
    b.core.done.map((one) => one.split(" ")[0]).filter((name) => name === "acquireAll"),
    ["acquireAll"],
  );
  await inTime(world, waiter.value!.release());
  assert.is(await timersLeft(world), 0);
});

eitherWay("with little or no time to wait, a free lock is granted and a held one is refused at once", async (cache) => {
  const world = newService(cache);
  const [a, b] = [user(world).redlock, user(world).redlock];
  for (const settings of [{ retryCount: 0 }, { retryCount: 1, retryDelay: 3 }]) {
    const lock = await inTime(world, a.acquire(["x", "y"], 60_000, settings));
    const began = world.clock.now();
    const error = await errorOf(world, b.acquire(["x", "y"], 60_000, settings));
    assert.instance(error, ExecutionError);
    assert.instance((error as Error).cause, ResourceLockedError);
    assert.ok(world.clock.now() - began < 50);
    await inTime(world, lock.release());
    await inTime(world, (await inTime(world, b.acquire(["y"], 60_000, settings))).release());
  }
  assert.equal(await held(world), []);
  assert.is(await timersLeft(world), 0);
});

eitherWay("programs that request the same resources in different orders do not deadlock", async (cache) => {
  const world = newService(cache);
  const fates = [
    ["x", "y"],
    ["y", "x"],
    ["y", "z", "x"],
  ].map((names) => {
    const { redlock } = user(world, { retryCount: -1 });
    const rounds = async (): Promise<number> => {
      for (let n = 0; n < 5; n++) await redlock.using(names, 1000, () => {});
      return 5;
    };
    return watch(rounds());
  });
  await world.clock.advance(5000);
  assert.equal(
    fates.map(({ value }) => value),
    [5, 5, 5],
  );
});

eitherWay("a lock ends when its duration has passed, unless it is extended", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  const told: string[] = [];
  redlock.on("error", (error) => told.push(codeOf(error)));
  const lock = await inTime(world, redlock.acquire(["x"], 1000));
  assert.ok(Math.abs(lock.expiration - world.clock.wallNow() - 1000) < 10);
  await world.clock.advance(900);
  assert.is(await lock.extend(1000), lock);
  await world.clock.advance(900);
  lock.assertHeld();
  await world.clock.advance(200);
  assert.ok(lock.signal.aborted);
  assert.equal(told, ["LockLost"]);
  assert.equal(await held(world), []);
  for (const end of [() => lock.extend(1000), () => lock.release()]) {
    assert.instance(await errorOf(world, end()), ExecutionError);
  }
  assert.is(await timersLeft(world), 0);
});

eitherWay("the expiration of an ended lock shows no time left", async (cache) => {
  const world = newService(cache);
  const { redlock, core } = user(world);
  const released = await inTime(world, redlock.acquire(["x"], 60_000));
  void released.release();
  assert.is(released.expiration, 0);
  const lost = await inTime(world, redlock.acquire(["x"], 60_000));
  core.lose("planted");
  assert.is(lost.expiration, 0);
  const overdue = await inTime(world, redlock.acquire(["x"], 1000));
  world.clock.jump(2000);
  assert.is(overdue.expiration, 0);
  assert.ok(overdue.signal.aborted);
});

eitherWay("a routine that extends its lock does not make it end while it runs", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  const { opened, open } = gate();
  const result = watch(
    redlock.using(["x"], 1000, async (signal, lock) => {
      await lock.extend(1000);
      await opened;
      lock.assertHeld();
      return signal.aborted ? "lost" : "held";
    }),
  );
  await world.clock.advance(5000);
  open();
  await world.clock.advance(100);
  assert.is(result.value, "held");
  assert.is(await timersLeft(world), 0);
});

test("the routine may precede an undefined argument, as in redlock", async () => {
  const world = newService();
  const { redlock } = user(world);
  const using = redlock.using.bind(redlock) as unknown as (...given: unknown[]) => Promise<unknown>;
  assert.is(
    await inTime(
      world,
      using(["x"], 1000, () => 1, undefined),
    ),
    1,
  );
  assert.is(
    await inTime(
      world,
      using(["x"], 1000, undefined, () => 2),
    ),
    2,
  );
  assert.is(codeOf(await errorOf(world, using(["x"], 1000, {}, undefined))), "TypeError");
});

test("a process that resumes after the duration detects the expiry before any timer fires", async () => {
  const world = newService();
  const { redlock } = user(world);
  const lock = await inTime(world, redlock.acquire(["x"], 1000));
  world.clock.jump(2000);
  assert.throws(() => lock.assertHeld(), /duration has passed/);
  assert.is(codeOf(await lock.extend(1000).catch((error: unknown) => error)), "LockLost");
  const late = await inTime(world, redlock.acquire(["x"], 1000));
  world.clock.jump(2000);
  assert.is(codeOf(await late.release().catch((error: unknown) => error)), "LockLost");
});

test("a lock's signal is correct after a pause past the duration, whenever the signal was obtained", async () => {
  const world = newService();
  const { redlock } = user(world);
  const { signal } = await inTime(world, redlock.acquire(["x"], 1000));
  assert.not(signal.aborted);
  world.clock.jump(2000);
  assert.ok(signal.aborted);
  assert.throws(() => signal.throwIfAborted(), /duration has passed/);
});

eitherWay("a released lock is free even if the process exits right afterwards", async (cache) => {
  const world = newService(cache);
  const [first, second] = [user(world), user(world)];
  await inTime(
    world,
    first.redlock.using(["x", "y"], 1000, () => {}),
  );
  first.core.die();
  assert.ok(await inTime(world, second.redlock.acquire(["y", "x"], 1000, { retryCount: 0 })));
});

test("listeners get each failed acquisition with its reason", async () => {
  const world = newService();
  const { redlock } = user(world, { retryCount: 0 });
  const told: string[] = [];
  redlock.once("error", ({ name }) => told.push(`once ${name}`)).on("error", ({ name }) => told.push(name));
  const unwanted = (): void => void told.push("taken back");
  redlock.once("error", unwanted).on("error", unwanted).off("error", unwanted).off("error", unwanted);
  redlock.on("close" as "error", () => told.push("of something else"));
  await inTime(world, redlock.acquire(["x"], 60_000));
  await errorOf(world, redlock.acquire(["x"], 1000));
  await redlock.quit();
  await errorOf(world, redlock.acquire(["x"], 1000));
  assert.equal(told, ["once ResourceLockedError", "ResourceLockedError", "ExecutionError", "ExecutionError"]);
});

test("an undefined setting falls back to the constructor's, and retryCount: Infinity keeps waiting", async () => {
  const world = newService();
  const lock = await inTime(world, user(world).redlock.acquire(["x"], 60_000));
  const { redlock } = user(world, { retryCount: 0 });
  const began = world.clock.now();
  const undefinedOnes = { retryCount: undefined, retryDelay: undefined } as unknown as RedlockSettings;
  assert.instance(await errorOf(world, redlock.acquire(["x"], 1000, undefinedOnes)), ExecutionError);
  assert.ok(world.clock.now() - began < 100);
  for (const retryDelay of [0, 200]) {
    const patient = watch(redlock.acquire(["x"], 1000, { retryCount: Number.POSITIVE_INFINITY, retryDelay }));
    await world.clock.advance(5000);
    assert.not(patient.isSettled);
  }
  await inTime(world, lock.release());
});

eitherWay("using holds its locks while the routine runs, however long, and gives its result", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  const { opened, open } = gate();
  const result = watch(
    redlock.using(["x"], 100, async (signal, lock) => {
      await opened;
      lock.assertHeld();
      return signal.aborted ? "lost" : "held";
    }),
  );
  await world.clock.advance(5000);
  open();
  await world.clock.advance(100);
  assert.is(result.value, "held");
  const failed = redlock.using(["x"], 100, { retryCount: 1 }, () => Promise.reject(new Error("planted")));
  assert.is(((await errorOf(world, failed)) as Error).message, "planted");
  assert.equal(await held(world), []);
});

eitherWay("using aborts its signal when the session is lost, says why, and rejects in the end", async (cache) => {
  const world = newService(cache);
  const { redlock, core } = user(world);
  let told: unknown;
  const heard = (signal: RedlockAbortSignal): Promise<string> =>
    new Promise((end) => {
      signal.addEventListener("abort", () => {
        told = signal.error;
        end("done all the same");
      });
    });
  const result = watch(redlock.using(["x", "y"], 100, heard));
  await world.clock.advance(500);
  core.lose("planted");
  await world.clock.advance(500);
  assert.instance(told, ExecutionError);
  assert.is(codeOf(told), "LockLost");
  assert.is(result.error, told, "as of redlock, whose release fails then");
});

eitherWay("a routine that fails rejects with its own error, also when its resources were lost", async (cache) => {
  const world = newService(cache);
  const { redlock, core } = user(world);
  const { opened, open } = gate();
  const routine = async (): Promise<void> => {
    await opened;
    throw new Error("planted");
  };
  const result = watch(redlock.using(["x"], 100, routine));
  await world.clock.advance(500);
  core.lose("planted");
  open();
  await world.clock.advance(500);
  assert.is((result.error as Error).message, "planted");
});

eitherWay("if one resource is stolen all are lost, and the others are released", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  const lock = await inTime(world, redlock.acquire(["x", "y"], 60_000));
  const robber = await inTime(world, world.client().locks.acquire("y", { steal: true }));
  await world.clock.advance(100);
  assert.ok(lock.signal.aborted);
  assert.equal((await held(world)).length, 1);
  await inTime(world, robber.release());
});

eitherWay("a lock stolen before its release fails, even if only the release reveals that", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  const { opened, open } = gate();
  const result = watch(redlock.using(["x"], 1000, () => opened));
  await world.clock.advance(10);
  const { deliver } = world;
  world.deliver = (session, notice) => {
    if ((notice as { type: string }).type !== "stolen") deliver.call(world, session, notice);
  };
  await inTime(world, world.client().locks.acquire("x", { steal: true }));
  assert.not(result.isSettled);
  open();
  await world.clock.advance(50);
  assert.instance(result.error, ExecutionError);
  assert.is(codeOf(result.error), "LockLost");
});

test("a lock that is lost while it is handed over leaves no timer", async () => {
  const world = newService({});
  const { redlock, locks } = user(world);
  await inTime(
    world,
    locks.request("x", () => {}),
  );
  const lock = watch(redlock.acquire(["x"], 3_600_000));
  void redlock.quit();
  await world.clock.advance(5000);
  assert.is(codeOf(lock.error), "LockLost");
  assert.is(world.clock.timers, 0);
});

eitherWay("a listener that throws does not prevent a release", async (cache) => {
  const world = newService(cache);
  const { redlock } = user(world);
  redlock.on("error", () => {
    throw new RangeError("in a listener");
  });
  await inTime(world, redlock.acquire(["x"], 100));
  const thrown = await world.clock.advance(200).catch((error: unknown) => error);
  assert.is(codeOf(thrown), "RangeError");
  await world.clock.advance(50);
  assert.equal(await held(world), []);
});

test("quit closes the client", async () => {
  const world = newService();
  const { redlock } = user(world);
  const lock = await inTime(world, redlock.acquire(["x"], 60_000));
  await redlock.quit();
  assert.ok(lock.signal.aborted);
  assert.is(codeOf(await redlock.acquire(["x"], 1000).catch((error: unknown) => error)), "Closed");
});

test("a duration may be longer than a timer can wait", async () => {
  const world = newService();
  const { redlock, core } = user(world);
  const waits: number[] = [];
  const { environment } = core;
  const setTimer = environment.setTimer.bind(environment);
  environment.setTimer = (ms, ...rest) => {
    waits.push(ms);
    return setTimer(ms, ...rest);
  };
  const monthMs = 30 * 24 * 3600_000;
  const lock = await inTime(world, redlock.acquire(["x"], monthMs));
  await lock.extend(2 * monthMs);
  assert.is(Math.round((lock.expiration - environment.wallNow()) / monthMs), 2);
  assert.ok(waits.every((ms) => ms < 2 ** 31));
  await world.clock.advance(1000);
  lock.assertHeld();
  await inTime(world, lock.release());
});

test("invalid resource lists, durations and settings are refused", async () => {
  const world = newService();
  const { redlock, core, locks } = user(world);
  const wrong: [unknown, unknown, unknown?][] = [
    [[], 1000],
    [5, 1000],
    [[5], 1000],
    [["x"], 0],
    [["x"], "1000"],
    [["x"], Number.POSITIVE_INFINITY],
    [["x"], 1000, { retryCount: -2 }],
    [["x"], 1000, { retries: 2 }],
    [Array.from({ length: 65 }, (_, n) => `${n}`), 1000],
  ];
  for (const [names, duration, settings] of wrong) {
    const error = await redlock.acquire(names as string[], duration as number, settings as object).catch((e) => e);
    assert.is(codeOf(error), "InvalidOptions", JSON.stringify([names, duration, settings]));
  }
  assert.equal(core.done, []);
  assert.throws(() => new Redlock(locks, { retryDelay: -1 }), /retryDelay must be a number from 0 to \d+, not -1$/);
});

for (const [retryCount, retryDelay] of [
  [0, 200],
  [1, 3],
  [3, 200],
  [5, 200],
  [10, 200],
]) {
  test(`with ${retryCount} retries of ${retryDelay} ms, contention has redlock 5's message and an outage does not`, async () => {
    const world = newService();
    const { redlock, core } = user(world, { retryCount, retryDelay });
    const clientErrors = [];
    redlock.on("clientError", (error) => clientErrors.push(error));
    await inTime(world, redlock.acquire(["held"], 60_000));
    const other = user(world, { retryCount, retryDelay }).redlock;
    for (const one of [other, redlock]) {
      const contention = await inTime(
        world,
        one.acquire(["held"], 1000).catch((error) => error),
      );
      assert.is(contention.message, "The operation was unable to achieve a quorum during its retry window.");
      assert.instance(contention.cause, ResourceLockedError);
    }
    core.die();
    const outage = await inTime(
      world,
      redlock.acquire(["free"], 1000).catch((error) => error),
    );
    assert.not.instance(outage.cause, ResourceLockedError);
    assert.match(outage.message, "the cluster has not answered");
    assert.equal(clientErrors, [outage]);
  });
}

test("code for redlock 4 runs: lock, unlock, a single name and callbacks", async () => {
  const world = newService();
  const { redlock } = user(world, { retryCount: 0 });
  const called = (start) => inTime(world, new Promise((resolve) => start((...given) => resolve(given))));
  const lock = await inTime(world, redlock.lock("invoice", 5000));
  assert.equal(lock.resource, ["invoice"]);
  assert.instance((await called((done) => redlock.lock("invoice", 5000, done)))[0], Redlock.LockError);
  assert.equal(await called((done) => lock.extend(5000, done)), [null, lock]);
  await inTime(world, lock.unlock());
  const [error, again] = await called((done) => redlock.acquire("invoice", 5000, done));
  assert.is(error, null);
  assert.equal(await called((done) => redlock.unlock(again, done)), [null, undefined]);
  assert.equal(await held(world), []);
});

test("a routine of using gets the context of the sesamecare fork", async () => {
  const world = newService();
  const routine = (_, context) => [context.lock.resources, context.extensions];
  assert.equal(await inTime(world, user(world).redlock.using(["a"], 5000, routine)), [["a"], 0]);
});

test.run();
