/**
 * Runs three copies of server.ts behind a load balancer, and restarts a copy that ends.
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { fileURLToPath } from "node:url";

const IDS = ["a", "b", "c"];
const RESTART_MS = 5000;
const isCheck = process.argv.includes("--check");
const folder = mkdtempSync(join(tmpdir(), "agent-"));
const children = new Map<string, ChildProcess>();
const serving = new Map<string, { readonly port: number; requests: number }>();

process.on("exit", () => {
  for (const child of children.values()) child.kill("SIGKILL");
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

/** Resolves when the copy serves. */
async function start(id: string, cluster: string): Promise<void> {
  const port = await freePort();
  const own = { HOST: "127.0.0.1", PORT: `${port}`, VIEWSTAMP_ID: id, VIEWSTAMP_DATA: join(folder, id) };
  const child = spawn(process.execPath, [...process.execArgv, fileURLToPath(new URL("server.ts", import.meta.url))], {
    env: { ...process.env, VIEWSTAMP_CLUSTER: cluster, ...own },
    stdio: ["ignore", "pipe", "inherit"],
  });
  children.set(id, child);
  return new Promise((resolve) => {
    createInterface(child.stdout).on("line", (line) => {
      if (!line.startsWith("serving")) return console.log(`${id}: ${line}`);
      serving.set(id, { port, requests: 0 });
      console.log(`${id}: serving; to crash it, run: kill -9 ${child.pid}`);
      resolve();
    });
    child.on("exit", () => {
      serving.delete(id);
      console.log(`${id}: ended, and restarts in ${RESTART_MS / 1000} s`);
      setTimeout(() => resolve(start(id, cluster)), RESTART_MS);
    });
  });
}

/** Sends each request to the copy with the fewest open ones. */
const balancer = createServer((incoming, response) => {
  const { method, url: path, headers } = incoming;
  const [[id = "", copy] = []] = [...serving].sort(([, one], [, other]) => one.requests - other.requests);
  if (copy === undefined) return void response.destroy();
  const fail = ({ code }: NodeJS.ErrnoException): void => {
    // A copy that is stopping refuses connections while its jobs finish.
    if (code === "ECONNREFUSED") serving.delete(id);
    response.destroy();
  };
  copy.requests++;
  response.on("close", () => copy.requests--);
  const outgoing = request({ host: "127.0.0.1", port: copy.port, method, path, headers }, (answer) => {
    if (response.destroyed) return void answer.destroy(); // the visitor has left, and pipeline would throw
    pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => {});
  });
  incoming.pipe(outgoing.on("error", fail));
});

async function runOne(url: string): Promise<void> {
  await fetch(`${url}tasks/1`, { method: "PUT", body: "Does it work?" });
  await fetch(`${url}tasks/1/approvals/0`, { method: "PUT", body: "yes" });
  const events = await (await fetch(`${url}tasks/1/events`)).text();
  const words: string[] = [];
  for (const [, data = ""] of events.matchAll(/^data: (.*)/gm)) {
    const { keep, values } = JSON.parse(data);
    words.splice(keep, Infinity, ...values);
  }
  const [transcript, credits] = await Promise.all(
    ["tasks/1/transcript", "credits"].map(async (path) => (await fetch(url + path)).json()),
  );
  if (words.join("") !== transcript.join("")) throw new Error(`FAIL: the stream is not the transcript: ${events}`);
  if (credits !== 98) throw new Error(`FAIL: two turns have left ${credits} of 100 credits`);
  console.log("ok: the stream equals the transcript, and two turns have cost two credits");
}

const deadline = setTimeout(() => {
  throw new Error("FAIL: the copies did not answer within two minutes");
}, 120_000);
const url = `http://127.0.0.1:${await listen(balancer, isCheck ? 0 : Number(process.env["PORT"] ?? 8080))}/`;
const nodes = await Promise.all(IDS.map(async (id) => `${id}=ws://127.0.0.1:${await freePort()}`));
await Promise.all(IDS.map((id) => start(id, nodes.join())));
if (isCheck) {
  await runOne(url);
  process.exit();
}
clearTimeout(deadline);
for (const node of nodes) console.log(`${node.replace("=ws", ": its dashboard is at http")}/ui`);
console.log(`Open ${url} and start a task. Ctrl-C ends all copies.`);
