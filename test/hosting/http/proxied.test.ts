// A node without a secret serves only its own machine: it refuses whatever shows that a request came from elsewhere.
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { issueCredential } from "../../../mod.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const secret = "0123456789abcdef0123456789abcdef";
const UPGRADE = {
  Connection: "Upgrade",
  Upgrade: "websocket",
  "Sec-WebSocket-Version": "13",
  "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
};
const MARKS = [
  { Forwarded: "for=203.0.113.7" },
  { "X-Forwarded-For": "203.0.113.7" },
  { "x-forwarded-proto": "https" },
  { "X-Forwarded-Anything": "" },
  { "X-Real-IP": "203.0.113.7" },
];
const ROUTES = ["/v1/kv", "/status", "/metrics", "/ui"];

async function statusOf(url: string, path: string, headers: Record<string, string>): Promise<number> {
  const { host, hostname, port } = new URL(url);
  const lines = Object.entries({ Host: host, ...headers }).map(([name, value]) => `${name}: ${value}\r\n`);
  const socket = connectTcp(Number(port), hostname).on("error", () => {});
  socket.write(`GET ${path} HTTP/1.1\r\n${lines.join("")}\r\n`);
  const [answer] = await once(socket, "data");
  socket.destroy();
  return Number(`${answer}`.split(" ")[1]);
}

test("without a secret, a proxy's header or a foreign Host closes every route and the WebSocket, but no probe", async () => {
  const [url] = (await Cluster.ready(["a"])).urls;
  for (const headers of [...MARKS, { Host: "state.example" }]) {
    const what = JSON.stringify(headers);
    for (const path of ROUTES) assert.is(await statusOf(url, path, headers), 403, `${path} with ${what}`);
    assert.is(await statusOf(url, "/", { ...UPGRADE, ...headers }), 403, `an upgrade with ${what}`);
    for (const path of ["/livez", "/readyz", "/health"]) assert.is(await statusOf(url, path, headers), 200);
  }
});

test("without a secret, the names of the node's own machine are admitted", async () => {
  const [url] = (await Cluster.ready(["a"])).urls;
  for (const Host of ["127.0.0.1:1", "localhost", "app.localhost:80", "[::1]:7", "host.docker.internal:7001"]) {
    for (const path of ["/v1/kv", "/status", "/metrics"]) assert.is(await statusOf(url, path, { Host }), 200, Host);
    assert.is(await statusOf(url, "/", { ...UPGRADE, Host }), 101, Host);
  }
});

test("with a secret or allowAnonymous, a proxy's requests and upgrades pass", async () => {
  const Authorization = `Bearer ${await issueCredential({ secret, subject: "s", rights: ["admin"] })}`;
  for (const options of [{ secret }, { allowAnonymous: true }]) {
    const [url] = (await Cluster.ready(["a"], options)).urls;
    for (const mark of MARKS) {
      assert.is(await statusOf(url, "/v1/kv", { ...mark, Authorization }), 200);
      assert.is(await statusOf(url, "/", { ...UPGRADE, ...mark, Host: "state.example" }), 101);
    }
  }
});

test.run();
