// The HTTP routes of real nodes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential, memoryStorage, startReplica } from "../../../mod.ts";
import { connectLocks } from "../../../src/entry/locks.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { mockDns } from "../../transports/mock-dns.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Cluster, seriesOf } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const three = ["a", "b", "c"];
const secret = generateSecret();
const bearer = async (options: object = {}) =>
  `Bearer ${await issueCredential({ secret, subject: "scraper", rights: ["admin"], ...options })}`;
// Issued before the clock is paced, because that clock falls behind the date.
const expired = await bearer({ ttlMs: 1 });

test("with a secret, probes are open, and status and metrics need a valid credential and show no user data", async () => {
  const cluster = await Cluster.ready(["a"], { secret });
  const credential = await issueCredential({ secret, subject: "private-subject", rights: ["admin"] });
  const client = await connect({ cluster: cluster.urls, machine: kv, credential });
  const locks = await connectLocks({ cluster: cluster.urls, credential, owner: "private-owner" });
  await client.put({ key: "private-key", value: "private-value" });

  const unsigned = ['{"alg":"none"}', '{"sub":"x","rights":["admin"]}', ""].map((part) =>
    Buffer.from(part).toString("base64url"),
  );
  const callers = [
    ["no credential", undefined, /requires a credential/],
    ["an expired one", expired, /expired/],
    ["a forged one", await bearer({ secret: generateSecret() }), /not signed with this cluster/],
    ["an unsigned one", `Bearer ${unsigned.join(".")}`, /not a JSON Web Token/],
    ["the secret itself", `Bearer ${secret}`, /not a JSON Web Token/],
    ["another scheme", `Basic ${credential}`, /Authorization: Bearer/],
    ["another prefix", await bearer({ rights: ["kv:read:other/*"] }), undefined],
    ["no rights", await bearer({ rights: [] }), undefined],
  ] as const;
  await locks.request("private-lock", async () => {
    for (const [who, authorization, refusal] of callers) {
      for (const route of ["/livez", "/readyz", "/health", "/status", "/metrics"]) {
        const { status, headers, text } = await cluster.get("a", route, authorization);
        const isRefused = refusal !== undefined && (route === "/status" || route === "/metrics");
        assert.is(status, isRefused ? 401 : 200, `${route} with ${who}`);
        assert.is(headers.get("cache-control"), "no-store");
        assert.not.match(text, "private");
        if (!isRefused) continue;
        assert.match(headers.get("www-authenticate")!, "Bearer");
        const { code, message, ...rest } = JSON.parse(text);
        assert.equal([code, rest], ["Unauthorized", {}]);
        assert.match(message, refusal);
      }
    }
  });
  await Promise.all([client.close(), locks.close()]);
  assert.is((await cluster.get("a", `/status?credential=${credential}`)).status, 401);
  assert.is((await rejection(connect({ cluster: cluster.urls, machine: kv }), ViewstampError)).code, "Unauthorized");
  const series = seriesOf((await cluster.get("a", "/metrics", await bearer())).text);
  assert.is(series['viewstamp_refusals_total{code="UNAUTHORIZED"}'], 6 * 2 + 2);
});

test("a node that allows anonymous callers still refuses a forged credential", async () => {
  const cluster = await Cluster.ready(["a"], { secret, allowAnonymous: true });
  assert.is((await cluster.get("a", "/status")).status, 200);
  assert.is((await cluster.get("a", "/status", await bearer({ secret: generateSecret() }))).status, 401);
});

test("the probes answer every method that a balancer uses", async () => {
  const cluster = await Cluster.ready(["a"], { allowAnonymous: true });
  for (const method of ["GET", "HEAD", "OPTIONS"]) {
    for (const path of ["/livez", "/readyz", "/health"]) {
      const response = await cluster.replicas.get("a")!.fetch(new Request(`http://localhost${path}`, { method }));
      assert.is(response.status, 200, `${method} ${path}`);
    }
  }
});

test("a server that passes dot segments on unresolved gets them refused", async () => {
  const cluster = await Cluster.ready(["a"], { allowAnonymous: true });
  // Deno.serve makes such requests.
  const request = new Request("http://localhost/v1/kv/admin", { method: "PUT" });
  Object.defineProperty(request, "url", { value: "http://localhost/v1/kv/users/42/../../admin" });
  assert.is((await cluster.replicas.get("a")!.fetch(request)).status, 400);
});

test("an open node answers under the path of its address and at the root", async () => {
  const cluster = await Cluster.ready(["a"], {}, "/cluster");
  const { id, role } = JSON.parse((await cluster.get("a", "/status")).text);
  assert.equal([id, role], ["a", "primary"]);
  for (const [path, status] of [
    ["", 426],
    ["/", 426],
    ["/../", 426],
    ["/../livez", 200],
    ["/metrics?x=1", 200],
    ["/nothing", 404],
    ["livez", 404],
    ["/%zz", 404],
  ] as const)
    assert.is((await cluster.get("a", path)).status, status, path);
});

