// Each adapter with its real library and a cluster in this process. The published suites are in suites.full.ts.
import { once } from "node:events";
import { E_LOCK_NOT_OWNED, Verrou } from "@verrou/core";
import express from "express";
import { rateLimit } from "express-rate-limit";
import Keyv6 from "keyv";
import Keyv5 from "keyv-5";
import cron from "node-cron";
import { test as testOnRealTime } from "uvu";
import * as assert from "uvu/assert";
import { rateLimitStore } from "../../src/adapters/express-rate-limit.ts";
import { keyvStore } from "../../src/adapters/keyv.ts";
import { cronCoordinator } from "../../src/adapters/node-cron.ts";
import { verrouStore } from "../../src/adapters/verrou.ts";
import { startCluster } from "../../src/entry/cluster.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks, locks, ViewstampError } from "../../src/entry/locks.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { rejection } from "../harness/rejection.ts";
import { test, testWithSockets, until } from "../harness/virtual-time.ts";
import { within } from "../harness/within.ts";

testOnRealTime("node-cron: of three instances one runs a scheduled time and two skip it", async () => {
  await using cluster = await startCluster({ ...PATIENT_NODE, nodes: 1, machine: locks });
  const clients = await Promise.all(
    [1, 2, 3].map(() => connectLocks({ ...PATIENT_CLIENT, cluster: cluster.urls, transport: cluster.transport })),
  );
  const slots = new Map<number, string[]>();
  const tasks = clients.map((client) =>
    cron.createTask("* * * * * *", () => {}, {
      name: "job",
      distributed: true,
      runCoordinator: cronCoordinator(client),
      suppressMissedWarning: true,
    }),
  );
  const outcomes = new Promise<string[]>((resolve) => {
    const note = ({ date, reason = "ran" }) => {
      const seen = [...(slots.get(+date) ?? []), reason];
      slots.set(+date, seen);
      if (seen.length === 3) resolve(seen);
    };
    for (const task of tasks) {
      task.on("execution:finished", note);
      task.on("execution:skipped", note);
      task.start();
    }
  });
  try {
    assert.equal((await within("a scheduled time", outcomes)).sort(), ["not-elected", "not-elected", "ran"]);
  } finally {
    for (const task of tasks) await task.destroy();
    await Promise.all(clients.map((client) => client.close()));
  }
});

test("node-cron: of the runs that come due in an outage, only the last of each task starts", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: locks });
  await using client = await connectLocks({ cluster: cluster.urls, transport: cluster.transport });
  const coordinator = cronCoordinator(client);
  await cluster.kill("a");
  const runs = ["sync", "sync", "backup", "sync"].map((task, second) =>
    coordinator.shouldRun(`${task}:${new Date(second * 1000).toISOString()}`, 1000),
  );
  await cluster.restart("a");
  assert.equal(await Promise.all(runs), [false, false, true, true]);
});

test("express-rate-limit: a decrement that is made or arrives after its window leaves the next window alone", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const nextWindow = async (key) => {
    await until("the window ends", async () => (await client.get(`rate-limit/${key}`)) === undefined);
    await client.increment({ key: `rate-limit/${key}`, by: 2, ttlMs: 600_000 });
  };
  const slowDecrements = async (input) => {
    if (input.by < 0 && input.key.endsWith("arrives")) await nextWindow("arrives");
    return client.increment(input);
  };
  const store = rateLimitStore({ ...client, increment: slowDecrements }, { prefix: "rate-limit/" });
  store.init({ windowMs: 200 });
  for (const key of ["made", "arrives"]) {
    await store.increment(key);
    if (key === "made") await nextWindow(key);
    await store.decrement(key);
    assert.is((await store.get(key))?.totalHits, 2, key);
  }
});

