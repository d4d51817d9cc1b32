// How long one node's event loop pauses while it starts with a long log, starts with a large state, gives a copy of
// that and takes a snapshot of it:
// `node test/bench/pauses.ts --runtime=deno --entries=300000 --megabytes=100 --valueBytes=4096
// --sessions=100000 --state=kv`.
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { downloadState } from "../../src/client/admin/backup.ts";
import { kv } from "../../src/entry/kv.ts";
import { locks } from "../../src/entry/locks.ts";
import type { Entry } from "../../src/protocol/entry.ts";
import type { Member, View } from "../../src/protocol/view.ts";
import { systemEnvironment } from "../../src/setup/environment.ts";
import { type Replica, startReplica } from "../../src/setup/replica.ts";
import { fileStorage } from "../../src/storage/file.ts";
import { memory } from "../../transports/memory.ts";
import { type Pause, PauseProbe, textOf } from "../harness/pause-probe.ts";
import { getRuntime, type RuntimeName } from "../runtimes.ts";
import { prepare, putEntries, type StateName, stateEntries } from "./prepared.ts";

const { values: options } = parseArgs({
  options: {
    runtime: { type: "string", default: "node" },
    entries: { type: "string", default: "300000" },
    megabytes: { type: "string", default: "100" },
    sessions: { type: "string", default: "100000" },
    state: { type: "string", default: "kv" },
    valueBytes: { type: "string", default: "4096" },
    /** Data that another process of this file has made. */
    folder: { type: "string" },
  },
});
/** The rest is in the log: enough for another snapshot. */
const IN_SNAPSHOT = 0.97;
/** Less than that rest, however small the state: else the snapshot would be waited for without end. */
const SNAPSHOT_AFTER_BYTES = Math.ceil((Number(options.megabytes) * 2 ** 20) / 100);
const self: Member = { id: "a", incarnation: "1".repeat(16), url: "memory://a" };
const view: View = { vid: 1, members: [self], acceptors: [self], barred: [], invited: [], primary: "a" };
const state = options.state as StateName;
const transport = memory();

async function start(directory: string, snapshotEveryBytes: number): Promise<Replica> {
  let active = (): void => {};
  const isActive = new Promise<void>((resolve) => (active = resolve));
  const replica = await startReplica({
    id: "a",
    cluster: { a: self.url },
    machines: [kv, locks],
    storage: fileStorage(directory),
    transport,
    snapshotEveryBytes,
    observer: (event) => {
      if (event.event === "active") active();
    },
  });
  await isActive;
  return replica;
}

async function phase<Result>(what: string, act: () => Promise<Result>): Promise<Result> {
  let most: Pause | undefined;
  const probe = new PauseProbe(5, (pause) => {
    if (pause.threadMs > (most?.threadMs ?? 0)) most = pause;
  });
  const began = performance.now();
  const result = await act();
  const { longest } = probe.take();
  probe.stop();
  const ms = performance.now() - began;
  const memory = (process.memoryUsage().rss / 2 ** 20).toFixed(0);
  console.log(`${what}: ${ms.toFixed(0)} ms, ${memory} MB\n  longest pause ${textOf(longest)}`);
  console.log(`  most work ${most === undefined ? "below 5 ms" : textOf(most)}`);
  return result;
}

/** The one replica that runs: none of those before it is kept, so what is measured has one state in memory. */
let replica: Replica | undefined;

async function run(directory: string, snapshotEveryBytes = 2 ** 40): Promise<void> {
  replica = await start(directory, snapshotEveryBytes);
}

async function stop(): Promise<void> {
  await replica?.stop();
  replica = undefined;
}

/** How long its last snapshot stopped it, once it has taken one. */
async function snapshotPauseMs(): Promise<number> {
  for (;;) {
    const ms = (await replica?.status())?.snapshotPauseMs ?? 0;
    if (ms > 0) return ms;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

async function make(folder: string): Promise<void> {
  const [megabytes, sessions] = [Number(options.megabytes), Number(options.sessions)];
  await prepare(join(folder, "log"), self, view, putEntries(Number(options.entries), 20, 1));
  const entries = (): Generator<Entry> => stateEntries(state, megabytes, sessions, Number(options.valueBytes));
  let all = 0;
  for (const { seqno } of entries()) all = seqno;
  await prepare(join(folder, "state"), self, view, entries(), Math.floor(all * IN_SNAPSHOT));
  // The first start upgrades the data and then takes a snapshot, after which none would be due.
  cpSync(join(folder, "state"), join(folder, "copy"), { recursive: true });
}

async function measure(folder: string): Promise<void> {
  await phase(`start with ${options.entries} entries`, () => run(join(folder, "log")));
  await phase("stop", stop);
  const what = `${options.megabytes} MB of ${state} and ${options.sessions} sessions`;
  await phase(`start with ${what}`, () => run(join(folder, "state")));
  await phase("a copy of that for an operator", () =>
    downloadState({
      ...{ cluster: [self.url], environment: systemEnvironment, transport },
      ...{ timeoutMs: 60_000, take: async () => {} },
    }),
  );
  await stop();
  const reportedMs = await phase("the same start, and a snapshot", async () => {
    await run(join(folder, "copy"), SNAPSHOT_AFTER_BYTES);
    return await snapshotPauseMs();
  });
  console.log(`  status says ${reportedMs.toFixed(1)} ms`);
  await stop();
}

if (options.folder !== undefined) await measure(options.folder);
else {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-pauses-"));
  try {
    await make(folder);
    const [binary = "", ...before] = getRuntime(options.runtime as RuntimeName).command;
    const file = fileURLToPath(import.meta.url);
    spawnSync(binary, [...before, file, ...process.argv.slice(2), `--folder=${folder}`], { stdio: "inherit" });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
