// Locks over HTTP, on real nodes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../../src/entry/locks.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api, keyed } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const LOCK = "POST /v1/locks/jobs/1";
const patient = (owner: string, more = {}) => ({ owner, ttlMs: 60_000, waitMs: 60_000, ...more });

async function start(ids = ["a"], options = {}) {
  const cluster = await Cluster.ready(ids, options);
  const primary = await cluster.primary();
  const backups = ids.filter((id) => id !== primary);
  const [api, other, atPrimary] = [...backups, primary].map((id) => new Api(cluster.addresses[id]!)) as [Api, Api, Api];
  return { cluster, primary, backups, api, other, atPrimary };
}

test("HTTP and WebSocket clients stand in one queue, and get rising tokens", async () => {
  const { cluster, api, other } = await start(["a", "b", "c"]);
  const locks = await connectLocks({ cluster: cluster.urls, owner: "socket" });
  afterwards(() => locks.close());
  const first = await api.ok(LOCK, { body: patient("first") });
  assert.match(JSON.stringify(first), /^\{"lease":"[\da-f]{32}","token":"\d+"\}$/);
  assert.is(await other.outcome(LOCK), "409 LockUnavailable");
  assert.is(await other.outcome(LOCK, { body: { waitMs: 30 } }), "409 LockUnavailable");
  const second = locks.request("jobs/1", (lock) => lock.token);
  await api.untilOwners("first socket");
  const third = other.ok(LOCK, { body: patient("third") });
  await api.untilOwners("first socket third");
  assert.not.match(
    JSON.stringify(await api.ok("POST /v1/machines/locks/list", { body: { name: "", index: 0 } })),
    first.lease,
  );
  assert.equal(await other.ok(`PUT /v1/leases/${first.lease}`), { token: first.token, ttlMs: 60_000 });
  assert.equal(await other.ok(`DELETE /v1/leases/${first.lease}`), { released: true });
  assert.ok(BigInt(first.token) < (await second) && (await second) < BigInt((await third).token));
  assert.is(await api.outcome(`PUT /v1/leases/${first.lease}`), "404 LockLost");
});

test("a lock that a client has only cached is available, and shared holders coexist", async () => {
  const { cluster, api } = await start();
  const locks = await connectLocks({ cluster: cluster.urls, cache: { minReuses: 0, idleMs: 60_000 } });
  afterwards(() => locks.close());
  const untilCached = () =>
    until("the lock is cached", async () => {
      await locks.request("jobs/1", () => {});
      const { requests } = await api.ok("POST /v1/machines/locks/list", { body: { name: "", index: 0 } });
      return requests[0]?.kept !== undefined;
    });
  await untilCached();
  await locks.request("jobs/1", async () => assert.is(await api.outcome(LOCK), "409 LockUnavailable"));
  await untilCached();
  for (const _ of [1, 2]) await api.ok(LOCK, { body: { mode: "shared" } });
  assert.is(await api.outcome(LOCK), "409 LockUnavailable");
});

test("a lease expires, a wait longer than the TTL does not expire the waiter, and a steal ends a lease", async () => {
  const { cluster, api } = await start();
  const sent = performance.now();
  const first = await api.ok(LOCK, { body: { ttlMs: 1200 } });
  const second = await api.ok(LOCK, { body: patient("second", { ttlMs: 500 }) });
  assert.ok(performance.now() - sent >= 1199);
  assert.ok(BigInt(second.token) > BigInt(first.token));
  assert.is(await api.outcome(`PUT /v1/leases/${first.lease}`), "404 LockLost");
  const third = await api.ok(LOCK, { body: patient("third") });
  const thief = await api.ok(LOCK, { body: { steal: true, ttlMs: 60_000 } });
  assert.is(await api.outcome(`PUT /v1/leases/${third.lease}`), "404 LockLost");
  const locks = await connectLocks({ cluster: cluster.urls });
  afterwards(() => locks.close());
  await locks.request("jobs/1", { steal: true }, () => {});
  assert.is(await api.outcome(`PUT /v1/leases/${thief.lease}`), "404 LockLost");
});

