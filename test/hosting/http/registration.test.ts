// Leases without a lock, keys that end with them, and the list of locks.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { issueCredential } from "../../../mod.ts";
import { connectLocks } from "../../../src/entry/locks.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api, keyed } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const secret = "0123456789abcdef0123456789abcdef";

async function login(cluster: Cluster, subject: string, ...rights: string[]): Promise<Api> {
  return new Api(cluster.urls[0]!, await issueCredential({ secret, subject, rights, ttlMs: 600_000 }));
}

test("a key under a lease survives a failover, and a watcher sees it end with the lease", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], { machines: [kv] });
  const primary = await cluster.primary();
  const [api, other] = Object.keys(cluster.addresses).flatMap((id) =>
    id === primary ? [] : new Api(cluster.addresses[id]!),
  );
  const { lease } = await api.ok("POST /v1/leases", keyed("k", { ttlMs: 60_000 }));
  assert.equal(await other.ok("POST /v1/leases", keyed("k", { ttlMs: 60_000 })), { lease });
  const put = `PUT /v1/kv/services/1?lease=${lease}`;
  await api.ok(put, { body: "first", headers: { "If-None-Match": "*" } });
  assert.is(await api.outcome(put, { body: "x", headers: { "If-None-Match": "*" } }), "412 PreconditionFailed");
  await api.ok(put, { body: "up", headers: { "If-Match": "*" } });
  await cluster.replicas.get(primary)!.stop();
  assert.equal(await other.ok(`PUT /v1/leases/${lease}`), { ttlMs: 60_000 });
  const stream = await api.events("/v1/watch?prefix=services/");
  afterwards(stream.close);
  assert.is((await stream.next())!.data.entries[0].value, "up");
  await other.ok(`DELETE /v1/leases/${lease}`);
  assert.equal(Object.keys((await stream.next())!.data.changes[0]), ["key", "version"]);
  assert.is(await api.outcome(put, { body: "late" }), "404 LockLost");
  assert.is(await api.outcome("GET /v1/kv/services/1"), "404 NotFound");
});

test("keys end when their lease expires or their lock is released, unless a plain write has detached them", async () => {
  const api = new Api((await Cluster.ready(["a"])).urls[0]!);
  const held = await api.ok("POST /v1/locks/leader");
  for (const key of ["leader", "detached"]) await api.ok(`PUT /v1/kv/${key}?lease=${held.lease}`, { body: "me" });
  await api.ok("PUT /v1/kv/detached", { body: "stays" });
  await api.ok(`DELETE /v1/leases/${held.lease}`);
  assert.equal(
    [await api.outcome("GET /v1/kv/leader"), await api.ok("GET /v1/kv/detached")],
    ["404 NotFound", "stays"],
  );
  const { lease } = await api.ok("POST /v1/leases", { body: { ttlMs: 1000 } });
  await api.ok(`PUT /v1/kv/expiring?lease=${lease}`, { body: "up" });
  await until("the key has ended", async () => (await api.outcome("GET /v1/kv/expiring")) === "404 NotFound");
});

test("bad requests for leases and listings are refused and write nothing", async () => {
  const cluster = await Cluster.ready(["a"], { secret });
  const [owner, other] = await Promise.all(
    ["owner", "other"].map((subject) => login(cluster, subject, "kv:write:app/*")),
  );
  const reader = await login(cluster, "reader", "kv:read:*", "locks:write:*");
  const { lease } = await owner.ok("POST /v1/leases");
  for (const [api, route, body, expected] of [
    [reader, "POST /v1/leases", {}, "403 Forbidden"],
    [await login(cluster, "admin", "admin"), "POST /v1/leases", {}, "200"],
    [owner, "POST /v1/leases", { ttlMs: 1 }, "400 InvalidInput"],
    [owner, "POST /v1/leases", { waitMs: 1 }, "400 InvalidInput"],
    [owner, "PUT /v1/kv/app/k?lease=", "v", "404 LockLost"],
    [owner, `PUT /v1/kv/app/k?lease=${"0".repeat(32)}`, "v", "404 LockLost"],
    [owner, `PUT /v1/kv/elsewhere?lease=${lease}`, "v", "403 Forbidden"],
    [other, `PUT /v1/kv/app/k?lease=${lease}`, "v", "403 Forbidden"],
    [owner, "GET /v1/locks?after=x", undefined, "400 InvalidInput"],
    [owner, "GET /v1/locks?limit=0", undefined, "400 InvalidInput"],
  ] as const)
    assert.is(await api.outcome(route, { body }), expected, route);
  assert.equal(await owner.ok("GET /v1/kv"), { entries: [] });
});

test("a listing has the holders and waiters under its prefix that the caller may read, page by page", async () => {
  const cluster = await Cluster.ready(["a"], { secret });
  const admin = await login(cluster, "admin", "admin");
  const credential = await issueCredential({ secret, subject: "socket", rights: ["admin"], ttlMs: 600_000 });
  const locks = await connectLocks({ cluster: cluster.urls, credential, owner: "socket" });
  afterwards(() => locks.close());
  const tokens: string[] = [];
  for (const name of ["a", "jobs/1", "jobs/2", "z"])
    tokens.push((await admin.ok(`POST /v1/locks/${name}`, { body: { owner: "http", ttlMs: 60_000 } })).token);
  await locks.semaphore("jobs/pool", 3).acquire();
  locks.acquire("jobs/1").catch(() => {});
  await until("the waiter is queued", async () => (await admin.ok("GET /v1/locks")).pending.length === 1);

  const { held, pending } = await admin.ok("GET /v1/locks?prefix=jobs/1");
  assert.equal(
    { ...held[0], ageMs: 0 },
    { name: "jobs/1", mode: "exclusive", owner: "http", ageMs: 0, token: tokens[1] },
  );
  assert.equal({ ...pending[0], ageMs: 0 }, { name: "jobs/1", mode: "exclusive", owner: "socket", ageMs: 0 });

  const names = async (api: Api, prefix: string) => {
    const found: string[] = [];
    for (let after: string | undefined = ""; after !== undefined;) {
      const page = await api.ok(
        `GET /v1/locks?prefix=${prefix}&limit=2${after && `&after=${encodeURIComponent(after)}`}`,
      );
      found.push(...[...page.held, ...page.pending].map(({ name }) => name));
      after = page.next;
    }
    return found.sort().join(" ");
  };
  assert.is(await names(admin, "jobs/"), "jobs/1 jobs/1 jobs/2 jobs/pool");
  const reader = await login(cluster, "reader", "locks:read:jobs/2", "locks:read:z*");
  assert.equal(
    [await names(reader, ""), await names(reader, "jobs/"), await names(reader, "a")],
    ["jobs/2 z", "jobs/2", ""],
  );
});

test.run();
