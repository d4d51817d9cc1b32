// What each of three fresh nodes does per commit in a quiet service, and per idle second. Counts hold on
// a busy machine, where timings do not.
// System calls are counted in a second pass, if strace is installed, because tracing changes the other figures.
//
//   --puts=400        the puts of one pass, made one at a time
//   --per-second=40   their rate
//   --idle=5          the seconds of one idle pass
//   --no-strace       leave out the system calls
//   --node=FLAGS      flags for Node, separated by spaces
//   --serve=FLAGS     flags for `viewstamp serve`
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../../src/entry/client.ts";
import { kv } from "../../src/entry/kv.ts";
import { webSocket } from "../../transports/websocket.ts";
import { exactCpuMs, wakeUps } from "./resources.ts";
import { bundle, printTable, retrying, startViewstamp } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    puts: { type: "string", default: "400" },
    "per-second": { type: "string", default: "40" },
    idle: { type: "string", default: "5" },
    "no-strace": { type: "boolean", default: false },
    node: { type: "string" },
    serve: { type: "string" },
  },
});
const traces = !options["no-strace"] && spawnSync("strace", ["-V"]).status === 0;
const COUNTS = {
  wakeUps: "wake-ups",
  messages: "messages sent",
  bytes: "bytes allocated",
  steps: "core steps",
  cpu: "CPU µs",
};

async function totalsOf(node: ChildProcess) {
  node.send("totals");
  const [own] = await once(node, "message");
  return { ...own, wakeUps: wakeUps(node.pid!), cpu: 1000 * exactCpuMs(node.pid!) };
}

/** Starts counting system calls. The returned function stops, and gives them by name, the most frequent first. */
async function trace({ pid }: ChildProcess): Promise<() => Promise<[string, number][]>> {
  const strace = spawn("strace", ["-c", "-f", "-U", "name,calls", "-S", "calls", "-p", String(pid)]);
  await once(strace.stderr, "readable");
  return async () => {
    strace.kill("SIGINT");
    const rows = [...(await text(strace.stderr)).matchAll(/^(\w+) +(\d+)$/gm)];
    return rows.map(([, name, calls]): [string, number] => [name!, Number(calls)]).sort((a, b) => b[1] - a[1]);
  };
}

/** `work` returns the number that the counts are divided by. */
async function count(title: string, work: () => Promise<number>): Promise<void> {
  const before = await Promise.all(servers.map(totalsOf));
  const units = await work();
  const after = await Promise.all(servers.map(totalsOf));
  const shown = (value: number): string => value.toFixed(value < 100 ? 1 : 0);
  const rows = after.map((totals, index) => [
    totals.role,
    ...Object.keys(COUNTS).map((name) => shown((totals[name] - before[index][name]) / units)),
  ]);
  if (traces) {
    const stops = await Promise.all(servers.map(trace));
    const tracedUnits = await work();
    for (const [index, calls] of (await Promise.all(stops.map((stop) => stop()))).entries()) {
      const frequent = calls.slice(0, 7).map(([name, times]) => `${name} ${shown(times / tracedUnits)}`);
      rows[index]!.push(frequent.join(", "));
    }
  }
  printTable(title, [["node", ...Object.values(COUNTS), ...(traces ? ["system calls"] : [])], ...rows]);
}

const program = [...(options.node?.split(" ") ?? []), bundle("test/bench/counted-node.ts")];
const { servers, urls } = await startViewstamp(program, options.serve?.split(" "), true);
const store = await retrying(() => connect({ cluster: urls, machine: kv, transport: webSocket() }));
await store.put({ key: "first", value: "" });
await sleep(1000);

await count(`Per commit, at ${options["per-second"]} puts a second`, async () => {
  const began = performance.now();
  for (let put = 1; put <= Number(options.puts); put++) {
    await store.put({ key: `k${put}`, value: String(put).padStart(128, "v") });
    await sleep(Math.max(1, began + (1000 * put) / Number(options["per-second"]) - performance.now()));
  }
  return Number(options.puts);
});
await sleep(2000);
await count("Per idle second", () => sleep(1000 * Number(options.idle), Number(options.idle)));
process.exit();
