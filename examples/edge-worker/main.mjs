// Runs dist/worker.js in workerd against three nodes, kills the primary amid the requests, and checks the counter.
import { fork, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { edgeClient } from "viewstamp/edge";

const REQUESTS = 100;
const AT_ONCE = 4;
const START_MS = 60_000;

const workerd = createRequire(import.meta.url)("workerd").default;
const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
const [a, b, c, worker] = await freeAddresses(4);
const nodes = { a, b, c };
const cluster = `a=ws://${a},b=ws://${b},c=ws://${c}`;
const data = mkdtempSync(join(tmpdir(), "viewstamp-edge-worker-"));
const env = { ...process.env, VIEWSTAMP_CLUSTER: cluster };

const children = { workerd: startWorkerd(), a: startNode("a"), b: startNode("b"), c: startNode("c") };
const exits = Object.values(children).map((child) => once(child, "exit"));

function startWorkerd() {
  return spawn(workerd, ["serve", pathOf("workerd.capnp"), `--socket-addr=http=${worker}`], { env, stdio: "inherit" });
}

function startNode(id) {
  return fork(pathOf("node.mjs"), [], { env: { ...env, VIEWSTAMP_ID: id, VIEWSTAMP_DATA: join(data, id) } });
}

async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return addresses;
}

async function untilAnswered(name, url, status) {
  const signal = AbortSignal.timeout(START_MS);
  while ((await fetch(url, { signal }).catch(() => undefined))?.status !== status) {
    if (children[name].exitCode !== null || signal.aborted) throw new Error(`${name} did not start`);
    await setTimeout(100);
  }
}

async function primaryKnownTo(id) {
  return (await (await fetch(`http://${nodes[id]}/status`)).json()).primary;
}

async function writeMany(when) {
  const { writes, subrequests } = await (await fetch(`http://${worker}/many`, { method: "POST" })).json();
  return `${when}, ${writes} writes together took ${subrequests} subrequests`;
}

let sent = 0;
let duringKill;
async function sendRequests(primary) {
  while (sent < REQUESTS) {
    sent++;
    const response = await fetch(`http://${worker}`, { method: "POST" });
    if (!response.ok) throw new Error(`the Worker answered with ${response.status}`);
    const { count, token } = await response.json();
    if (count % 25 === 0) console.log(`the Worker wrote ${count}, holding the lock with fencing token ${token}`);
    if (count !== REQUESTS / 2) continue;
    duringKill = writeMany("through the kill");
    children[primary].kill("SIGKILL");
    console.log(`the primary ${primary} is killed`);
  }
}

try {
  await untilAnswered("workerd", `http://${worker}`, 405);
  for (const id of Object.keys(nodes)) await untilAnswered(id, `http://${nodes[id]}/readyz`, 200);
  const primary = await primaryKnownTo("a");
  const beforeKill = await writeMany("before the kill");
  console.log(`sending ${REQUESTS} requests to the Worker, ${AT_ONCE} at a time`);
  await Promise.all(Array.from({ length: AT_ONCE }, () => sendRequests(primary)));
  console.log(`${beforeKill}\n${await duringKill}`);

  const found = await edgeClient({ cluster }).kv.getMany(["counter", "many"]);
  const [count, many] = found.map(({ value }) => Number(value));
  const isRight = count === REQUESTS && many === 400;
  console.log(`the primary is now ${await primaryKnownTo(primary === "a" ? "b" : "a")}`);
  console.log(`the counter is ${count}: ${isRight ? "no update was lost" : "that is wrong"}`);
  process.exitCode = isRight ? 0 : 1;
} finally {
  for (const child of Object.values(children)) child.kill("SIGKILL");
  await Promise.all(exits);
  rmSync(data, { recursive: true, force: true });
}
