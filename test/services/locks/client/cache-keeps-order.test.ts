// Caching changes speed, nothing else: what is asked for in one turn comes to the same with the cache on and off.

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { LockClientOptions } from "../../../../src/services/locks/client/options.ts";
import type { AcquiredLock, LockMode } from "../../../../src/services/locks/client/types.ts";
import { fc, WITH_ERROR } from "../../../harness/properties.ts";
import { sample } from "../../../harness/seeds.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { codeOf, held as holders, inTime, watch } from "../support.ts";

interface Ask {
  readonly client: number;
  readonly names: readonly string[];
  readonly mode: LockMode;
  readonly how: "wait" | "ifAvailable" | "steal";
  /** It has the lock until it is preempted or gives it back; if not, for no time at all. */
  readonly lasts: boolean;
  /**
   * It waits no longer than for so many milliseconds. Before any client can have answered, speed matters: those behind
   * a request that gives up do not wait for its outcome.
   */
  readonly patience: number | undefined;
}

/** A client that has had a lock before, and may have it again now. */
interface Past {
  readonly client: number;
  readonly name: string;
  readonly mode: LockMode;
  readonly now: LockMode | undefined;
}

interface Scene {
  readonly pasts: readonly Past[];
  readonly asks: readonly Ask[];
}

/** This client makes no request; it only has had locks. */
const KEEPER = 2;
const FEW_MS = 10;

/**
 * What each request comes to, and in which order each client is called back: across names as long as no client has
 * given anything back or up, because the order is then a matter of speed.
 */
async function play(cache: LockClientOptions["cache"], { pasts, asks }: Scene): Promise<object> {
  const world = new FakeLockService({ cache });
  const clients = [world.client().locks, world.client().locks, world.client().locks];
  for (const locks of clients)
    await inTime(
      world,
      locks.request("another", () => {}),
    );
  const used: AcquiredLock[] = [];
  for (const { client, name, mode, now } of pasts) {
    await inTime(
      world,
      clients[client]!.request(name, { mode }, () => {}),
    );
    if (now !== undefined) used.push(await inTime(world, clients[client]!.acquire(name, { mode: now })));
  }
  const fates: string[][] = asks.map(() => []);
  const orders: Record<string, number[]> = {};
  const held: (() => void)[] = [];
  const given = asks.map(() => new AbortController());
  let isMoving = asks.some(({ lasts }) => !lasts);
  for (const [index, { client, names, mode, how, lasts, patience }] of asks.entries()) {
    const run = (lock: unknown): Promise<void> | undefined => {
      fates[index]!.push(lock === null ? "not available" : "granted");
      if (!isMoving) (orders[client] ??= []).push(index);
      if (lock === null) return undefined;
      for (const name of names) (orders[`${client} ${name}`] ??= []).push(index);
      return lasts ? new Promise((resolve) => (held[index] = resolve)) : undefined;
    };
    const signal = patience !== undefined && how === "wait" && { signal: given[index]!.signal };
    const options = { mode, ...(how !== "wait" && { [how]: true }), ...signal };
    const locks = clients[client]!;
    const done = names.length > 1 ? locks.requestAll(names, options, run) : locks.request(names[0]!, options, run);
    done.then(
      () => fates[index]!.push("done"),
      (error: unknown) => fates[index]!.push(codeOf(error)),
    );
  }
  for (let ms = 0; ms < FEW_MS; ms++) {
    for (const [index, { patience }] of asks.entries()) {
      if (ms !== patience) continue;
      given[index]!.abort();
      isMoving = true;
    }
    await world.clock.advance(1);
  }
  isMoving = true;
  for (const lock of used) void lock.release();
  await world.clock.advance(FEW_MS);
  for (const _ of asks) {
    const first = held.findIndex((one) => one !== undefined);
    held[first]?.();
    delete held[first];
    await world.clock.advance(FEW_MS);
  }
  return { fates, orders };
}

async function compare(scene: Scene): Promise<void> {
  assert.equal(await play({}, scene), await play(false, scene));
}

const names = ["a", "b"];
const three = [...names, "c"];
const mode = fc.constantFrom<LockMode>("exclusive", "shared");

interface Generators {
  readonly asking: readonly number[];
  readonly having: readonly number[];
  readonly hows: readonly Ask["how"][];
  readonly lasts: readonly boolean[];
}

