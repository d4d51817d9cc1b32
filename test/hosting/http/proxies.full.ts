// Real nginx and HAProxy, configured as the manual says, serve every kind of client through restarts and an outage.
import { type ChildProcess, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Browser } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { kv } from "../../../src/entry/kv.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { cleanUp, fileWith, folder, start } from "../../cli/support.ts";
import { launchChromium } from "../../harness/chromium.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { root } from "../../runtimes.ts";
import { authority } from "../../transports/certificates.ts";

const OUTAGE_MS = 30_000;
const CALL_MS = 150_000;

const deploying = readFileSync(join(root, "docs/operations/deploying.md"), "utf8");
const recipes = readFileSync(join(root, "docs/recipes/proxies.md"), "utf8");
const block = (language: string) => new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, "ms").exec(recipes)![1]!;
const ca = authority();
const secret = generateSecret();
const credentialFor = (ttlMs?: number) => issueCredential({ secret, subject: "app", rights: ["kv:write:*"], ttlMs });
const credential = await credentialFor();
const ports = await freePorts(3);
const ids = ["a", "b", "c"];
const closers: (() => unknown)[] = [];

function startNode(id: string) {
  const cluster = ids.map((one, at) => `${one}=ws://127.0.0.1:${ports[at]}`).join();
  const files = ["--data", join(folder, id), "--secret-file", fileWith("secret", secret)];
  return start("serve", "--id", id, "--cluster", cluster, "--json", "--with-parent", "--suspect-ms", "2000", ...files);
}

const allReady = () =>
  until("all nodes are ready", async () => {
    const answers = ports.map((port) => fetch(`http://127.0.0.1:${port}/readyz`).then((one) => one.json(), Object));
    return (await Promise.all(answers)).every(({ ready }) => ready);
  });

/** The configuration of "Deploying", changed as docs/recipes/proxies.md says for nodes without TLS and for its page. */
function nginxConfig(port: number, pem: string): string {
  const [, printed] = /^cat > nginx\.conf <<'EOF'\n(.*?)^EOF$/ms.exec(deploying)!;
  const [, cookieHeader] = /`(proxy_set_header Authorization .*?)`/.exec(recipes)!;
  fileWith("servers.conf", ports.map((node) => `server 127.0.0.1:${node} fail_timeout=2s;`).join("\n"));
  const config = printed!
    .replace(/^ *proxy_ssl_.*\n/gm, "")
    .replace("proxy_pass https://viewstamp;", () => `proxy_pass http://viewstamp; ${cookieHeader}`)
    .replace("http {", () => `http { ${block("nginx")}`)
    .replace("8443", `127.0.0.1:${port}`)
    .replace("error_log log", "error_log stderr")
    .replace(/proxy\.(crt|key)/g, pem);
  return `daemon off; master_process off; ${config}`;
}

function haproxyConfig(port: number, pem: string): string {
  return block("haproxy")
    .replace(/10\.0\.0\.(\d):7001/g, (_, node) => `127.0.0.1:${ports[node - 1]}`)
    .replace(":443", `127.0.0.1:${port}`)
    .replace("/etc/ssl/viewstamp.pem", pem);
}

async function startProxy(name: "nginx" | "haproxy"): Promise<number> {
  const [port] = (await freePorts(1)) as [number];
  const { cert, key } = ca.issue();
  const pem = fileWith(`${name}.pem`, cert + key);
  const args =
    name === "nginx"
      ? ["-e", "stderr", "-p", folder, "-c", fileWith("nginx.conf", nginxConfig(port, pem))]
      : ["-db", "-f", fileWith("haproxy.cfg", haproxyConfig(port, pem))];
  const env = { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin` };
  const proxy: ChildProcess = spawn(name, args, { env, stdio: ["ignore", "ignore", "pipe"] });
  closers.push(() => proxy.kill("SIGKILL"));
  await once(proxy, "spawn").catch(() => assert.unreachable(`this test needs ${name} on PATH`));
  let log = "";
  proxy.stderr!.on("data", (data) => (log = (log + data).slice(-2000)));
  await until(`${name} serves`, () => {
    assert.is(proxy.exitCode, null, log);
    return pooledFetch()(`https://127.0.0.1:${port}/readyz`, {}).then(
      ({ ok }) => ok,
      () => false,
    );
  });
  return port;
}

/** A `fetch` with one pool of connections, which trusts the test's authority. */
function pooledFetch() {
  const agent = new Agent({ keepAlive: true, ca: ca.pem });
  closers.push(() => agent.destroy());
  return (url: string, { method, headers, body, signal }: RequestInit) =>
    new Promise<Response>((resolve, reject) => {
      const options = { method, headers, agent, signal } as object;
      const sent = request(url, options, (answer) => {
        const init = { status: answer.statusCode!, headers: answer.headers as Record<string, string> };
        answer.toArray().then((chunks) => resolve(new Response(Buffer.concat(chunks), init)), reject);
      });
      sent.on("error", reject).end(body ?? undefined);
    });
}