test("a new cluster is live, but not ready until all of its nodes are up", async () => {
  const cluster = await Cluster.plan(three);
  await cluster.start("a");
  await cluster.start("b");
  assert.is((await cluster.get("a", "/livez")).status, 200);
  for (const route of ["/readyz", "/health"]) {
    const { status, text } = await cluster.get("a", route);
    assert.is(status, 503);
    assert.match(text, /"ready":false.*all of its nodes/);
  }
  await cluster.start("c");
  for (const id of three) await cluster.until(id, "/health", /"ready":true/);
});

test("a cut-off primary is not ready while the others are, and is ready again once it has rejoined", async () => {
  const cluster = await Cluster.ready(three);
  const primary = await cluster.primary();
  cluster.isolated.add(primary);
  assert.is((await cluster.until(primary, "/readyz", /cannot reach a majority/)).status, 503);
  for (const id of three.filter((one) => one !== primary)) {
    await cluster.until(
      id,
      "/metrics",
      /^viewstamp_ready 1$.*^viewstamp_members 2$.*^viewstamp_view_changes_total [1-9]/ms,
    );
  }
  assert.is((await cluster.get(primary, "/readyz")).status, 503);
  assert.is((await cluster.get(primary, "/livez")).status, 200);
  cluster.isolated.clear();
  await cluster.until(primary, "/readyz", /"ready":true/);
});

test("a cut-off backup is not ready", async () => {
  const cluster = await Cluster.ready(three);
  const primary = await cluster.primary();
  const backup = three.find((id) => id !== primary)!;
  cluster.isolated.add(backup);
  await cluster.until(backup, "/readyz", /cannot reach the primary/);
});

test("no node is ready when fewer than minCopies are left, even without a request", async () => {
  const cluster = await Cluster.ready(three, { minCopies: 3 });
  const primary = await cluster.primary();
  const [gone, backup] = three.filter((id) => id !== primary);
  await cluster.replicas.get(gone!)!.stop();
  for (const id of [primary, backup!]) await cluster.until(id, "/readyz", /needs 3 replicas/);
});

test("the metrics follow what clients do", async () => {
  const cluster = await Cluster.ready(three, { maxSessions: 4, suspectMs: 5_000 });
  const primary = await cluster.primary();
  const open = () => connectLocks({ cluster: cluster.urls, cache: false });
  const [holder, waiter] = [await open(), await open()];
  afterwards(() => Promise.all([holder.close(), waiter.close()]));
  let waiting: Promise<unknown> | undefined;
  await holder.request("job", async () => {
    waiting = waiter.request("job", () => {});
    const series = seriesOf((await cluster.until(primary, "/metrics", /^viewstamp_lock_waiters 1$/m)).text);
    assert.is(series["viewstamp_locks_held"], 1);
  });
  await waiting;
  const { text, headers } = await cluster.until(primary, "/metrics", /^viewstamp_locks_held 0$/m);
  assert.match(headers.get("content-type")!, "version=0.0.4");
  const series = seriesOf(text);
  const expected = {
    'viewstamp_role{role="primary"}': 1,
    'viewstamp_role{role="backup"}': 0,
    viewstamp_view_changes_total: 0,
    viewstamp_sessions: 2,
    'viewstamp_usage_ratio{resource="sessions"}': 0.5,
    viewstamp_lock_wait_duration_seconds_count: 2,
    viewstamp_lock_hold_duration_seconds_count: 2,
    viewstamp_commit_duration_seconds_count: series["viewstamp_commit_index"],
    ...Object.fromEntries(
      three.filter((id) => id !== primary).map((id) => [`viewstamp_backup_lag_entries{backup="${id}"}`, 0]),
    ),
  };
  assert.equal(Object.fromEntries(Object.keys(expected).map((name) => [name, series[name]])), expected);
  for (const name of [
    "commit_index",
    "fsync_duration_seconds_count",
    "event_loop_delay_seconds_count",
    "state_quota_bytes",
  ])
    assert.ok(series[`viewstamp_${name}`]! > 0, name);
});

test("a node that waits for its own name says so, and its start can be cancelled", async () => {
  mockDns(() => "ENOTFOUND");
  const start = new AbortController();
  const warnings: string[] = [];
  const options = { id: "a", cluster: { a: "ws://a.test:0" }, allowAnonymous: true, machine: kv, signal: start.signal };
  const starting = startReplica({
    ...options,
    storage: memoryStorage(),
    observer: (event) => {
      if (event.event !== "warning") return;
      warnings.push(event.text);
      start.abort();
    },
  });
  assert.is((await rejection(starting, ViewstampError)).code, "Closed");
  assert.match(warnings.join(), /waiting.*DNS/);
  assert.is((await rejection(startReplica({ ...options, storage: memoryStorage() }), ViewstampError)).code, "Closed");
});

test.run();
