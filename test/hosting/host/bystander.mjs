// One application of bystander.full.ts. It runs a load, and prints what a second handle got done meanwhile.
import childProcess from "node:child_process";
import { pbkdf2 } from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import process from "node:process";
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import { promisify } from "node:util";
import { open } from "viewstamp";
import shop, { block } from "./bystander-shop.mjs";

/** The load lasts longer than a session's TTL, and then until each kind of call has had its rounds. */
const [MIN_MS, MAX_MS] = [12_000, 90_000];
const { data, occupied, load, thread, rounds } = JSON.parse(process.argv[2]);
if (load === "waiting") globalThis.ballast = new Uint8Array(2 ** 30).fill(1);
const machinesUrl = thread === "own" ? new URL("./bystander-shop.mjs", import.meta.url) : undefined;
const options = { data, machines: [shop], machinesUrl, observer() {}, onTrouble() {} };
const [busy, bystander] = [await open(options), await open(options)];
const where = (await busy.node.status()).thread;
const counts = { reads: 0, queries: 0, writes: 0, changes: 0, jobs: 0, locks: 0 };
const failures = new Set();
let spawns = 0;

async function repeat(work) {
  for (;;) await work().catch((error) => failures.add(error.message) && sleep(100));
}
const inParallel = (length, work) => void Array.from({ length }, () => repeat(work));

// In a loop of setImmediate, Deno 2.9 reads a port or socket only every 20 turns or so, with or without this library.
const pause = "Deno" in globalThis && thread === "own" ? () => sleep(0) : turn;

const loads = {
  hashing() {
    // The cost adapts, so that a trip through the thread pool takes about 0.4 s on any machine.
    let cost = 100;
    inParallel(32, async () => {
      const [iterations, began] = [cost, performance.now()];
      await promisify(pbkdf2)("password", "salt", iterations, 32, "sha512");
      cost = Math.ceil(iterations * Math.min(2, 400 / (performance.now() - began)));
    });
  },
  slices: () => inParallel(1, () => pause().then(() => block(250))),
  commands: () => inParallel(64, () => busy.machines.shop.write({ ms: 5 })),
  queries: () => inParallel(64, () => busy.machines.shop.read({ ms: 5 })),
  async pages() {
    for (let page = 0; page < 3; page++) {
      // The slow page itself may be refused.
      await busy.machines.shop.read({ ms: 1200, page }).catch(() => {});
      for (const before = counts.queries; counts.queries < before + 10 && failures.size === 0;) await sleep(100);
    }
  },
  waiting() {
    // Only Node lets the calls be counted.
    const { spawnSync } = childProcess;
    childProcess.spawnSync = (...all) => ++spawns && spawnSync(...all);
    syncBuiltinESMExports();
    void open({ ...options, data: occupied, dataWaitMs: 2 * MAX_MS }).then(() => failures.add("a second owner"));
  },
};

const held = await bystander.locks.acquire("held");
bystander.jobs.work("mail", () => void counts.jobs++);
inParallel(1, async () => {
  for await (const _ of bystander.kv.watch({ prefix: "k" })) counts.changes++;
});
const loading = loads[load]();
const calls = {
  reads: () => bystander.kv.get("k"),
  queries: () => bystander.machines.shop.read({ ms: 0 }),
  writes: () => Promise.all([bystander.kv.increment({ key: "k" }), bystander.jobs.add("mail", {})]),
  locks: () => bystander.locks.request("brief", () => {}),
};
for (const [name, call] of Object.entries(calls)) inParallel(1, () => call().then(() => sleep(200, counts[name]++)));

const deadline = Date.now() + MAX_MS;
await Promise.all([loading, sleep(MIN_MS)]);
while (Math.min(...Object.values(counts)) < rounds && failures.size === 0 && Date.now() < deadline) await sleep(100);
console.log(JSON.stringify({ where, counts, spawns, failures: [...failures], isLockLost: held.signal.aborted }));
process.exit(0);
