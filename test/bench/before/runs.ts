// Installs a build beside the programs as a user would, and measures one run of a program.
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { bundleFolder } from "../../harness/program.ts";
import { npm, root } from "../../runtimes.ts";

export const PROGRAMS = join(root, "test/bench/before/programs");

const LIBRARIES = { axios: "1.23.0", lodash: "4.18.1", "p-timeout": "7.0.2", pino: "10.4.0" };
const TIME_LIMIT_MS = 300_000;
const REPORT_CPU = pathToFileURL(join(root, "test/bench/before/report-cpu.mjs")).href;
/** A line of `--trace-gc`, with the thread's heap and what that holds after the collection. */
const COLLECTION = /\[\d+:(\w+)\] +\d+ ms: .*? -> ([\d.]+) .*\n/g;

function installedLibraries(): string {
  const wanted = Object.entries(LIBRARIES).map(([name, version]) => `${name}@${version}`);
  const digest = createHash("sha256").update(`${wanted}`).digest("hex").slice(0, 8);
  const folder = join(root, "node_modules/.cache/viewstamp", `libraries-${digest}`);
  if (!existsSync(join(folder, "package-lock.json"))) {
    mkdirSync(folder, { recursive: true });
    const { status, stderr } = npm(["install", "--prefix", folder, "--ignore-scripts", ...wanted], TIME_LIMIT_MS);
    if (status !== 0) throw new Error(`npm could not install ${wanted.join(", ")}:\n${stderr}`);
  }
  return join(folder, "node_modules");
}

/** A folder in which the programs find this build as "viewstamp". It goes when this process ends. */
export function homeOf({ cli }): string {
  const home = bundleFolder();
  cpSync(PROGRAMS, home, { recursive: true });
  mkdirSync(join(home, "node_modules"));
  symlinkSync(join(cli, "../../.."), join(home, "node_modules/viewstamp"), "junction");
  const libraries = installedLibraries();
  for (const name of Object.keys(LIBRARIES))
    symlinkSync(join(libraries, name), join(home, "node_modules", name), "junction");
  return home;
}

/**
 * Sums the most that each thread held after any collection, over the threads that live at the same time. The main
 * thread collects first and lives throughout. Any other lives from its first collection to its last.
 */
function peakHeapMb(trace: string): number {
  const threads = new Map<string, { first: number; last: number; mb: number }>();
  for (const { 1: name, 2: mb, index } of trace.matchAll(COLLECTION)) {
    const known = threads.get(name) ?? { first: index, mb: 0 };
    threads.set(name, { first: known.first, last: index, mb: Math.max(known.mb, Number(mb)) });
  }
  const [main, ...others] = threads.values();
  const heldAt = (time: number) =>
    others.reduce((sum, { first, last, mb }) => sum + (first <= time && time <= last ? mb : 0), 0);
  return (main?.mb ?? 0) + Math.max(0, ...others.map(({ first }) => heldAt(first)));
}

export async function runProgram(home: string, name: string) {
  const cwd = mkdtempSync(join(home, "run-"));
  const flags = ["--trace-gc", "--import", REPORT_CPU];
  const limit = { timeout: TIME_LIMIT_MS, killSignal: "SIGKILL" } as const;
  const child = spawn(process.execPath, [...flags, join(home, `${name}.mjs`)], { cwd, ...limit });
  const [[code, signal], out, err] = await Promise.all([once(child, "close"), text(child.stdout), text(child.stderr)]);
  const report = join(cwd, "cpu-ms");
  const cpuMs = existsSync(report) ? Number(readFileSync(report, "utf8")) : Number.NaN;
  rmSync(cwd, { recursive: true, force: true });
  const failure = code === 0 ? "" : `ended with ${signal ?? code}: ${/^.*Error.*$/m.exec(err)?.[0] ?? err.slice(-200)}`;
  return {
    result: `${out.replace(COLLECTION, "")}${failure}`.trim(),
    isFailure: code !== 0,
    cpuMs,
    heapMb: peakHeapMb(out),
  };
}