test("a steal by token ends that lease or that use of a cached lock, and no other", async () => {
  const { cluster, api } = await start();
  const steal = (token, init = {}) => api.ok(`DELETE /v1/locks/jobs/1?token=${token}`, init);
  const share = () => api.ok(LOCK, { body: patient("reader", { mode: "shared" }) });
  const [first, second] = [await share(), await share()];
  assert.equal([await steal(first.token), await steal(first.token)], [{ stolen: true }, { stolen: false }]);
  assert.is(await api.outcome(`PUT /v1/leases/${first.lease}`), "404 LockLost");
  await api.ok(`DELETE /v1/leases/${second.lease}`);
  for (const query of ["", "?token=", "?token=-1", "?token=1.5"])
    assert.is(await api.outcome(`DELETE /v1/locks/jobs/1${query}`), "400 InvalidInput");

  const locks = await connectLocks({ cluster: cluster.urls, cache: { minReuses: 0 } });
  afterwards(() => locks.close());
  await locks.request("jobs/1", () => {});
  const { token } = await locks.acquire("jobs/1");
  const init = { headers: { "Idempotency-Key": "steal" } };
  assert.equal([await steal(token, init), await steal(token, init)], [{ stolen: true }, { stolen: true }]);
});

test("a waiter that disconnects leaves the queue, and its key can be used again", async () => {
  const { api } = await start();
  const { lease } = await api.ok(LOCK, { body: patient("holder") });
  for (const init of [{ body: patient("waiter") }, keyed("k", patient("waiter"))]) {
    const leaving = new AbortController();
    const waiting = api.send(LOCK, { ...init, signal: leaving.signal }).catch(() => {});
    await api.untilOwners("holder waiter");
    leaving.abort();
    await waiting;
    await api.untilOwners("holder");
  }
  for (const _ of [1, 2])
    assert.equal(await api.ok(`DELETE /v1/leases/${lease}`, keyed("release")), { released: true });
  await api.ok(LOCK, keyed("k", patient("waiter")));
});

test("a lease and a queue survive the primary, and a retry under the same key keeps its place", async () => {
  const { cluster, primary, api, other, atPrimary } = await start(["a", "b", "c"]);
  const holder = await atPrimary.ok(LOCK, keyed("h", patient("holder")));
  const attempts = [api.ok(LOCK, keyed("w", patient("waiter")))];
  await api.untilOwners("holder waiter");
  const lost = atPrimary.outcome(LOCK, { body: patient("lost") }).catch(() => "broken");
  await api.untilOwners("holder waiter lost");
  attempts.push(other.ok(LOCK, keyed("w", patient("waiter", { waitMs: 50_000 }))));
  await cluster.replicas.get(primary)!.stop();
  assert.match(await lost, /503 Closed|broken/);
  await api.untilOwners("holder waiter");
  assert.equal(await other.ok(LOCK, keyed("h", patient("holder"))), holder);
  await api.ok(`PUT /v1/leases/${holder.lease}`);
  await other.ok(`DELETE /v1/leases/${holder.lease}`);
  const [one, two] = await Promise.all(attempts);
  assert.equal(one, two);
  assert.is(await api.owners(), "waiter");
});

test("leases are bounded, and take no place in the session table", async () => {
  const { cluster, api } = await start(["a"], { maxSessions: 2 });
  for (const name of ["a", "b"]) await api.ok(`POST /v1/locks/${name}`, keyed(name));
  assert.is(await api.outcome("POST /v1/locks/c"), "507 QuotaExceeded");
  const locks = await connectLocks({ cluster: cluster.urls });
  afterwards(() => locks.close());
  assert.is(await locks.request("c", () => "held"), "held");
});

test.run();
