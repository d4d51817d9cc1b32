// Responses that last, through each kind of server that can carry the HTTP API.
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { Hono } from "hono";
import { mount } from "hono/mount";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { memoryStorage, startReplica } from "../../mod.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { locks } from "../../src/services/locks/machine/machine.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { Api } from "../hosting/http/api.ts";
import { afterwards, cleanUp } from "./recorder.ts";
import { HOUR_MS, holdLongTimers, webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

async function start(transport = webSocket()) {
  const own = { cluster: "a=ws://127.0.0.1:0/vs", machines: [kv, locks], storage: memoryStorage(), transport };
  const replica = await startReplica({ id: "a", allowAnonymous: true, ...own, ...PATIENT_NODE });
  afterwards(() => replica.stop());
  const untilClients = (count: number, meanwhile = () => {}) =>
    until(`the node has ${count} clients`, async () => {
      meanwhile();
      const { gauges } = await replica.status();
      return gauges?.find(({ name }) => name === "clients")?.value === count;
    });
  return { replica, untilClients };
}

async function attached() {
  const server = createServer({ keepAliveTimeout: 0 });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const started = await start(webSocket({ server, idleTimeoutMs: HOUR_MS }));
  afterwards(() => server.close().closeAllConnections?.());
  return started;
}

for (const [where, started] of [
  ["its own port", () => start(webSocket({ idleTimeoutMs: HOUR_MS }))],
  ["the user's server", attached],
] as const) {
  test(`on ${where}, a watcher that stops reading is disconnected instead of buffered for`, async () => {
    const advance = holdLongTimers();
    const { replica, untilClients } = await started();
    const api = new Api(replica.url);
    const socket = connect(Number(new URL(replica.url).port), "127.0.0.1").on("error", () => {});
    afterwards(() => socket.destroy());
    socket.pause().write("GET /vs/v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await untilClients(2);
    // Each character takes six in JSON. Together that is more than the kernel buffers.
    for (let key = 0; key < 60; key++) await api.ok(`PUT /v1/kv/${key}`, { body: "\0".repeat(60_000) });
    await untilClients(1, () => advance(HOUR_MS));
  });
}

test("mounted in hono and the runtime's own server, watches stream and a waiter that leaves is noticed", async () => {
  const { replica, untilClients } = await start();
  const app = new Hono().all("/mounted/*", mount(replica.fetch));
  const { Bun, Deno } = globalThis as Record<string, never> as Record<string, { serve: (...all: unknown[]) => never }>;
  const hostname = "127.0.0.1";
  const server: { port?: number; addr?: { port: number }; stop?(now: boolean): void; shutdown?(): void } | undefined =
    Bun?.serve({ hostname, port: 0, fetch: app.fetch }) ?? Deno?.serve({ hostname, port: 0, onListen() {} }, app.fetch);
  afterwards(() => void (server?.stop?.(true) ?? server?.shutdown?.()));
  const api = new Api(`ws://${hostname}:${server?.port ?? server?.addr?.port ?? 1}/mounted`);
  // Node has no such server, so there hono is called directly.
  if (server === undefined) api.fetch = async (url, init) => app.fetch(new Request(url, init));

  const stream = await api.events("/v1/watch");
  assert.is((await stream.next())?.event, "snapshot");
  await api.ok("PUT /v1/kv/a%2Fb%25", { body: "v" });
  assert.is((await stream.next())?.data.changes[0].key, "a/b%");
  stream.close();
  await api.ok("POST /v1/locks/x", { body: { owner: "holder", ttlMs: 600_000 } });
  const leaving = new AbortController();
  const waiting = api.send("POST /v1/locks/x", { body: { owner: "waiter", waitMs: HOUR_MS }, signal: leaving.signal });
  await api.untilOwners("holder waiter");
  leaving.abort();
  await waiting.catch(() => {});
  await api.untilOwners("holder");
  await untilClients(1);
});

test.run();
