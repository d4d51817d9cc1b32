// The lock service whole, in one process: real client, real replicas, a network of memory.
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runLockTester } from "../../../examples/lock-cluster/lock-tester.ts";
import { connectLocks } from "../../../src/entry/locks.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED } from "../../harness/seeds.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { startLocks } from "./local-cluster.ts";
import { codeOf, eitherWay, gate, watch } from "./support.ts";

eitherWay("the lock tester passes while the primary is killed and comes back", async (cache) => {
  await using cluster = await startLocks(3);
  const stop = new AbortController();
  const random = new SeededRandom(SEED);
  const parts = new Set<number>();
  let grants = 0;
  let bouncing: Promise<void> | undefined;
  let grantsBefore = Number.POSITIVE_INFINITY;
  const bounce = async (): Promise<void> => {
    await cluster.restart(await cluster.killPrimary());
    grantsBefore = grants;
  };
  const report = await runLockTester({
    connect: () => cluster.connect({ cache }),
    holdMs: 5,
    maxWaitMs: HANG_MS,
    time: { now: () => performance.now(), sleep, random: () => random.next() },
    until: stop.signal,
    onProgress: (progress) => {
      if (progress.event === "part") parts.add(progress.part);
      if (progress.event !== "held") return;
      if (++grants === 50) bouncing = bounce();
      if (grants > grantsBefore + 50 && parts.size === 5) stop.abort();
    },
  });
  await bouncing;
  assert.equal(report.failures, [], `seed ${SEED}: ${report.failures}`);
  assert.ok(report.grants >= 100);
});

test("a query counts among a client's calls, and the settlements of its cached locks do not", async () => {
  await using cluster = await startLocks(1);
  const client = await cluster.connect({ maxOutstanding: 1, cache: { minReuses: 0 } });
  const held = [await client.acquire("a"), await client.acquire("b")];
  const cached = async () => (await client.query({ showsKept: true })).held.filter(({ isKept }) => isKept).length;
  assert.is(await cached(), held.length);
  assert.is((await client.query()).held.length, held.length);
  assert.is(await cached(), 0);
});

eitherWay(
  "a lock and a place in the wait queue survive a failover, and a lone surrogate is a valid name",
  async (cache) => {
    await using cluster = await startLocks(3);
    const connect = () => cluster.connect({ cache, owner: "test" });
    const [a, b] = [await connect(), await connect()];
    const held = await a.acquire("\ud800");
    const waiting = watch(b.acquire("\ud800"));
    while ((await a.query()).pending.length === 0);
    await cluster.killPrimary();
    const { held: holders, pending } = await b.query();
    assert.equal(
      holders.map(({ name, owner, token }) => ({ name, owner, token })),
      [{ name: "\ud800", owner: "test", token: held.token }],
    );
    assert.is(pending.length, 1);
    held.assertHeld();
    assert.not(waiting.isSettled);
    await held.release();
    const next = await b.acquire("other");
    while (!waiting.isSettled) await b.query();
    assert.ok((waiting.value?.token ?? 0n) > held.token);
    await next.release();
  },
);

test("a lock's age advances in local reads too, even without writes", async () => {
  await using cluster = await startLocks(3);
  const client = await cluster.connect();
  await client.acquire("x");
  const look = async (): Promise<number> => (await client.query({ consistency: "local" })).held[0]?.ageMs ?? 0;
  await until("the age advances", async () => (await look()) >= 100);
});

test("a query sees the requests that its own client has just made, with and without a session", async () => {
  await using cluster = await startLocks(3);
  for (const cache of [false, { minReuses: 0, idleMs: 10_000 }] as const) {
    const client = await cluster.connect({ cache });
    for (const name of ["first", "second"]) {
      const { opened, open } = gate();
      const results = [client.request(name, () => opened), client.request(name, () => opened)];
      const { held, pending } = await client.query();
      assert.equal(
        [held, pending].map((infos) => infos.map((info) => info.name)),
        [[name], [name]],
      );
      open();
      await Promise.all(results);
    }
    await client.close();
  }
});

eitherWay(
  "an abort in the event-loop iteration in which the lock becomes free wins, on this runtime too",
  async (cache) => {
    await using cluster = await startLocks(1);
    const client = await cluster.connect({ cache });
    for (let round = 0; round < 3; round++) {
      const lock = await client.acquire("x");
      const controllers = [new AbortController(), new AbortController()];
      const [first, second] = controllers.map(({ signal }) => signal);
      const events: string[] = [];
      const granted = client.request("x", { mode: "shared", signal: first! }, () => {
        events.push("called");
        controllers[1]?.abort();
      });
      const aborted = watch(
        client.request("x", { mode: "shared", signal: second! }, () => {
          events.push("called in vain");
        }),
      );
      await client.query();
      void lock.release();
      await granted;
      assert.is(codeOf(aborted.error), "AbortError");
      assert.equal(events, ["called"]);
    }
    await client.close();
  },
);

test("polling for a lock does not starve its release", async () => {
  await using cluster = await startLocks(1);
  for (const cache of [false, { minReuses: 0, idleMs: 10_000 }] as const) {
    const client = await cluster.connect({ cache });
    await client.request("x", () => {});
    const holder = client.request("x", () => sleep(50));
    // If the loops starve the timers, no timer can end them either.
    const hangsAt = performance.now() + HANG_MS;
    let tries = 0;
    for (let isDone = false; !isDone; tries++) {
      assert.ok(performance.now() < hangsAt, "time stands still");
      isDone = await client.request("x", { ifAvailable: true }, (lock) => lock !== null);
    }
    assert.ok(tries > 1);
    await holder;
    let isOver = false;
    const reader = client.request("x", { mode: "shared" }, async () => {
      await sleep(50);
      isOver = true;
    });
    while (!isOver) {
      assert.ok(performance.now() < hangsAt, "time stands still beside a reader");
      await client.request("x", { mode: "shared" }, () => {});
    }
    await reader;
    await client.close();
  }
});

test("connectLocks refuses unknown options", async () => {
  const refused: [string, object][] = [
    ["InvalidOptions", { cluster: ["memory://a"], owners: "typo" }],
    ["InvalidOptions", { cluster: [] }],
    ["InvalidOptions", { cluster: ["memory://a"], owner: 5 }],
    ["InvalidOptions", { cluster: ["memory://a"], sessionTtlMs: -1 }],
  ];
  for (const [code, options] of refused) {
    const error = await connectLocks(options as never).catch((reason: unknown) => reason);
    assert.is(codeOf(error), code, JSON.stringify(options));
  }
});

test.run();
