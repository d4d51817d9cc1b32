/**
 * Runs server.ts on three nodes. One tenant's receiver is down, and a node is killed in the middle of a delivery.
 * @module
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const TENANTS = ["acme", "globex", "initech"];
const EVENTS = Array.from({ length: 40 }, (_, event) => event);
/** The receiver takes this event, but gives no answer the first time. */
const UNANSWERED = "globex/shop/10";

const folder = mkdtempSync(join(tmpdir(), "webhooks-"));
const copies = new Set<{ readonly child: ChildProcess; readonly port: number; readonly ended: Promise<unknown> }>();
const received: string[] = [];
const down = new Set(["acme"]);

const receiver = createServer(async (request, response) => {
  const { "webhook-id": id, "webhook-timestamp": time, "webhook-signature": signature } = request.headers;
  const tenant = request.url?.slice(1) ?? "";
  const body = await text(request).catch(() => "");
  const expected = createHmac("sha256", `secret-of-${tenant}`).update(`${id}.${time}.${body}`).digest("base64");
  if (signature !== `v1,${expected}`) return void response.writeHead(401).end();
  if (down.has(tenant)) return void response.writeHead(503).end();
  if (id !== UNANSWERED || received.includes(id)) response.end();
  received.push(`${id}`);
});

function eventsOf(tenant: string): number[] {
  return received.filter((id) => id.startsWith(tenant)).map((id) => Number(id.split("/")[2]));
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

async function freePort(): Promise<number> {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), "close");
  return port;
}

async function start(id: string, cluster: string): Promise<void> {
  const port = await freePort();
  const own = { PORT: `${port}`, VIEWSTAMP_DATA: join(folder, id), VIEWSTAMP_ID: id, VIEWSTAMP_CLUSTER: cluster };
  const child = spawn(process.execPath, [...process.execArgv, fileURLToPath(new URL("server.ts", import.meta.url))], {
    env: { ...process.env, ...own },
    stdio: ["ignore", "pipe", "inherit"],
  });
  copies.add({ child, port, ended: once(child, "exit") });
  const lines = createInterface(child.stdout).on("line", (line) => console.log(`  ${id}: ${line}`));
  await once(lines, "line", { signal: AbortSignal.timeout(60_000) });
}

/** Asks a copy that is alive. A request with a body is a PUT. */
async function ask(path: string, body?: string): Promise<{ readonly host?: string }> {
  const { port } = [...copies].find(({ child }) => !child.killed) ?? {};
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, body === undefined ? {} : { method: "PUT", body });
  if (!response.ok) throw new Error(`FAIL: ${path}: ${await response.text()}`);
  return (await response.json()) as object;
}

async function publish(events: readonly number[]): Promise<void> {
  for (const event of events)
    await Promise.all(TENANTS.map((tenant) => ask(`${tenant}/shop/${event}`, `{"n":${event}}`)));
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = Date.now() + 60_000; !(await holds()); await sleep(100)) {
    if (Date.now() > end) throw new Error(`FAIL: waited a minute for ${what}`);
  }
}

try {
  const nodes = await Promise.all(["a", "b", "c"].map(async (id) => ({ id, host: `127.0.0.1:${await freePort()}` })));
  const cluster = nodes.map(({ id, host }) => `${id}=ws://${host}`).join();
  await Promise.all(nodes.map(({ id }) => start(id, cluster)));
  for (const { id, host } of nodes) await until(`${id} to join`, async () => (await fetch(`http://${host}/readyz`)).ok);
  const url = `http://127.0.0.1:${await listen(receiver)}`;
  const register = (tenant: string) => ask(`${tenant}/shop`, `url=${url}/${tenant}&secret=secret-of-${tenant}`);
  await Promise.all(TENANTS.map(register));

  console.log("Three tenants get events, but the receiver of acme is down.");
  await publish(EVENTS.slice(0, 11));
  await until(UNANSWERED, () => received.includes(UNANSWERED));
  const { host } = await ask(UNANSWERED);
  console.log(`The node in process "${host}" is delivering ${UNANSWERED}, and is killed.`);
  assert.ok([...copies].find(({ child }) => host?.endsWith(` ${child.pid}`))?.child.kill("SIGKILL"));
  await publish(EVENTS.slice(11));
  const hasAll = (tenant: string): boolean => new Set(eventsOf(tenant)).size === EVENTS.length;
  await until("the events of globex and initech", () => hasAll("globex") && hasAll("initech"));

  console.log(`The others have all their events. The last of acme is ${JSON.stringify(await ask("acme/shop/39"))}.`);
  down.clear();
  await register("acme");
  await until("the events of acme", () => hasAll("acme"));
  for (const tenant of TENANTS) {
    // An event may be repeated, but only before the next one.
    const events = eventsOf(tenant).filter((event, at, all) => event !== all[at - 1]);
    assert.deepEqual(events, EVENTS, `the order of ${tenant}`);
  }
  const total = TENANTS.length * EVENTS.length;
  assert.ok(received.indexOf(UNANSWERED) < received.lastIndexOf(UNANSWERED), "the interrupted delivery is repeated");
  console.log(`ok: all ${total} events arrived in order, with ${received.length - total} repeated`);
} finally {
  for (const { child } of copies) child.kill("SIGKILL");
  await Promise.all([...copies].map(({ ended }) => ended));
  receiver.close();
  rmSync(folder, { recursive: true });
}
