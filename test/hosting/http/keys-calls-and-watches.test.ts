// The HTTP API of real nodes: keys, watches, machine calls, limits and web pages.
import { request } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, MachineError, memoryStorage, query, startReplica } from "../../../mod.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api, keyed } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const three = ["a", "b", "c"];
const BYTES = { "Content-Type": "application/octet-stream" };

async function single(options = {}) {
  const cluster = await Cluster.ready(["a"], options);
  return { cluster, api: new Api(cluster.urls[0]!) };
}

/** `fetch` does not let a caller choose these headers, and normalizes the path. */
function raw(url: string, headers: Record<string, string>, body?: string): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const sent = request(
      url,
      {
        method: body === undefined ? "GET" : "PUT",
        path: url.slice(new URL(url).origin.length),
        headers,
        agent: false,
      },
      async (response) => {
        let text = "";
        for await (const chunk of response) text += chunk;
        resolve({ status: response.statusCode!, text });
      },
    );
    sent.on("error", reject).end(body);
  });
}

test("keys and values arrive unchanged, and are the ones that WebSocket clients see", async () => {
  const cluster = await Cluster.ready(three);
  const [api, other] = [new Api(cluster.addresses["b"]!), new Api(cluster.addresses["c"]!)];
  const client = await connect({ cluster: cluster.urls, machine: kv });
  afterwards(() => client.close());
  for (const key of ["a/b//c/", "100%", "%2F", "ü 😀?#+", "line\nbreak", "__proto__"]) {
    const path = `/v1/kv/${encodeURIComponent(key)}`;
    const value = `\ufeff${key}`;
    const { version } = await api.ok(`PUT ${path}`, { body: value });
    assert.equal(await client.get(key), { value, version });
    const { text, headers } = await other.send(`GET ${path}`);
    assert.equal([text, headers.get("ETag")], [value, `"${version}"`]);
  }
  assert.is(await api.ok("GET /v1/kv/a/b//c/"), "\ufeffa/b//c/");
  await api.ok("PUT /v1/kv/?key=..", { body: "" });
  assert.is((await client.get(".."))?.value, "");

  const bytes = Uint8Array.of(0, 255, 128);
  const { version } = await api.ok("PUT /v1/kv/z/bytes", { body: bytes, headers: BYTES });
  const read = await other.send("GET /v1/kv/z/bytes");
  assert.equal([read.bytes, read.headers.get("Content-Type")], [bytes, BYTES["Content-Type"]]);
  await api.ok("PUT /v1/kv/z/text", { body: "t" });
  const page = await api.ok("GET /v1/kv?prefix=z/&limit=1");
  assert.equal(page, { entries: [{ key: "z/bytes", value: { $bytes: "AP+A" }, version }], next: "z/bytes" });
  assert.is((await api.ok("GET /v1/kv?prefix=z/&after=z/bytes")).entries[0].key, "z/text");
  assert.equal(
    [await api.ok("DELETE /v1/kv/z/text"), await api.ok("DELETE /v1/kv/z/text")],
    [{ deleted: true }, { deleted: false }],
  );
  assert.is(await api.outcome("GET /v1/kv/z/text"), "404 NotFound");
});

test("a path never addresses another key than the one that it spells", async () => {
  const { api } = await single();
  for (const key of ["a/../b", "a/%2E%2e/b", "./b", "b/."])
    assert.is(JSON.parse((await raw(`${api.url}/v1/kv/${key}`, {}, "v")).text).code, "InvalidInput", key);
  for (const key of ["a\\b", "a\\..\\b", "a#b", "a/.../..b", "?key=a/../b"])
    await raw(`${api.url}/v1/kv/${key}`, {}, "v");
  assert.equal(
    (await api.ok("GET /v1/kv")).entries.map(({ key }: { key: string }) => key),
    ["a#b", "a/.../..b", "a/../b", "a\\..\\b", "a\\b"],
  );
});

test("reads open no session, and all requests of a node share one connection", async () => {
  const { cluster, api } = await single();
  await Promise.all(Array.from({ length: 20 }, () => api.send("GET /v1/kv/a")));
  const { sessions, gauges } = await cluster.replicas.get("a")!.status();
  assert.equal([sessions, gauges!.find(({ name }) => name === "clients")!.value], [0, 1]);
});

