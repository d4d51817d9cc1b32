// What the HTTP API holds for its callers stays within shares of the heap.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { EventMemory } from "../../../src/hosting/http/api/event-memory.ts";
import { httpRoutes } from "../../../src/hosting/setup/http-routes.ts";
import { resolveSetup } from "../../../src/hosting/setup/replica-setup.ts";
import { startDriver } from "../../../src/kernel/replica/start.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";

onPacedClock(test);
test.after.each(cleanUp);

/**
 * A node that believes in a small heap. Without a socket nothing is buffered, so a stream advances only when it is
 * read.
 */
async function nodeWithHeap(mebibytes: number, options = {}): Promise<Api> {
  const setup = resolveSetup({
    id: "a",
    cluster: "a=ws://127.0.0.1:0",
    machine: kv,
    storage: memoryStorage(),
    ...options,
  });
  const limits = { ...setup.limits, heapBytes: mebibytes * 2 ** 20 };
  const replica = await startDriver({ ...setup, limits, http: httpRoutes });
  afterwards(() => replica.stop());
  const api = new Api(replica.url);
  api.fetch = async (url, init) => replica.fetch!(new Request(url, init));
  return api;
}

async function watcher(api: Api, prefix: string) {
  const reader = (await api.open(`GET /v1/watch?prefix=${prefix}`)).body!.getReader();
  const untilPiece = async (pattern: RegExp) => {
    for (;;) {
      const { done, value } = await reader.read();
      assert.not(done, `the stream ended before ${pattern}`);
      if (pattern.test(new TextDecoder().decode(value))) return;
    }
  };
  return { untilPiece, leave: () => reader.cancel() };
}

test("large snapshots wait for memory, and neither a small one nor a watcher that has left waits for them", async () => {
  const api = await nodeWithHeap(16);
  for (let at = 0; at < 10; at++) await api.ok(`PUT /v1/kv/large/${at}`, { body: "x".repeat(60_000) });
  await api.ok("PUT /v1/kv/small/a", { body: "a" });
  const first = await watcher(api, "large/");
  await first.untilPiece(/event: snapshot/);
  const [left, second] = [await watcher(api, "large/"), await watcher(api, "large/")];
  left.untilPiece(/never/).catch(() => {});
  let hasBegun = false;
  const begins = second.untilPiece(/event: snapshot/).then(() => (hasBegun = true));
  for (let round = 0; round < 30; round++) {
    const small = await watcher(api, "small/");
    await small.untilPiece(/small\/a/);
    await small.leave();
  }
  assert.not(hasBegun);
  await first.leave();
  await left.leave();
  await begins;
  await second.untilPiece(/large\/9/);
});

async function transactionReaches(api: Api, streams: Awaited<ReturnType<Api["events"]>>[]) {
  const writes = Array.from({ length: 1000 }, (_, at) => ({ key: `${"k".repeat(30)}${at}`, value: "x".repeat(100) }));
  await api.ok("POST /v1/machines/kv/transact", { body: { writes } });
  const counts = await Promise.all(streams.map(async (stream) => (await stream.next())!.data.changes.length));
  assert.equal(counts, Array(streams.length).fill(1000));
  for (const stream of streams) stream.close();
}

test("streams of different prefixes each get all of a transaction, though the copies do not fit together", async () => {
  const api = await nodeWithHeap(16);
  const streams = await Promise.all(
    Array.from({ length: 30 }, (_, at) => api.events(`/v1/watch?prefix=${"k".repeat(at)}`)),
  );
  for (const stream of streams) await stream.next();
  await transactionReaches(api, streams);
});

test("streams at one position share a subscription, which outlasts the stream that began it", async () => {
  const api = await nodeWithHeap(16, { maxSubscriptions: 4 });
  const { version } = await api.ok("PUT /v1/kv/other");
  const streams = [];
  while (streams.length < 30) streams.push(await api.events(`/v1/watch?prefix=k&after=${version}`));
  const [first, ...others] = streams.map((stream) => {
    const next = stream.next();
    return { ...stream, next: () => next };
  });
  first!.next().catch(() => {});
  await api.ok("GET /v1/kv");
  first!.close();
  await transactionReaches(api, others);
});

test("a stalled reader is evicted only while another stream waits", async () => {
  const memory = new EventMemory(1600);
  const evicted: string[] = [];
  const holderOf = (name: string, sentAt?: number) => {
    const evictIfStalledSince = (time: number) => {
      if (sentAt === undefined || sentAt > time) return;
      evicted.push(name);
      memory.release(holder);
    };
    const holder = { evictIfStalledSince };
    return holder;
  };
  assert.ok(memory.tryReserve(holderOf("reading", 15_000), 1000, false));
  assert.ok(memory.tryReserve(holderOf("stalled", 0), 100, true));
  memory.evictStalled(20_000);
  assert.equal(evicted, []);
  const waiter = holderOf("waiting");
  assert.not(memory.tryReserve(waiter, 10, true));
  const reserved = memory.waitFor(waiter, 10, true);
  memory.evictStalled(20_000);
  await reserved;
  assert.equal(evicted, ["stalled"]);
});

