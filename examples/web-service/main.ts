/**
 * Runs server.ts alone and then in four copies, and kills the first.
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const folder = mkdtempSync(join(tmpdir(), "web-service-"));
const copies = new Map<
  string,
  { readonly child: ChildProcess; readonly port: number; readonly ended: Promise<unknown> }
>();

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

async function start(name: string, variables: Readonly<Record<string, string>>): Promise<void> {
  const port = await freePort();
  const child = spawn(process.execPath, [...process.execArgv, fileURLToPath(new URL("server.ts", import.meta.url))], {
    env: { ...process.env, PORT: `${port}`, VIEWSTAMP_DATA: join(folder, name), ...variables },
    stdio: ["ignore", "pipe", "inherit"],
  });
  copies.set(name, { child, port, ended: once(child, "exit") });
  const lines = createInterface(child.stdout).on("line", (line) => console.log(`  ${name}: ${line}`));
  await once(lines, "line", { signal: AbortSignal.timeout(60_000) });
}

async function stop(name: string, signal: NodeJS.Signals): Promise<void> {
  copies.get(name)?.child.kill(signal);
  await copies.get(name)?.ended;
}

async function ask(name: string, method: string, order: string): Promise<string> {
  return (await fetch(`http://127.0.0.1:${copies.get(name)?.port}/orders/${order}`, { method })).text();
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const end = Date.now() + 60_000; !(await holds()); await sleep(100)) {
    if (Date.now() > end) throw new Error(`FAIL: waited a minute for ${what}`);
  }
}

try {
  console.log("One copy takes an order.");
  await start("a", { VIEWSTAMP_CLUSTER: "" });
  await ask("a", "POST", "first");
  await stop("a", "SIGTERM");

  console.log("The same program and directory become one of three nodes. A fourth copy is a client.");
  const nodes = await Promise.all(["a", "b", "c"].map(async (id) => ({ id, host: `127.0.0.1:${await freePort()}` })));
  const cluster = nodes.map(({ id, host }) => `${id}=ws://${host}`).join();
  await Promise.all(["a", "b", "c", "d"].map((id) => start(id, { VIEWSTAMP_CLUSTER: cluster, VIEWSTAMP_ID: id })));
  for (const { id, host } of nodes) await until(`${id} to join`, async () => (await fetch(`http://${host}/readyz`)).ok);

  console.log("The first copy is killed, and the client takes another order.");
  await stop("a", "SIGKILL");
  await ask("d", "POST", "second");
  for (const order of ["first", "second"])
    await until(`the ${order} order`, async () => (await ask("b", "GET", order)) === "confirmed");
  console.log("ok: both orders are confirmed");
} finally {
  await Promise.all([...copies.keys()].map((name) => stop(name, "SIGKILL")));
  rmSync(folder, { recursive: true });
}
