/**
 * The process's limit on open files.
 * @module
 */
import { hasEveryPermission } from "./runtime.ts";

/** A module's name is in a variable, so that a bundler for browsers does not try to resolve the import. */
const fsModule: string = "node:fs";
const childModule: string = "node:child_process";
const LIMITS_FILE = "/proc/self/limits";

/** The soft limit (`ulimit -n`), or `undefined` if there is none or the runtime does not reveal it. */
export async function maxOpenFiles(): Promise<number | undefined> {
  try {
    if (process.platform === "win32" || !hasEveryPermission()) return undefined;
    const limit = Number(await (process.platform === "linux" ? fromProc() : fromShell()));
    return Number.isSafeInteger(limit) && limit > 0 ? limit : undefined;
  } catch {
    // A sandbox may hide the limit. The node then runs with `maxClients` as given.
    return undefined;
  }
}

async function fromProc(): Promise<unknown> {
  const fs: typeof import("node:fs") = await import(/* webpackIgnore: true */ /* @vite-ignore */ fsModule);
  return /^Max open files\s+(\d+)/m.exec(fs.readFileSync(LIMITS_FILE, "utf8"))?.[1];
}

/** A child inherits the limit. `process.report` has it too, but can block for seconds. */
async function fromShell(): Promise<unknown> {
  const { execFile }: typeof import("node:child_process") = await import(
    /* webpackIgnore: true */ /* @vite-ignore */ childModule
  );
  return new Promise((resolve) =>
    execFile("/bin/sh", ["-c", "ulimit -n"], { timeout: 1000 }, (_, text) => resolve(text)),
  );
}