function scenes({ asking, having, hows, lasts }: Generators): fc.Arbitrary<Scene> {
  const ask = fc
    .record({
      client: fc.constantFrom(...asking),
      names: fc.constantFrom(["a"], ["a"], ["b"], ["b"], names, three, ["b", "a", "c"]),
      mode,
      how: fc.constantFrom(...hows),
      lasts: fc.constantFrom(...lasts),
      // Behind a group, the cache can change which client is next (lock-protocol.md). A second deadline would show
      // that.
      patience: fc.constantFrom(undefined, 1, asking.length > 1 ? 1 : 5),
    })
    // Locks are stolen one by one, and to have them alone.
    .map((one): Ask => (one.how === "steal" ? { ...one, names: one.names.slice(0, 1), mode: "exclusive" } : one));
  const past = fc.record({
    client: fc.constantFrom(...having),
    name: fc.constantFrom(...three),
    mode,
    now: fc.option(mode, { nil: undefined }),
  });
  return fc.record({
    pasts: fc.uniqueArray(past, { selector: ({ name }) => name }),
    asks: fc.array(ask, { minLength: 1, maxLength: 5 }),
  });
}

const runs = Number(process.env["VIEWSTAMP_MODEL_RUNS"] ?? sample(20, 150));
const hows = ["wait", "ifAvailable", "steal"] as const;
const generators: Readonly<Record<string, Generators>> = {
  "one client that may have the locks itself": { asking: [0], having: [0, KEEPER], hows, lasts: [true] },
  "two clients in the same moment": { asking: [0, 1], having: [KEEPER], hows, lasts: [true] },
  "one client that uses them for no time": { asking: [0], having: [0], hows, lasts: [true, false] },
  "the same beside a caching client": { asking: [0], having: [0, KEEPER], hows, lasts: [true, false] },
  "the same without steals": { asking: [0], having: [0, KEEPER], hows: hows.slice(0, 2), lasts: [true, false] },
};
for (const [title, how] of Object.entries(generators))
  test(`requests of one event-loop iteration have the same outcome with the cache on and off: ${title}`, () =>
    fc.assert(fc.property(scenes(how), compare), { numRuns: runs, ...WITH_ERROR }));

test("the scenes of a seed that found a release passing a steal have the same outcome", () => {
  const property = fc.property(scenes(generators["one client that uses them for no time"]!), compare);
  return fc.assert(property, { seed: -1713556764, numRuns: 85, ...WITH_ERROR });
});

const wait = { client: 0, names: ["a"], mode: "exclusive", how: "wait", lasts: true, patience: undefined } as const;
const tryIt = { ...wait, how: "ifAvailable" } as const;
const kept = (name: string): Past => ({ client: KEEPER, name, mode: "exclusive", now: undefined });

test("a steal preempts its own client's earlier group, whichever client caches one of its locks", async () => {
  for (const pasts of [[kept("a")], [kept("b")], [kept("a"), kept("b")]])
    await compare({ pasts, asks: [{ ...wait, names }, { ...wait, how: "steal" }, wait] });
});

const shared = { ...wait, mode: "shared" } as const;
const steal = { ...wait, how: "steal" } as const;

test("a steal that waits for a cached lock preempts its own client's earlier use, however short", async () => {
  const short = { ...shared, lasts: false };
  await compare({
    pasts: [{ ...kept("a"), client: 0 }],
    asks: [short, { ...shared, names }, { ...shared, names: three }, steal],
  });
  await compare({ pasts: [kept("b")], asks: [short, { ...shared, names }, steal] });
});

test("a use that ends while its client's steal waits does not let in a request that the steal would pass", () =>
  compare({
    pasts: [{ ...kept("b"), now: "exclusive" }],
    asks: [{ ...shared, lasts: false }, { ...tryIt, names, mode: "shared" }, wait, steal],
  }));

for (const [how, outcome] of [
  ["is granted", undefined],
  ["times out", "Timeout"],
  ["loses its session", undefined],
  ["is closed", "Closed"],
] as const)
  test(`a release that waits for its client's steal is confirmed when the steal ${how}`, async () => {
    const world = new FakeLockService({ cache: {} });
    const [keeper, { locks, core }] = [world.client(), world.client()];
    await inTime(
      world,
      keeper.locks.request("b", () => {}),
    );
    const lock = await inTime(world, locks.acquire("a", { mode: "shared" }));
    keeper.core.isCutOff = true;
    watch(locks.requestAll(names, { mode: "shared" }, () => {}));
    const stolen = watch(locks.request("a", { steal: true, timeoutMs: how === "times out" ? 100 : 9000 }, () => {}));
    const released = watch(lock.release());
    await world.clock.advance(50);
    assert.not(released.isSettled);
    if (how === "loses its session") core.lose("silent for too long");
    if (how === "is closed") void locks.close();
    await world.clock.advance(how === "is granted" ? 1000 : 100);
    assert.equal(released, { value: undefined, isSettled: true });
    keeper.core.isCutOff = false;
    keeper.core.tellAgain();
    await world.clock.advance(100);
    assert.equal([stolen.isSettled, stolen.error && codeOf(stolen.error)], [true, outcome]);
    assert.equal(await holders(world), []);
  });