test("past the share for requests a body is refused, an EventSource is told to retry, and the memory comes back", async () => {
  const api = await nodeWithHeap(2);
  const put = () => api.outcome("PUT /v1/kv/k", { body: "x".repeat(40_000) });
  assert.is(await put(), "200");
  const streams = [await watcher(api, "none/")];
  while (streams.length < 10) streams.push(await watcher(api, "none/"));
  assert.is(await put(), "503 Overloaded");
  assert.is(await api.outcome("GET /v1/watch"), "503 Overloaded");
  const headers = { Accept: "text/event-stream" };
  assert.match(await api.ok("GET /v1/watch", { headers }), /^retry: \d+\nevent: error\ndata: \{"code":"Overloaded"/);
  for (const stream of streams) await stream.leave();
  await until("there is capacity", async () => (await put()) === "200");
  assert.is(await api.outcome("GET /v1/watch?after=x", { headers }), "400 InvalidInput");
});

async function filled(api: Api, count: number, value: (at: number) => string): Promise<object[]> {
  const entries = [];
  for (let at = 0; at < count; at++) {
    const key = `r/${`${at}`.padStart(3, "0")}`;
    entries.push({ key, value: value(at), ...(await api.ok(`PUT /v1/kv/${key}`, { body: value(at) })) });
  }
  return entries;
}

test("a listing whose JSON can never fit is refused with the remedy, on both routes, and its pages work", async () => {
  const api = await nodeWithHeap(16);
  await filled(api, 15, () => "\0".repeat(30_000));
  for (const [route, body] of [["GET /v1/kv"], ["POST /v1/machines/kv/list", {}]]) {
    const { status, json } = await api.send(route, { body });
    assert.equal([status, json.code], [400, "InvalidInput"]);
    assert.match(json.message, "in pages with limit and after");
  }
  assert.is((await api.ok("GET /v1/kv?limit=1")).entries.length, 1);
});

test("of concurrent listings that fit only singly, one succeeds", async () => {
  const api = await nodeWithHeap(16);
  await filled(api, 50, () => "x".repeat(30_000));
  const outcomes = await Promise.all(Array.from({ length: 4 }, () => api.outcome("HEAD /v1/kv")));
  assert.ok(outcomes.includes("200"), `${outcomes}`);
  assert.is(await api.outcome("HEAD /v1/kv"), "200");
});

test("a large listing keeps its memory until its caller has read it, cancelled it or left", async () => {
  const api = await nodeWithHeap(16);
  const entries = await filled(api, 50, (at) => `"€${at}`.padEnd(30_000, "x"));
  const left = new AbortController();
  const ends = [(held) => held.arrayBuffer(), (held) => held.body.cancel(), () => left.abort()];
  for (const end of ends) {
    const held = await api.open("GET /v1/kv", { signal: left.signal });
    assert.is(await api.outcome("GET /v1/kv"), "503 Overloaded");
    await end(held);
    assert.is(await api.outcome("HEAD /v1/kv"), "200");
    const { json, bytes, headers } = await api.send("GET /v1/kv");
    assert.is(JSON.stringify(json), JSON.stringify({ entries }));
    assert.is(headers.get("Content-Length"), `${bytes.length}`);
  }
});

test("the calls of a batch count as single requests do, reads give way to commands, and the memory comes back", async () => {
  const api = await nodeWithHeap(8);
  await api.ok("PUT /v1/kv/k", { body: "x".repeat(60_000) });
  const outcomes = async (calls: object[]) => {
    const lines = (await (await api.open("POST /v1/batch", { body: { calls } })).text()).trimEnd().split("\n");
    return lines
      .map((line) => JSON.parse(line))
      .map(({ deferred, body }) => (deferred ? "deferred" : (body.code ?? "ok")));
  };
  const increment = { path: "machines/kv/increment", body: '{"key":"n"}' };
  const get = { path: "machines/kv/get", body: '"k"' };
  const served = async () => (await outcomes(Array(128).fill(increment))).filter((one) => one === "ok").length;
  const before = await served();
  assert.ok(before > 30 && before < 43, `${before} calls of 24 KiB fit into 1 MiB`);
  assert.is(await api.ok("GET /v1/kv/n"), `${before}`);
  assert.equal([...new Set(await outcomes([...Array(20).fill(get), increment]))].sort(), ["deferred", "ok"]);
  await until("the memory is back", async () => (await served()) === before);
});

test.run();
