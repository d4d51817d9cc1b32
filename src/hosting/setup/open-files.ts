/**
 * The process's limit on open files.
 * @module
 */
import { builtin } from "../../../transports/builtin.ts";
import { hasEveryPermission } from "./runtime.ts";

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

function fromProc(): string | undefined {
  return /^Max open files\s+(\d+)/m.exec(builtin("fs").readFileSync(LIMITS_FILE, "utf8"))?.[1];
}

/** A child inherits the limit. `process.report` has it too, but can block for seconds. */
function fromShell(): Promise<string> {
  return new Promise((resolve) =>
    builtin("child_process").execFile("/bin/sh", ["-c", "ulimit -n"], { timeout: 1000 }, (_, text) => resolve(text)),
  );
}
