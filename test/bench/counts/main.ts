// `npm run bench:counts`: what a put, a lock, a job and a step cost through `open`, in this checkout and in the
// previous release. Counts hold on a busy machine, where timings do not. It needs Linux and the git history.
//
//   --beside=VERSION  the release to compare with, from 0.4.0 on (default: the newest in test/compat/release.ts);
//                     `itself` shows the noise
//   --nodes=1,3       the sizes of the clusters
//   --calls=60        the calls of one turn, made one at a time
//   --turns=3         each figure is the median of so many turns, after one that warms up
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { buildCheckout, buildRelease, RELEASE_NAMES } from "../../compat/release.ts";
import { freePorts } from "../../harness/ports.ts";
import { root } from "../../runtimes.ts";
import { wakeUps, writtenBytes } from "../resources.ts";
import { newDirectory, printTable, startServer, stopServers } from "../servers.ts";

const { values: options } = parseArgs({
  options: {
    beside: { type: "string", default: RELEASE_NAMES.at(-1) },
    nodes: { type: "string", default: "1,3" },
    calls: { type: "string", default: "60" },
    turns: { type: "string", default: "3" },
  },
});
const WORK = ["put", "lock", "job", "step", "job of 3 steps"];
/** Each count, with the ratio above which it is marked. Bytes and wake-ups have some noise. */
const COUNTS = {
  entries: ["log entries", 1.1],
  written: ["bytes written", 1.1],
  posts: ["messages between threads", 1.1],
  wakeUps: ["wake-ups", 1.3],
  appBytes: ["heap bytes: application", 1.1],
  nodeBytes: ["heap bytes: nodes", 1.1],
};
/** Rare heartbeats, so that a slow turn counts no more than a fast one. */
const CALM = { heartbeatMs: 2000, suspectMs: 20_000, sessionTtlMs: 120_000, slowNodeMs: 0 };

async function ask(child, request = {}) {
  child.send(request);
  return (await once(child, "message"))[0];
}

async function startProcess(module, settings) {
  const directory = newDirectory();
  const program = join(root, "test/bench/counts/application.mjs");
  // Optimised code allocates less, and the load would decide when a background thread delivers it.
  const node = [process.execPath, "--single-threaded"];
  const child = startServer([...node, program, module, JSON.stringify(settings)], directory, true);
  child.on("exit", () => {
    if (!child.killed) throw new Error(`a process has ended:\n${readFileSync(join(directory, "log"), "utf8")}`);
  });
  await once(child, "message");
  return child;
}

/** Returns the processes, with the primary's first. */
async function startCluster({ cli }, nodes) {
  const cluster = Object.fromEntries((await freePorts(nodes)).map((port, at) => [`n${at}`, `ws://127.0.0.1:${port}`]));
  const start = (id) => startProcess(join(cli, "../../mod.js"), { ...CALM, ...(nodes > 1 && { id, cluster }) });
  const children = await Promise.all(Object.keys(cluster).map(start));
  const primary = (await Promise.all(children.map((child) => ask(child)))).findIndex(({ role }) => role === "primary");
  return [...children.splice(primary, 1), ...children];
}

async function totalsOf(children) {
  const totalsIn = async (child) => ({
    ...(await ask(child)),
    wakeUps: wakeUps(child.pid),
    written: writtenBytes(child.pid),
  });
  const all = await Promise.all(children.map(totalsIn));
  const sums = Object.keys(COUNTS).map((name) => [name, all.reduce((sum, totals) => sum + totals[name], 0)]);
  return { ...Object.fromEntries(sums), entries: all[0].commit, vid: all[0].vid };
}

/** Returns a function that gives each count per call. */
async function measure(children, work) {
  const times = Number(options.calls);
  const totals = [];
  for (let turn = 0; turn <= Number(options.turns); turn++) {
    await ask(children[0], { work, times });
    totals.push(await totalsOf(children));
  }
  if (totals[0].vid !== totals.at(-1).vid) throw new Error("the view has changed, so the counts are void");
  return (name) => {
    const turns = totals.slice(1).map((after, at) => (after[name] - totals[at][name]) / times);
    return turns.sort((a, b) => a - b)[turns.length >> 1];
  };
}

function cellOf(count, earlier, limit) {
  const shown = count.toLocaleString("en", { maximumSignificantDigits: 3 });
  return `${shown} (${(count / earlier).toFixed(2)} ×)${count > limit * earlier ? " MORE" : ""}`;
}

if (![...RELEASE_NAMES, "itself"].includes(options.beside))
  throw new Error(`--beside must be one of ${RELEASE_NAMES.join(", ")}`);
const checkout = await buildCheckout();
const other = options.beside === "itself" ? checkout : await buildRelease(options.beside);
for (const nodes of options.nodes.split(",").map(Number)) {
  const clusters = [await startCluster(checkout, nodes), await startCluster(other, nodes)];
  const rows = [["per", ...Object.values(COUNTS).map(([title]) => title)]];
  for (const work of WORK) {
    // Both run at once, so that they meet the same load.
    const [ours, theirs] = await Promise.all(clusters.map((children) => measure(children, work)));
    rows.push([work, ...Object.entries(COUNTS).map(([name, [, limit]]) => cellOf(ours(name), theirs(name), limit))]);
  }
  printTable(`A cluster of ${nodes}: this checkout, and its ratio to ${options.beside}. Less is better.`, rows);
  await stopServers(clusters.flat());
}