testWithSockets("express-rate-limit: the limiters of two instances share one count", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const stores = [await cluster.connect(), await cluster.connect()].map((one) =>
    rateLimitStore(one, { prefix: "all/" }),
  );
  const app = express();
  for (const [n, store] of stores.entries())
    app.get(`/${n}`, rateLimit({ windowMs: 600_000, limit: 3, store, keyGenerator: () => "user" }), (_, res) =>
      res.end(),
    );
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const hit = async (n) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}/${n % 2}`, {
      headers: { connection: "close" },
    });
    await response.text();
    return response.status;
  };
  try {
    assert.equal((await Promise.all([0, 1, 2, 3, 4].map(hit))).sort(), [200, 200, 200, 429, 429]);
    await stores[0].decrement("user");
    const { totalHits, resetTime } = await stores[1].get("user");
    assert.is(totalHits, 4);
    assert.ok(resetTime > Date.now() + 300_000 && resetTime <= Date.now() + 600_001);
    await stores[0].resetKey("user");
    await stores[0].decrement("user");
    assert.is((await stores[1].increment("user")).totalHits, 1);
    assert.is((await stores[1].increment("user")).totalHits, 2, "a decrement after the window gives no credit");
    await stores[0].resetAll();
    assert.is(await stores[1].get("user"), undefined);
  } finally {
    server.close();
  }
});

test("express-rate-limit: a store without a prefix, or for a second limiter, is refused", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  for (const options of [undefined, {}, { prefix: "" }, { prefix: "a/", windowMs: 1 }])
    assert.throws(() => rateLimitStore(client, options), /prefix|windowMs/);
  const store = rateLimitStore(client, { prefix: "a/" });
  store.init({ windowMs: 1000 });
  assert.throws(() => store.init({ windowMs: 1000 }), /once for each/);
  await rejection(store.increment("ada"), "InvalidOptions");
  assert.is(await store.get("ada"), undefined);
});

test("keyv: long bytes stay bytes, and a long text that UTF-8 cannot hold is refused", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const store = keyvStore(await cluster.connect());
  await store.set("k", new Uint8Array(100_000).fill(120));
  assert.instance(await store.get("k"), Uint8Array);
  assert.is(await store.set("k", `${"x".repeat(70_000)}\ud800`).catch(({ code }) => code), "InvalidInput");
  assert.is(await store.get("k"), undefined);
});

for (const [version, Keyv] of Object.entries({ 5: Keyv5, 6: Keyv6 })) {
  test(`keyv ${version}: namespaces stay apart over several pages, and the cluster gets the TTL`, async () => {
    await using cluster = await startCluster({ nodes: 1, machine: kv });
    const client = await cluster.connect();
    const [one, other] = ["a", "a/b"].map(
      (namespace) => new Keyv({ store: keyvStore(client, { useKeyPrefix: false }), namespace, useKeyPrefix: false }),
    );
    await other.set("k", { n: 1 }, 600_000.5);
    for (const half of [0, 1]) await Promise.all(Array.from({ length: 600 }, (_, n) => one.set(`b/${half}/${n}`, n)));
    const keys = new Set();
    for await (const [key] of one.iterator()) keys.add(key);
    assert.is(keys.size, 1200);
    await one.clear();
    assert.equal(await other.get("k"), { n: 1 });
    assert.equal(
      (await client.list({})).entries.map(({ key }) => key),
      ["keyv/a%2Fb/k"],
    );
    assert.ok((await client.getWithTtl("keyv/a%2Fb/k")).expiresInMs <= 600_001);
  });

  test(`keyv ${version}: a value that is too large fails, and leaves no outdated value`, async () => {
    await using cluster = await startCluster({ nodes: 1, machine: kv });
    const cache = new Keyv({ store: keyvStore(await cluster.connect()) });
    const errors = [];
    cache.on("error", (error) => errors.push(error));
    const tooLarge = "x".repeat(128 * 1024);
    for (const fits of ["€".repeat(65_000), "x".repeat(65_537), `${"x".repeat(131_000)}é😀`]) {
      assert.is(await cache.set("page", fits), true);
      assert.ok((await cache.get("page")) === fits, `${fits.length} characters are read`);
      assert.ok((await Array.fromAsync(cache.iterator()))[0][1] === fits, `${fits.length} characters are listed`);
    }

    assert.is(await cache.set("page", tooLarge), false);
    assert.is(errors[0].code, "InvalidInput");
    assert.match(errors[0].message, "exceeds 128 KiB");
    assert.is(await cache.get("page"), undefined);

    await Promise.all([cache.set("page", "earlier"), cache.set("page", tooLarge)]);
    assert.is(await cache.get("page"), undefined);
    await Promise.all([cache.set("page", tooLarge), cache.set("page", "later")]);
    assert.is(await cache.get("page"), "later");
  });

  testWithSockets(`keyv ${version}: batches and concurrent calls beyond the client's limit lose nothing`, async () => {
    await using cluster = await startCluster({ nodes: 1, machine: kv });
    for (const options of [{}, { maxOutstanding: 100 }]) {
      const cache = new Keyv({ store: keyvStore(await cluster.connect(options)) });
      const keys = Array.from({ length: 1500 }, (_, n) => String(n));
      assert.ok((await cache.setMany(keys.map((key) => ({ key, value: key })))).every(Boolean));
      for (const values of [await cache.getMany(keys), await Promise.all(keys.map((key) => cache.get(key)))])
        assert.ok(keys.every((key, at) => values[at] === key));
      assert.equal(await cache.deleteMany(keys), Keyv === Keyv5 ? true : keys.map(() => true));
    }
  });

  test(`keyv ${version}: in an outage, the first timeout ends the calls that wait`, async () => {
    let sent = 0;
    const get = () => Promise.reject(new ViewstampError("Timeout", `call ${++sent}`));
    const cache = new Keyv({ store: keyvStore({ get }) });
    const codes = [];
    cache.on("error", ({ code }) => codes.push(code));
    await cache.getMany(Array.from({ length: 1000 }, (_, n) => String(n)));
    // Version 6 reports a failed batch once.
    assert.equal([sent, codes.length, [...new Set(codes)]], [256, Keyv === Keyv5 ? 1000 : 1, ["Timeout"]]);
  });
}

