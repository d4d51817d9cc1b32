// Server processes for the benchmarks that run viewstamp as users do: from a bundle. Linux only.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildSync } from "esbuild";
import { freePorts } from "../harness/ports.ts";
import { HANG_MS } from "../harness/within.ts";
import { root } from "../runtimes.ts";

const IDS = ["a", "b", "c"];
const folder = mkdtempSync(join(tmpdir(), "viewstamp-bench-"));
const running = new Set<ChildProcess>();
const directories = new WeakMap<ChildProcess, string>();
symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Bundles a file of this repository, and returns the bundle's path. */
export function bundle(source: string): string {
  const outfile = join(folder, `${source.replaceAll("/", "-")}.mjs`);
  const entryPoints = [join(root, source)];
  buildSync({
    entryPoints,
    outfile,
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
    target: "node26",
  });
  return outfile;
}

export function newDirectory(): string {
  const directory = mkdtempSync(join(folder, "server-"));
  mkdirSync(join(directory, "data"));
  return directory;
}

/** Starts a server in a directory of its own, where its output goes to the file `log`. */
export function startServer([program, ...args]: readonly string[], cwd = newDirectory(), ipc = false): ChildProcess {
  const log = openSync(join(cwd, "log"), "w");
  const child = spawn(program!, args, { cwd, stdio: ["ignore", log, log, ipc ? "ipc" : "ignore"] });
  closeSync(log);
  running.add(child);
  directories.set(child, cwd);
  return child.on("exit", (code) => {
    running.delete(child);
    // The directory is deleted when this process ends.
    if (code) console.error(`${child.spawnargs.join(" ")} has ended:\n${readFileSync(join(cwd, "log"), "utf8")}`);
  });
}

export const directoryOf = (server: ChildProcess): string => directories.get(server)!;

export async function stopServers(servers: readonly ChildProcess[]): Promise<void> {
  await Promise.all(servers.map((child) => running.has(child) && child.kill("SIGKILL") && once(child, "exit")));
}

/** Starts three nodes. `program` is the runtime's arguments up to and including the CLI's file. */
export async function startViewstamp(
  program: readonly string[],
  flags: readonly string[] = [],
  ipc = false,
  runtime: readonly string[] = [process.execPath],
) {
  const urls = (await freePorts(IDS.length)).map((port) => `ws://127.0.0.1:${port}`);
  const cluster = IDS.map((id, index) => `${id}=${urls[index]}`).join(",");
  const serve = [...runtime, ...program, "serve", "--cluster", cluster, "--data", "data", ...flags];
  return { urls, servers: IDS.map((id) => startServer([...serve, "--id", id], newDirectory(), ipc)) };
}

/** Repeats `attempt` until it succeeds, or until only a hang explains its failures. */
export async function retrying<T>(attempt: () => Promise<T>): Promise<T> {
  for (const until = performance.now() + HANG_MS; ; await sleep(50)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > until) throw error;
    }
  }
}

export function printTable(title: string, [head, ...rows]: readonly (readonly (string | number)[])[]): void {
  const lines = [head!, head!.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
  console.log(`\n${title}\n\n${lines.join("\n")}`);
}
