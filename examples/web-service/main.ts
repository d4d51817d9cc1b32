/**
 * Starts a cluster and three copies of service.ts, uses them, and kills one.
 * @module
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { connect, memoryStorage, startReplica } from "viewstamp";
import { viewstampJobs } from "viewstamp/jobs";
import { type KvEntry, kv } from "viewstamp/kv";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

const ids = ["a", "b", "c"];
const names = ["web1", "web2", "web3"];
const ports = await Promise.all([...ids, ...names].map(freePort));
const cluster = ids.map((id, index) => `${id}=ws://127.0.0.1:${ports[index]}`).join(",");
const service = fileURLToPath(new URL("service.ts", import.meta.url));
const copies = names.map((name, index) => fork(service, [name, `${ports[ids.length + index]}`, cluster]));

// In production these are three `viewstamp serve` processes, each with a disk.
const replicas = await Promise.all(
  ids.map((id) => startReplica({ id, cluster, machines: [kv, viewstampJobs], storage: memoryStorage() })),
);
const store = await connect({ cluster, machine: kv });

/** Waits until the number of keys under a prefix is right, and returns them. */
async function keysUnder(prefix: string, isRight: (count: number) => boolean): Promise<readonly KvEntry[]> {
  for await (const { entries } of store.list.live({ prefix }, { signal: AbortSignal.timeout(60_000) })) {
    if (isRight(entries.length)) return entries;
  }
  throw new Error(`the keys under ${prefix} did not change as expected`);
}

async function visit({ value: url }: KvEntry, user: string): Promise<string> {
  const response = await fetch(String(url), { headers: { "x-user": user } });
  const answer = `${response.status} ${await response.text()}`;
  console.log(`  ${user} visits ${url}: ${answer}`);
  return answer;
}

try {
  const registered = await keysUnder("copies/", (count) => count === 3);
  console.log("Three copies have registered. They share a limit of five requests a minute for each user.");
  const answers: string[] = [];
  for (const copy of [...registered, ...registered]) answers.push(await visit(copy, "ann"));

  console.log("A flag is switched on. Each copy reads it from its own memory.");
  await store.put({ key: "flags/french", value: "on" });

  console.log("web1 is killed. The others go on with the job that is scheduled for every second.");
  copies[0]?.kill("SIGKILL");
  const survivors = await keysUnder("copies/", (count) => count === 2);
  const before = await keysUnder("reports/", () => true);
  for (const { key, value } of await keysUnder("reports/", (count) => count >= before.length + 2)) {
    console.log(`  the report for ${new Date(Number(key.split("/")[1])).toISOString()} was written by ${value}`);
  }
  const greetings = await Promise.all(survivors.map((copy) => visit(copy, "bob")));

  const isLimited = answers.map((answer) => answer.slice(0, 3)).join() === "200,200,200,200,200,429";
  const isRight = isLimited && greetings.every((answer) => answer.includes("Bonjour"));
  console.log(isRight ? "ok: one limit, one set of flags, one schedule" : "FAIL: the copies disagree");
  process.exitCode = isRight ? 0 : 1;
} finally {
  for (const copy of copies) copy.kill("SIGKILL");
  await store.close();
  await Promise.all(replicas.map((replica) => replica.stop()));
}