/** Each client increments its own counter. Any call that is lost or runs twice shows in the next result. */
async function countersBehind(name: string, port: number) {
  const url = `https://127.0.0.1:${port}`;
  // A client that knows only a wss:// address never leaves the proxy for the nodes' ws:// addresses.
  const transport = webSocket({ tls: { ca: ca.pem } });
  const socket = await connect({
    cluster: url,
    machine: kv,
    transport,
    credential,
    timeoutMs: CALL_MS,
    sessionTtlMs: CALL_MS,
  });
  closers.push(() => socket.close());
  const edge = edgeClient({ cluster: url, credential, fetch: pooledFetch(), timeoutMs: CALL_MS });
  const pooled = pooledFetch();
  const overHttp = async (input: object) => {
    const headers = { Authorization: `Bearer ${credential}`, "Idempotency-Key": randomUUID() };
    const init = { method: "POST", headers, body: JSON.stringify(input) };
    for (; ; await sleep(200)) {
      // HAProxy passes the loss of a node's connection on as the loss of the client's.
      const response = await pooled(`${url}/v1/machines/kv/increment`, init).catch(() => undefined);
      if (response === undefined) continue;
      if (response.ok) return response.json();
      assert.ok([502, 503].includes(response.status), `${response.status} ${await response.text()}`);
    }
  };
  return Object.entries({ socket: socket.increment, edge: edge.kv.increment, pooled: overHttp }).map(
    ([kind, increment]) => {
      const counter = { key: `${name}/${kind}`, count: 0, failure: undefined as unknown };
      let isOver = false;
      closers.push(() => (isOver = true));
      const run = async () => {
        for (; !isOver; await sleep(100)) assert.is((await increment({ key: counter.key })).value, ++counter.count);
      };
      run().catch((error) => (counter.failure = error));
      return counter;
    },
  );
}

async function pageBehind(browser: Browser, port: number) {
  const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
  const seen = { errors: [] as unknown[], resumed: 0 };
  page.on("pageerror", (error) => seen.errors.push(error));
  page.on("response", (response) => (seen.resumed += Number(response.ok() && response.url().includes("after="))));
  await page.route("**/app", (route) => route.fulfill({ contentType: "text/html", body: block("html") }));
  // So short that the credential expires several times during the test.
  await page.route("**/viewstamp-credential", async (route) => route.fulfill({ body: await credentialFor(20_000) }));
  await page.goto(`https://127.0.0.1:${port}/app`);
  return { seen, text: () => page.locator("#config").textContent() };
}

test.after(async () => {
  for (const close of closers.reverse()) await close();
  await cleanUp();
});

test("every client is served through a rolling restart and a 30 s outage", async () => {
  const nodes = ids.map(startNode);
  await allReady();
  const proxies = { nginx: await startProxy("nginx"), haproxy: await startProxy("haproxy") };
  const browser = await launchChromium();
  closers.push(() => browser.close());
  const pages = await Promise.all(Object.values(proxies).map((port) => pageBehind(browser, port)));
  const counters = (
    await Promise.all(Object.entries(proxies).map(([name, port]) => countersBehind(name, port)))
  ).flat();
  const direct = edgeClient({ cluster: ports.map((port) => `127.0.0.1:${port}`), credential });
  const config: Record<string, string> = {};

  async function allAreServed(phase: string): Promise<void> {
    await allReady();
    config[`config/${phase}`] = "done";
    await direct.kv.put({ key: `config/${phase}`, value: "done" });
    const check = counters.map(async (counter) => {
      const before = counter.count;
      await until(`${counter.key} counts after ${phase}`, () => counter.failure ?? counter.count >= before + 3);
      assert.is(counter.failure, undefined, `${counter.key} in ${phase}: ${counter.failure}`);
    });
    await Promise.all(check);
    for (const page of pages)
      await until(`a page shows ${phase}`, async () => (await page.text()) === JSON.stringify(config));
  }

  await allAreServed("0-start");
  const agent = pooledFetch();
  // In a healthy cluster nothing fails, also on connections that have been idle for longer than a handshake may take.
  for (const pauseMs of [0, 9000]) {
    await sleep(pauseMs);
    for (const port of Object.values(proxies)) {
      const init = { method: "PUT", headers: { Authorization: `Bearer ${credential}` }, body: "x".repeat(60_000) };
      const puts = Array.from({ length: 10 }, () => agent(`https://127.0.0.1:${port}/v1/kv/a//b%2Fc`, init));
      for (const { status } of await Promise.all(puts)) assert.is(status, 200);
    }
  }
  assert.is((await direct.kv.get("a//b/c"))?.value.length, 60_000);

  for (const [at, id] of ids.entries()) {
    nodes[at]!.signal("SIGTERM");
    await nodes[at]!.exited;
    nodes[at] = startNode(id);
    await allAreServed(`1-restart-${id}`);
  }

  for (const node of nodes) node.signal("SIGKILL");
  await Promise.all(nodes.map(({ exited }) => exited));
  // First the proxies answer for the nodes. Then one node answers that it has no majority.
  await sleep(OUTAGE_MS / 2);
  startNode("a");
  await sleep(OUTAGE_MS / 2);
  for (const id of ["b", "c"]) startNode(id);
  await allAreServed("2-outage");
  for (const { seen } of pages) assert.equal([seen.errors, seen.resumed > 0], [[], true]);
});

test.run();