test("If-Match is compare-and-set, also with a TTL, and a fence refuses an older token", async () => {
  const { api } = await single();
  const create = { body: "1", headers: { "If-None-Match": "*" } };
  const { version } = await api.ok("PUT /v1/kv/k", create);
  assert.is(await api.outcome("PUT /v1/kv/k", create), "412 PreconditionFailed");
  const matching = (its: number) => ({ body: "2", headers: { "If-Match": `"${its}"` } });
  for (const route of ["PUT /v1/kv/k", "PUT /v1/kv/k?ttlMs=60000", "DELETE /v1/kv/k"])
    assert.is(await api.outcome(route, matching(version + 100)), "412 PreconditionFailed", route);
  assert.is(await api.ok("GET /v1/kv/k"), "1");
  const next = await api.ok("PUT /v1/kv/k", matching(version));
  assert.equal(await api.ok("DELETE /v1/kv/k", matching(next.version)), { deleted: true });
  await api.ok("PUT /v1/kv/k?ttlMs=50", matching(0));
  await until("the key expires", async () => (await api.outcome("GET /v1/kv/k")) === "404 NotFound");
  await api.ok("PUT /v1/kv/k?fence=7");
  const { status, json } = await api.send("PUT /v1/kv/k?fence=6");
  assert.equal([status, json.code, json.data], [409, "Fenced", { key: "k", token: "6", greatest: "7" }]);
});

test("a bad request gets its error and writes nothing", async () => {
  const { cluster, api } = await single();
  const position = async () => (await cluster.replicas.get("a")!.status()).viewstamp;
  const before = await position();
  const invalid = "400 InvalidInput";
  const cases: [string, object, string][] = [
    ["PUT /v1/kv/", {}, invalid],
    ["PUT /v1/kv/%ff", {}, invalid],
    [`PUT /v1/kv/${"k".repeat(4097)}`, {}, invalid],
    ["PUT /v1/kv/k?ttl=5", {}, invalid],
    ["PUT /v1/kv/k?ttlMs=", {}, invalid],
    ["PUT /v1/kv/k?ttlMs=1&ttlMs=2", {}, invalid],
    ["PUT /v1/kv/k", { headers: { "If-Match": "*, 1" } }, invalid],
    ["PUT /v1/kv/k", { headers: { "If-Match": "" } }, invalid],
    ["PUT /v1/kv/k", { body: Uint8Array.of(255) }, invalid],
    ["PUT /v1/kv/k", keyed("k".repeat(256)), invalid],
    ["PUT /v1/kv/k", { body: "x".repeat(65_537) }, "413 TooLarge"],
    ["PUT /v1/kv/k", { body: new Uint8Array(600_000), headers: BYTES }, "413 TooLarge"],
    ["POST /v1/machines/kv/put", { body: JSON.stringify("x".repeat(300_000)) }, "413 TooLarge"],
    ["GET /v1/kv?limit=0", {}, invalid],
    ["GET /v1/watch", { headers: { "Last-Event-ID": "x" } }, invalid],
    ["POST /v1/kv/k", {}, "405 MethodNotAllowed"],
    ["GET /v1/nothing", {}, "404 NotFound"],
    ["POST /v1/locks/-x", {}, invalid],
    ...["{", "[]", "null", { ttl: 1 }, { ttlMs: 1 }, { ttlMs: "1000" }, { waitMs: -1 }, { mode: "x" }].map(
      (body): [string, object, string] => ["POST /v1/locks/x", { body }, invalid],
    ),
    ["PUT /v1/leases/x", {}, "404 LockLost"],
    ["PUT /v1/leases/x", { body: {} }, "404 LockLost"],
    [`PUT /v1/leases/${"0".repeat(32)}`, { body: { ttlMs: 60_000 } }, invalid],
    ["POST /v1/machines/locks/acquire", {}, invalid],
    ["POST /v1/machines/kv/put", { body: "[".repeat(50_000) + "]".repeat(50_000) }, invalid],
    ["POST /v1/machines/kv/get", { body: { $bigint: "x" } }, invalid],
    ["POST /v1/machines/kv/get", { body: 1 }, invalid],
    ["POST /v1/machines/kv/get?version=99", { body: '"k"' }, "501 WrongMachine"],
    ["POST /v1/machines/kv/constructor", {}, "404 UnknownCommand"],
    ["POST /v1/machines/~system/gateway", {}, "404 UnknownCommand"],
  ];
  for (const [route, init, expected] of cases) assert.is(await api.outcome(route, init), expected, route.slice(0, 60));
  assert.equal(await position(), before);
  const chunked = await raw(`${api.url}/v1/kv/k`, { "Transfer-Encoding": "chunked" }, "x".repeat(530_000));
  assert.match(chunked.text, "more than 524288 bytes");
});

const own = defineMachine({
  name: "own",
  version: 1,
  init: () => ({ open: new Set<string>(), count: 0 }),
  commands: {
    echo: command(v.unknown(), (_, input) => input),
    enter: command(v.undefined(), (state, _, { session }) => state.open.add(session).size),
    refuse: command(v.undefined(), (state) => {
      throw new MachineError("NO", { count: BigInt(++state.count) });
    }),
    fail: command(v.undefined(), () => {
      throw new Error("broken");
    }),
  },
  queries: { kinds: query(v.array(v.unknown()), (_, list) => list.map((one) => Object.prototype.toString.call(one))) },
  sessionEnded: (state, session) => void state.open.delete(session),
});

