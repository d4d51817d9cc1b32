// What watches cost, on a real cluster of three processes. It reads the primary's CPU time and memory from /proc
// (Linux).
//
//   node test/bench/watch.ts
//   --seconds=3          how long each put rate is measured
//   --rounds=3           how often the numbers of idle watchers alternate
//   --memory-puts=100000 puts between two measurements of memory
//   --per-connection=1   idle watchers on each connection
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { columns } from "../../src/cli/output/table.ts";
import { connect, type MachineClient } from "../../src/entry/client.ts";
import { kv } from "../../src/kv/machine.ts";
import { Cluster } from "../harness/cluster.ts";
import { quantile } from "./rates.ts";
import { cpuMs, residentMiB } from "./resources.ts";

type Client = MachineClient<typeof kv>;

const { values: options } = parseArgs({
  options: {
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "3" },
    "memory-puts": { type: "string", default: "100000" },
    "per-connection": { type: "string", default: "1" },
    // These make the process a group of watchers.
    cluster: { type: "string" },
    watchers: { type: "string" },
    prefix: { type: "string" },
  },
});
const IDLE_WATCHERS = [0, 100, 1000];
const CONCURRENT_PUTS = 64;
const CONCURRENT_CONNECTS = 25;
const DELAY_SAMPLES = 500;
const MEMORY_STEPS = 4;
const PUTS_PER_MEMORY_STEP = Number(options["memory-puts"]);
const value = "x".repeat(100);

const median = (all: readonly number[]): number =>
  quantile(
    [...all].sort((a, b) => a - b),
    0.5,
  );
const print = (rows: string[][]): void => console.log(`${columns(rows).join("\n")}\n`);

/** The child process: it starts its watchers, reports that, and waits to be killed. */
async function beWatchers(cluster: string): Promise<void> {
  const count = Number(options.watchers);
  const perConnection = Number(options["per-connection"]);
  let started = 0;
  const startConnections = async (): Promise<void> => {
    while (started < count) {
      const first = started;
      started += perConnection;
      const client = await connect({ cluster, machine: kv });
      for (let index = first; index < Math.min(count, first + perConnection); index++) {
        const watcher = client.watch({ prefix: options.prefix ?? `idle/${index}/` });
        await watcher.next();
        void watcher.next();
      }
      await client.get("");
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_CONNECTS }, startConnections));
  process.on("disconnect", () => process.exit());
  process.send!("ready");
}

async function startWatchers(cluster: Cluster, count: number, ...more: string[]): Promise<ChildProcess> {
  const args = [`--cluster=${cluster.urls}`, `--watchers=${count}`, `--per-connection=${options["per-connection"]}`];
  const child = fork(fileURLToPath(import.meta.url), [...args, ...more]);
  await once(child, "message");
  return child;
}

async function putWhile(client: Client, goesOn: (puts: number) => boolean): Promise<number> {
  let puts = 0;
  const loop = async (_: unknown, index: number): Promise<void> => {
    for (; goesOn(puts); puts++) await client.put({ key: `key/${index}`, value });
  };
  await Promise.all(Array.from({ length: CONCURRENT_PUTS }, loop));
  return puts;
}

function putFor(client: Client, ms: number): Promise<number> {
  const until = performance.now() + ms;
  return putWhile(client, () => performance.now() < until);
}

/**
 * A put's reply and a watcher's batch both leave the primary at the commit, so their difference is what a watch adds.
 */
async function measureDelay(writer: Client, reader: Client): Promise<void> {
  const watcher = reader.watch({ prefix: "delay" });
  await watcher.next();
  const samples = { "put sent to reply": [], "put sent to watcher": [], "reply to watcher": [] };
  for (let sample = 0; sample < DELAY_SAMPLES; sample++) {
    const seen = watcher.next().then(() => performance.now());
    await reader.get("");
    const sentAt = performance.now();
    await writer.put({ key: "delay", value });
    const repliedAt = performance.now();
    samples["put sent to reply"].push(repliedAt - sentAt);
    samples["put sent to watcher"].push((await seen) - sentAt);
    samples["reply to watcher"].push((await seen) - repliedAt);
  }
  const rows = Object.entries(samples).map(([what, times]) => {
    times.sort((a, b) => a - b);
    return [what, quantile(times, 0.5).toFixed(2), quantile(times, 0.99).toFixed(2)];
  });
  print([["delay", "median ms", "p99 ms"], ...rows]);
}

async function measureIdle(cluster: Cluster, client: Client, pid: number): Promise<void> {
  const ms = 1000 * Number(options.seconds);
  const results = IDLE_WATCHERS.map((count) => ({ count, rates: [], costs: [], resting: [] }));
  for (let round = 0; round < Number(options.rounds); round++) {
    for (const { count, rates, costs, resting } of results) {
      const watchers = await startWatchers(cluster, count);
      await putFor(client, 1000);
      const before = cpuMs(pid);
      const puts = await putFor(client, ms);
      const after = cpuMs(pid);
      await sleep(ms);
      rates.push((1000 * puts) / ms);
      costs.push((1000 * (after - before)) / puts);
      resting.push((100 * (cpuMs(pid) - after)) / ms);
      watchers.kill("SIGKILL");
      await once(watchers, "exit");
    }
  }
  const rows = results.map(({ count, rates, costs, resting }) => [
    `${count}`,
    median(rates).toFixed(0),
    `${median(costs).toFixed(1)} (${Math.min(...costs).toFixed(1)} to ${Math.max(...costs).toFixed(1)})`,
    median(resting).toFixed(1),
  ]);
  print([["idle watchers", "puts per second", "primary's CPU µs per put", "its CPU % without puts"], ...rows]);
}

/**
 * The primary's memory also follows its log and its garbage collector, so the same writes run first without the
 * watcher.
 */
async function measureMemory(cluster: Cluster, client: Client, pid: number): Promise<void> {
  const steps = async (): Promise<string[]> => {
    const sizes: string[] = [];
    for (let step = 0; step < MEMORY_STEPS; step++) {
      await putWhile(client, (puts) => puts < PUTS_PER_MEMORY_STEP);
      sizes.push(residentMiB(pid).toFixed(0));
    }
    return sizes;
  };
  const without = await steps();
  const watcher = await startWatchers(cluster, 1, "--prefix=key/");
  watcher.kill("SIGSTOP");
  const behind = await steps().finally(() => watcher.kill("SIGKILL"));
  const heading = without.map((_, step) => `${(step + 1) * PUTS_PER_MEMORY_STEP} puts`);
  print([
    ["primary's RSS in MiB", ...heading],
    ["no watcher", ...without],
    ["a watcher that never reads", ...behind],
  ]);
}

async function main(): Promise<void> {
  const cluster = await Cluster.make({ nodes: 3, runtimes: ["node"], viewMs: 30_000, core: { suspectMs: 3000 } });
  try {
    const { pid } = cluster.node((await cluster.start()).primary);
    await using writer = await connect({ cluster: cluster.urls, machine: kv });
    await using reader = await connect({ cluster: cluster.urls, machine: kv });
    await putFor(writer, 2000);
    await measureDelay(writer, reader);
    await measureIdle(cluster, writer, pid);
    await measureMemory(cluster, writer, pid);
  } finally {
    await cluster.dispose();
  }
}

await (options.cluster === undefined ? main() : beWatchers(options.cluster));