test("verrou: a lock has one owner, which can extend and release it from another client", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const open = async () =>
    new Verrou({ default: "main", stores: { main: { driver: verrouStore(await cluster.connect()) } } });
  const [here, there] = [await open(), await open()];
  const [mine, theirs] = [here.createLock("x", "10m"), there.createLock("x", "10m")];
  assert.equal([await mine.acquireImmediately(), await theirs.acquireImmediately()], [true, false]);
  for (const refused of [theirs.release(), theirs.extend()].map((call) => call.catch((error) => error)))
    assert.instance(await refused, E_LOCK_NOT_OWNED);
  const restored = there.restoreLock(mine.serialize());
  await Promise.all([mine.extend(), restored.extend()]);
  await restored.release();
  assert.is(await theirs.acquireImmediately(), true);
});

test("verrou: a lock outlives its client, and ends by its TTL or by force, which only a later call reveals", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [first, second] = [await cluster.connect(), await cluster.connect()];
  const [here, there] = [verrouStore(first).factory(), verrouStore(second).factory()];
  for (const [key, ttl] of [
    ["kept", null],
    ["forced", null],
    ["brief", 50],
  ] as const)
    assert.ok(await here.save(key, "me", ttl));
  await there.forceDelete("forced");
  for (const key of ["forced", "brief"]) {
    await until(`${key} is free`, () => there.save(key, "other", null));
    for (const call of [here.extend(key, "me", 1000), here.delete(key, "me")].map((one) => one.catch((error) => error)))
      assert.instance(await call, E_LOCK_NOT_OWNED);
  }
  await first.close();
  assert.not(await there.save("kept", "other", null));
});

test.run();