test("a cluster with only its own machine serves that, with every kind of value", async () => {
  const { api } = await single({ machines: [own] });
  const values = [
    { $bytes: "AQID" },
    { $bigint: "-12345678901234567890" },
    { $undefined: true },
    { $number: "-0" },
    { $date: "2026-01-31T12:00:00.000Z" },
    { $map: [[1, { $set: [{ $number: "NaN" }] }]] },
    { $object: { $bytes: "text" } },
    JSON.parse('{"__proto__":{"a":1},"$bytes":2}'),
  ];
  assert.is((await api.send("POST /v1/machines/own/echo", { body: values })).text, JSON.stringify(values));
  assert.equal(
    await api.ok("POST /v1/machines/own/kinds", { body: values }),
    "Uint8Array BigInt Undefined Number Date Map Object Object".split(" ").map((kind) => `[object ${kind}]`),
  );
  const nothing = await api.send("POST /v1/machines/own/echo");
  assert.equal([nothing.text, nothing.headers.get("Viewstamp-Result")], ["null", "undefined"]);
  assert.equal([await api.ok("POST /v1/machines/own/enter"), await api.ok("POST /v1/machines/own/enter")], [1, 1]);
  for (const _ of [1, 2]) {
    const { status, json } = await api.send("POST /v1/machines/own/refuse", keyed("once"));
    assert.equal([status, json.code, json.data, json.refused], [409, "NO", { count: { $bigint: "1" } }, true]);
  }
  const failed = await api.send("POST /v1/machines/own/fail");
  assert.equal([failed.status, failed.json.message], [500, "own.fail: the machine threw Error: broken"]);
  for (const route of ["GET /v1/kv/a", "GET /v1/watch", "POST /v1/locks/a", "GET /v1/locks"]) {
    const { status, json } = await api.send(route);
    assert.match(`${status} ${json.message}`, /^404 this node has no machine "(kv|locks)"/);
  }
});

test("a write with a key runs once: concurrently, on any node, and after a failover", async () => {
  const cluster = await Cluster.ready(three);
  const primary = await cluster.primary();
  const route = "POST /v1/machines/kv/increment";
  const once = keyed("order", { key: "n" });
  const [first, ...others] = await Promise.all(cluster.urls.map((url) => new Api(url).ok(route, once)));
  assert.equal([first.value, ...others], [1, first, first]);
  await cluster.replicas.get(primary)!.stop();
  const api = new Api(cluster.addresses[three.find((id) => id !== primary)!]!);
  assert.equal(await api.ok(route, once), first);
  assert.is(await api.outcome(route, keyed("order", { key: "n", by: 2 })), "422 IdempotencyKeyReused");
  assert.is(await api.outcome("POST /v1/locks/x", keyed("order")), "422 IdempotencyKeyReused");
  assert.is(await api.outcome(route, keyed("unused", { by: 1 })), "400 InvalidInput");
  assert.is((await api.ok(route, keyed("unused", { key: "n" }))).value, 2);
  const put = await api.ok("PUT /v1/kv/k", keyed("put", "old"));
  await api.ok("PUT /v1/kv/k", { body: "new" });
  assert.equal([await api.ok("PUT /v1/kv/k", keyed("put", "old")), await api.ok("GET /v1/kv/k")], [put, "new"]);
});

test("a watch goes on across a failover, and resumes on another node without a snapshot", async () => {
  const cluster = await Cluster.ready(three);
  const primary = await cluster.primary();
  const [api, other] = three.filter((id) => id !== primary).map((id) => new Api(cluster.addresses[id]!)) as [Api, Api];
  const large = "x\n\nevent: forged\n".repeat(3000);
  for (const key of ["w/a", "w/b", "w/c"]) await api.ok(`PUT /v1/kv/${key}`, { body: large });
  const stream = await api.events("/v1/watch?prefix=w/");
  const snapshot = (await stream.next())!;
  assert.equal([snapshot.event, snapshot.id], ["snapshot", `${snapshot.data.version}`]);
  assert.equal(
    snapshot.data.entries.map(({ value }: { value: string }) => value === large),
    [true, true, true],
  );
  await cluster.replicas.get(primary)!.stop();
  await api.ok("PUT /v1/kv/elsewhere");
  await api.ok("DELETE /v1/kv/w/a");
  const deleted = (await stream.next())!;
  assert.equal(deleted.data.changes, [{ key: "w/a", version: Number(deleted.id) }]);
  stream.close();
  const { version } = await api.ok("PUT /v1/kv/w/d", { body: "d" });
  const resumed = await other.events("/v1/watch?prefix=w/", { "Last-Event-ID": deleted.id! });
  assert.equal((await resumed.next())!.data, {
    type: "changes",
    version,
    changes: [{ key: "w/d", value: "d", version }],
  });
  resumed.close();
});

