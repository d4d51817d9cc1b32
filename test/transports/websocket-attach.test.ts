// A replica inside the user's own HTTP server.
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { WebSocket, WebSocketServer } from "ws";
import { connect as connectTo, memoryStorage, startReplica } from "../../mod.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { Api } from "../hosting/http/api.ts";
import { afterwards, cleanUp } from "./recorder.ts";
import { HOUR_MS, holdLongTimers, webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

const connect = (cluster: string) => connectTo({ cluster, machine: kv, ...PATIENT_CLIENT });

async function app() {
  const seen: string[] = [];
  const server = createServer({ keepAliveTimeout: 0 }, async (incoming, response) => {
    let body = "";
    for await (const chunk of incoming) body += chunk;
    seen.push(incoming.url!);
    response.end(`app${body}`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  afterwards(() => {
    server.close();
    server.closeAllConnections();
  });
  const start = async (path: string, options = {}) => {
    const own = { cluster: `a=ws://127.0.0.1:0${path}`, transport: webSocket({ server }), storage: memoryStorage() };
    const replica = await startReplica({
      id: "a",
      machine: kv,
      allowAnonymous: true,
      ...PATIENT_NODE,
      ...own,
      ...options,
    });
    afterwards(() => replica.stop());
    return replica;
  };
  return { server, seen, start, api: new Api(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`) };
}

/** The body of the response to a request that offers an upgrade. */
function offer(url: string, protocol: string, body = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const headers = { Connection: "Upgrade", Upgrade: protocol, "Content-Length": body.length };
    const sent = request(url, { method: "PUT", headers, agent: false }, async (response) => {
      let text = "";
      for await (const chunk of response) text += chunk;
      resolve(text);
    });
    sent.on("error", reject).end(body);
  });
}

test("the replica takes what is under its path, and gives it back when it stops", async () => {
  const { server, seen, start, api } = await app();
  const replica = await start("/vs");
  assert.is(replica.url, `${api.url.replace("http", "ws")}/vs`);
  const client = await connect(replica.url);
  await client.put({ key: "k", value: "v" });
  await client.close();
  await (await connect(`${replica.url}/`)).close();
  assert.is(await api.ok("GET /vs/v1/kv/k"), "v");
  const others = ["/", "/status", "/v1/kv/k", "/vsx", "/other/vs"];
  for (const path of others) assert.is(await api.ok(`GET ${path}`), "app");
  assert.equal(seen, others);
  assert.is((await rejection(start("/vs"), ViewstampError)).code, "AddressInUse");
  await replica.stop();
  assert.equal([await api.ok("GET /vs/v1/kv/k"), server.listenerCount("upgrade")], ["app", 0]);
  await start("/vs");
  assert.is(await api.outcome("GET /vs/v1/kv/k"), "404 NotFound");
});

test("without a path, it takes only WebSockets at the root", async () => {
  const { start, api } = await app();
  const client = await connect((await start("")).url);
  afterwards(() => client.close());
  assert.is(await client.get("k"), undefined);
  assert.equal([await api.ok("GET /"), await api.ok("GET /status")], ["app", "app"]);
});

test("without a path, it warns once when it turns away a WebSocket that the app may expect", async () => {
  for (const origin of [undefined, "https://chat.example"]) {
    const { server, start } = await app();
    const warnings: string[] = [];
    const observer = ({ event, text }) => event === "warning" && /at the root/.test(text) && warnings.push(text);
    const { url } = await start("", { observer });
    const chat = (at: string) =>
      new Promise((ended) => {
        const socket = new WebSocket(at, { origin });
        socket
          .on("open", () => socket.send("hello"))
          .on("error", ended)
          .on("close", ended);
      });
    if (origin !== undefined) await chat(url);
    new WebSocketServer({ server }).on("connection", (socket) => socket.close());
    await (await connect(url)).close();
    await chat(`${url}/chat`);
    assert.equal(warnings, []);
    await Promise.all([chat(url), chat(url)]);
    await until("a warning", () => warnings.length > 0);
    assert.equal(
      warnings.map((text) => text.split(" ").at(-1)),
      [`${url}/viewstamp`],
    );
  }
});

test("other upgrades reach the app as they did before, with or without a listener of its own", async () => {
  const { server, start, api } = await app();
  const replica = await start("/vs");
  assert.is(await offer(`${api.url}/page`, "h2c", " body"), "app body");
  const paths: string[] = [];
  server.on("upgrade", ({ url }, socket) => {
    paths.push(url!);
    socket.end("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nchat");
  });
  assert.is(await offer(`${api.url}/chat`, "websocket"), "chat");
  assert.match(await offer(`${api.url}/vs/v1/kv/k`, "h2c", "v"), /^\{"version":\d+\}$/);
  const client = await connect(replica.url);
  afterwards(() => client.close());
  assert.equal([(await client.get("k"))?.value, paths], ["v", ["/chat"]]);
});

test("events stream through the app's server, and a reader that leaves frees its place", async () => {
  const { start, api } = await app();
  await start("/vs", { maxClients: 3 });
  const stream = await api.events("/vs/v1/watch");
  assert.is((await stream.next())?.event, "snapshot");
  await api.ok("PUT /vs/v1/kv/k", { body: "v" });
  assert.is((await stream.next())?.data.changes[0].value, "v");
  const second = await api.events("/vs/v1/watch");
  assert.is(await api.outcome("GET /vs/v1/kv"), "503 Overloaded");
  for (const one of [stream, second]) one.close();
  await until("there is capacity", async () => (await api.outcome("GET /vs/v1/kv")) === "200");
});

test("something that is not a server is refused", () => {
  for (const server of [null, {}, () => {}])
    assert.throws(() => webSocket({ server: server as never }), /server must be a server of node:http/);
});

test("without a path, an abandoned or refused dial of viewstamp draws no warning, but a silent socket does", async () => {
  const { server, start } = await app();
  server.on("upgrade", () => {});
  const warnings: string[] = [];
  const observer = ({ event, text }) => event === "warning" && /at the root/.test(text) && warnings.push(text);
  const advance = holdLongTimers();
  // A handshake may take four times `suspectMs`.
  const { url } = await start("", { observer, secret: "ab".repeat(32), allowAnonymous: false, suspectMs: 600_000 });
  const abandoned = new WebSocket(url);
  await once(abandoned, "open");
  abandoned.close();
  await once(abandoned, "close");
  assert.is((await rejection(connect(url))).code, "Unauthorized");
  const silent = new WebSocket(url);
  await once(silent, "open");
  assert.equal(warnings, []);
  advance(HOUR_MS);
  await once(silent, "close");
  await until("a warning", () => warnings.length > 0);
});

test.run();
