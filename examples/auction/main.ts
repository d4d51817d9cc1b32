// Runs three copies of node.ts and the web server, restarts a node that ends, and prints the ledger's new rows.
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, generateSecret, issueCredential } from "viewstamp";
import { auction } from "./machine.ts";
import { openLedger } from "./settlement.ts";
import { website } from "./web.ts";

const RESTART_MS = 5000;
const isCheck = process.argv.includes("--check");
const folder = mkdtempSync(join(tmpdir(), "auction-"));
const ledger = join(folder, "sales.db");
const db = openLedger(ledger);
const secret = generateSecret();
const children = new Map<string, ChildProcess>();

process.on("exit", () => {
  for (const child of children.values()) child.kill("SIGKILL");
  db.close();
  rmSync(folder, { recursive: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit());

async function listen(server: Server, port: number): Promise<number> {
  await once(server.listen(port, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

async function freePort(): Promise<number> {
  const server = createServer();
  const port = await listen(server, 0);
  await once(server.close(), "close");
  return port;
}

const web = createServer();
const origin = `http://127.0.0.1:${await listen(web, isCheck ? 0 : Number(process.env["PORT"] ?? 8080))}`;
const ids = ["a", "b", "c"];
const cluster = (await Promise.all(ids.map(async (id) => `${id}=ws://127.0.0.1:${await freePort()}`))).join();
web.on("request", website(cluster, secret));

function start(id: string): void {
  const own = { VIEWSTAMP_ID: id, VIEWSTAMP_DATA: join(folder, id) };
  const env = { ...process.env, VIEWSTAMP_CLUSTER: cluster, VIEWSTAMP_SECRET: secret, ...own };
  const child = fork(join(import.meta.dirname, "node.ts"), [origin, ledger], { env });
  children.set(id, child);
  console.log(`${id}: started; to crash it, run: kill -9 ${child.pid}`);
  child.on("exit", () => {
    console.log(`${id}: ended, and restarts in ${RESTART_MS / 1000} s`);
    setTimeout(start, RESTART_MS, id);
  });
}

for (const id of ids) start(id);
const credential = await issueCredential({ secret, subject: "operator", rights: ["admin"], ttlMs: 600_000 });
const operator = await connect({ cluster, machine: auction, credential, timeoutMs: 120_000, onTrouble() {} });
if (isCheck) {
  const id = await operator.list({ title: "lamp", seconds: 3600 }, { subject: "ada" });
  await operator.bid({ id, price: 7 }, { subject: "bob" });
  process.exit((await operator.mine(undefined, { subject: "bob" })).coins === 93 ? 0 : 1);
}
await operator.lots({ page: {} });
await operator.close();
console.log(`Open ${origin}/?user=ada and ${origin}/?user=bob in two windows. Ctrl-C ends all nodes.`);

const printed = new Set<unknown>();
setInterval(() => {
  for (const { lot, title, buyer, price } of db.prepare("SELECT * FROM sales").iterate()) {
    if (!printed.has(lot)) console.log(`ledger: ${JSON.stringify({ lot, title, buyer, price })}`);
    printed.add(lot);
  }
}, 500);
