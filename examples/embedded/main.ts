/**
 * Starts three copies of app.ts, counts visits through all of them, kills the primary, and goes on counting.
 * @module
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { generateSecret, issueCredential } from "viewstamp";

const START_MS = 60_000;
const ids = ["a", "b", "c"];
const ports = await Promise.all(ids.map(freePort));
const hostOf = (id: string): string => `127.0.0.1:${ports[ids.indexOf(id)]}`;
const cluster = ids.map((id) => `${id}=ws://${hostOf(id)}/viewstamp`).join(",");
const data = mkdtempSync(join(tmpdir(), "viewstamp-embedded-"));
const program = fileURLToPath(new URL("app.ts", import.meta.url));
const secret = generateSecret();
const credential = await issueCredential({ secret, subject: "operator", rights: ["admin"] });
const headers = { authorization: `Bearer ${credential}` };
const env = { ...process.env, SECRET: secret };
const copies = new Map(ids.map((id) => [id, fork(program, [id, cluster, join(data, id)], { env })]));
const exits = [...copies.values()].map((copy) => once(copy, "exit"));

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

async function isReady(id: string): Promise<boolean> {
  const response = await fetch(`http://${hostOf(id)}/viewstamp/readyz`).catch(() => undefined);
  return response?.ok === true;
}

async function show(id: string, path: string): Promise<string> {
  const url = `http://${hostOf(id)}${path}`;
  const text = (await (await fetch(url, { headers })).text()).trim();
  console.log(`GET ${url}: ${text}`);
  return text;
}

try {
  const deadline = Date.now() + START_MS;
  for (const id of ids) {
    while (!(await isReady(id))) {
      if (Date.now() > deadline) throw new Error(`copy ${id} was not ready within ${START_MS} ms`);
      await setTimeout(100);
    }
  }
  for (const id of ids) await show(id, "/");
  if (process.argv.includes("--keep")) {
    console.log(`The dashboard is at http://${hostOf("a")}/viewstamp/ui, and asks for this credential:`);
    console.log(`${credential}\nPress Ctrl-C to stop.`);
    await once(process, "SIGINT");
  } else {
    const status = await fetch(`http://${hostOf("a")}/viewstamp/status`, { headers });
    const { primary } = (await status.json()) as { primary: string };
    console.log(`Killing ${primary}, the primary.`);
    copies.get(primary)?.kill("SIGKILL");
    const survivors = ids.filter((id) => id !== primary);
    for (const id of survivors) await show(id, "/");
    const visits = await show(survivors[0] as string, "/viewstamp/v1/kv/visits");
    console.log(visits === "5" ? "No visit was lost." : "The count is wrong.");
    process.exitCode = visits === "5" ? 0 : 1;
  }
} finally {
  for (const copy of copies.values()) copy.kill("SIGKILL");
  await Promise.all(exits);
  rmSync(data, { recursive: true, force: true });
}
