// Times the dashboard's lists and the backup commands on one node, with a small state and with ten times as much. It
// reads the node's CPU time from /proc (Linux).
//
//   npm run build && node test/bench/lists.mjs [KEYS,KEYS]
//
// For each 10,000 keys there are 10,000 waiting jobs, 1,000 held locks, 100 more queues and 100 schedules.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const { open } = await import(new URL("../../dist/mod.js", import.meta.url).href);
const CLI = fileURLToPath(new URL("../../dist/entry/cli.js", import.meta.url));
const SIZES = (process.argv[2] ?? "20000,200000").split(",").map(Number);
const BATCH = 100;
const LOCKS = { text: "", match: "prefix", onlyContended: false, session: "", from: "", limit: 100 };
const LISTS = {
  overview: ["overview", {}],
  "failures and unattended queues": ["troubles", {}],
  keys: ["keys", { prefix: "" }],
  "folders of keys": ["keys", { prefix: "", hasFolders: true }],
  locks: ["locks", LOCKS],
  "locks, a search without a match": ["locks", { ...LOCKS, match: "contains", text: "absent" }],
  sessions: ["sessions", { from: 0 }],
  queues: ["queues", {}],
  schedules: ["schedules", {}],
  jobs: ["jobs", { queue: "big", search: "" }],
  "jobs, a search without a match": ["jobs", { queue: "big", search: "absent" }],
  machines: ["machines", {}],
};

const viewstamp = (...args) => promisify(execFile)(process.execPath, [CLI, ...args]);
const listOf = (length, make) => Array.from({ length }, (_, at) => make(at));

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

function cpuMs(pid) {
  const nanoseconds = (task) => Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10);
  return readdirSync(`/proc/${pid}/task`).reduce((sum, task) => sum + nanoseconds(task), 0) / 1e6;
}

async function fill(app, keys) {
  const value = "v".repeat(128);
  const inBatches = async (count, act) => {
    for (let from = 0; from < count; from += 10 * BATCH)
      await Promise.all(listOf(Math.min(10 * BATCH, count - from), (at) => act(from + at)));
  };
  await inBatches(keys / BATCH, (folder) =>
    app.kv.transact({ writes: listOf(BATCH, (at) => ({ key: `${folder}/${at}`, value })) }),
  );
  await inBatches(keys, () => app.jobs.add("big", value));
  await inBatches(keys / 10, (at) => app.locks.acquire(`lock-${at}`));
  await inBatches(keys / 100, (at) => app.jobs.add(`queue-${at}`, value));
  await inBatches(keys / 100, (at) => app.jobs.schedule(`schedule-${at}`, { queue: "big", everyMs: 86_400_000 }));
}

async function measure(keys, record) {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-lists-"));
  const url = `ws://127.0.0.1:${await freePort()}`;
  const serve = [CLI, "serve", "--id", "a", "--cluster", `a=${url}`, "--data", join(folder, "a")];
  const node = spawn(process.execPath, [...serve, "--with-parent"], { stdio: ["pipe", "ignore", "pipe"] });
  node.stderr.resume();
  await once(node.stderr, "data");
  const time = async (name, runs, act) => {
    const before = cpuMs(node.pid);
    const times = [];
    for (let run = 0; run < runs; run++) {
      const began = performance.now();
      await act(run);
      times.push(performance.now() - began);
    }
    record(name, times.sort((a, b) => a - b)[runs >> 1], (cpuMs(node.pid) - before) / runs);
  };
  try {
    const app = await open({ cluster: [url], timeoutMs: 60_000 });
    await fill(app, keys);
    for (const [name, [call, input]] of Object.entries(LISTS)) {
      const request = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(input) };
      const ask = async () => {
        const response = await fetch(`${url.replace("ws", "http")}/ui/api/${call}`, request);
        const text = await response.text();
        if (!response.ok) throw new Error(`${name}: ${text}`);
      };
      await ask();
      await time(name, 5, ask);
    }
    const file = join(folder, "backup");
    await time("snapshot save", 1, () => viewstamp("snapshot", "save", file, "--cluster", url));
    await time("snapshot verify", 1, () => viewstamp("snapshot", "verify", file));
    const place = ["--cluster", `a=${url}`, "--data", `a=${join(folder, "restored")}`];
    await time("snapshot restore", 1, () => viewstamp("snapshot", "restore", file, ...place));
    await app.close();
  } finally {
    node.kill("SIGKILL");
    await once(node, "exit");
    rmSync(folder, { recursive: true, force: true });
  }
}

const rows = {};
for (const keys of SIZES)
  await measure(keys, (name, ms, cpu) => {
    rows[name] = { ...rows[name], [`${keys}: ms`]: +ms.toFixed(1), [`${keys}: node's CPU ms`]: +cpu.toFixed(1) };
  });
console.table(rows);