test("watches count against maxClients until their client leaves", async () => {
  const { api } = await single({ maxClients: 3 });
  assert.is((await api.send("HEAD /v1/watch")).status, 200);
  const streams = [await api.events("/v1/watch"), await api.events("/v1/watch")];
  assert.is(await api.outcome("GET /v1/kv"), "503 Overloaded");
  streams[0]!.close();
  await until("there is capacity", async () => (await api.outcome("GET /v1/kv")) === "200");
  streams[1]!.close();
});

test("at the quota a write is refused, while a retry gets its answer and locks and deletes go through", async () => {
  const { api } = await single({ maxStateBytes: 200_000 });
  const earlier = () => Promise.all([api.ok("PUT /v1/kv/k", keyed("k", "v")), api.ok("POST /v1/locks/l", keyed("l"))]);
  const answers = await earlier();
  const body = "x".repeat(60_000);
  let count = 0;
  await until("the quota is reached", async () => (await api.outcome(`PUT /v1/kv/${count++}`, { body })) !== "200");
  assert.is(await api.outcome("PUT /v1/kv/more", keyed("put", body)), "507 QuotaExceeded");
  assert.is(await api.outcome("POST /v1/locks/more"), "200");
  assert.equal(await earlier(), answers);
  assert.equal(await api.ok("DELETE /v1/kv/0", keyed("delete")), { deleted: true });
});

test("foreign pages and unknown host names are refused, and admitted pages get CORS headers", async () => {
  const transport = webSocket({ origins: ["https://app.example"] });
  const replica = await startReplica({
    id: "a",
    cluster: "a=ws://127.0.0.1:0",
    machine: kv,
    storage: memoryStorage(),
    transport,
  });
  afterwards(() => replica.stop());
  const api = new Api(replica.url);
  for (const Origin of ["https://evil.example", "null", "http://127.0.0.1:1"]) {
    const { status, headers } = await api.send("PUT /v1/kv/k", { headers: { Origin } });
    assert.equal([status, headers.get("Access-Control-Allow-Origin")], [403, null], Origin);
  }
  for (const Origin of ["https://app.example", api.url]) {
    const { status, headers } = await api.send("GET /v1/kv/k", { headers: { Origin } });
    assert.equal([status, headers.get("Access-Control-Allow-Origin")], [404, Origin]);
    const preflight = await api.send("OPTIONS /v1/kv/k", { headers: { Origin } });
    assert.match(
      `${preflight.status} ${preflight.headers.get("Access-Control-Allow-Headers")}`,
      /^204 .*Idempotency-Key/,
    );
  }
  for (const path of ["/v1/kv", "/ui", "/status"]) {
    for (const Host of ["evil.example", "127.0.0.1.evil.example:80"])
      assert.is((await raw(api.url + path, { Host })).status, 403, `${Host}${path}`);
    for (const Host of ["localhost:1", "[::1]:1", "192.0.2.1", "APP.example"])
      assert.is((await raw(api.url + path, { Host })).status, 200, `${Host}${path}`);
  }
  assert.is((await raw(`${api.url}/livez`, { Host: "evil.example" })).status, 200);
  const upgrade = { Connection: "Upgrade", Upgrade: "websocket" };
  assert.is((await raw(api.url, { ...upgrade, Host: "evil.example", Origin: "http://evil.example" })).status, 403);
  // 400 is the answer to the missing WebSocket key, so the origin has passed.
  assert.is((await raw(api.url, { ...upgrade, Origin: api.url })).status, 400);
});

test("a request that offers an upgrade to HTTP/2 is served as a plain one", async () => {
  const { api } = await single();
  const { status } = await raw(`${api.url}/v1/kv/k`, { Connection: "Upgrade, HTTP2-Settings", Upgrade: "h2c" }, "java");
  assert.equal([status, await api.ok("GET /v1/kv/k")], [200, "java"]);
});

test("replica.fetch answers at the root and under the address's path, and says when the node has stopped", async () => {
  const cluster = await Cluster.ready(["a"], { allowAnonymous: true }, "/inner");
  const { fetch: handle, stop } = cluster.replicas.get("a")!;
  await handle(new Request("http://localhost/inner/v1/kv/k", { method: "PUT", body: "v" }));
  assert.is(await (await handle(new Request("http://localhost/v1/kv/k"))).text(), "v");
  const stream = await handle(new Request("http://localhost/v1/watch"));
  await stop();
  assert.match(await stream.text(), /event: error\ndata: \{"code":"Closed"/);
  assert.is((await handle(new Request("http://localhost/v1/kv/k"))).status, 503);
});

test.run();