test("a use that ends behind two steals of its client is preempted by the second if the first times out", async () => {
  const world = new FakeLockService({ cache: {} });
  const [keeper, { locks }] = [world.client(), world.client()];
  await inTime(
    world,
    keeper.locks.request("b", () => {}),
  );
  const work = Promise.withResolvers<void>();
  const use = watch(locks.request("a", { mode: "shared" }, () => work.promise));
  await world.clock.advance(50);
  keeper.core.isCutOff = true;
  watch(locks.requestAll(names, { mode: "shared" }, () => {}));
  const steals = [100, 9000].map((timeoutMs) => watch(locks.request("a", { steal: true, timeoutMs }, () => {})));
  work.resolve();
  await world.clock.advance(3000);
  const outcomes = [use, ...steals].map(({ isSettled, error }) => isSettled && (error ? codeOf(error) : "done"));
  assert.equal(outcomes, ["AbortError", "Timeout", "done"]);
});

test("a preempted request that has ended rejects after the steal's callback, and before the steal resolves", async () => {
  for (const cache of [false, {}] as const) {
    const world = new FakeLockService({ cache });
    const { locks } = world.client();
    const events: string[] = [];
    let stealing: Promise<unknown> | undefined;
    const preempted = locks.request("a", { mode: "shared" }, () => {
      world.delays = { request: 20, reply: 0, notice: 0 };
      stealing = locks.request("a", { steal: true }, () => events.push("called")).then(() => events.push("resolved"));
    });
    await inTime(
      world,
      preempted.catch((error) => events.push(codeOf(error))),
    );
    await inTime(world, stealing!);
    assert.equal(events, ["called", "AbortError", "resolved"]);
  }
});

test("a steal does not preempt a request that waits behind its own client's use, however short", () =>
  compare({ pasts: [], asks: [{ ...wait, lasts: false }, wait, { ...wait, how: "steal" }] }));

test("a steal preempts all shared holders, even with an exclusive ifAvailable request between them", () =>
  compare({
    pasts: [],
    asks: [
      { ...wait, client: 1, mode: "shared" },
      tryIt,
      { ...wait, mode: "shared" },
      { ...wait, client: 1, how: "steal" },
    ],
  }));

test("ifAvailable succeeds behind compatible requests that wait only for the caching client's answer", async () => {
  const pasts = [kept("a")];
  await compare({ pasts, asks: [shared, { ...tryIt, mode: "shared" }] });
  await compare({ pasts, asks: [{ ...tryIt, names, mode: "shared" }, tryIt, shared, { ...tryIt, mode: "shared" }] });
  await compare({ pasts, asks: [tryIt, { ...tryIt, names }, { ...tryIt, names: ["b"] }] });
});

test("an ifAvailable group gets its cached locks, even if a later steal makes the client release one", () =>
  compare({
    pasts: [kept("x"), ...names.map((name) => ({ ...kept(name), client: 0 }))],
    asks: [
      { ...wait, names: ["x"] },
      { ...tryIt, names },
      { ...wait, how: "steal" },
    ],
  }));

test("an ifAvailable request does not cost its client's round-robin place, with or without a cached lock", () =>
  compare({
    pasts: [kept("b")],
    asks: [
      { ...tryIt, client: 1, names: ["b"], mode: "shared" },
      { ...wait, names: three, mode: "shared" },
      { ...wait, client: 1, names: ["b"] },
      { ...wait, names: ["b"], mode: "shared" },
    ],
  }));

test("a lock is unavailable to a client's second request of one event-loop iteration, however short the first use", () =>
  compare({ pasts: [], asks: [{ ...tryIt, lasts: false }, tryIt] }));

test("shared uses of an exclusively cached lock do not block other shared requests", () =>
  compare({
    pasts: [{ client: 0, name: "a", mode: "exclusive", now: "shared" }],
    asks: [{ ...tryIt, names, mode: "shared" }],
  }));

test.run();
