// Helpers for the tests of the command that `lock` and `elect` run.
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isAnyRunning } from "../../src/cli/child/process-tree.ts";
import { runChild } from "../../src/cli/child/run.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";

export const folder = mkdtempSync(join(tmpdir(), "viewstamp-child-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));

export const sleep = (ms: number): Promise<void> => new Promise((resume) => setTimeout(resume, ms));

/** What it has printed people. */
export const printed: string[] = [];
export const print = (line: string): void => void printed.push(line);

export const written = (file: string): Promise<string> =>
  until(`${file} is written`, () => existsSync(file) && readFileSync(file, "utf8").trim());

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // A zombie still accepts signals.
    return isAnyRunning([pid]) ?? true;
  } catch {
    return false;
  }
}

export async function run(name: string, script: string, graceMs: number): Promise<{ code: number; pid: number }> {
  const file = join(folder, name);
  const lost = new AbortController();
  const env = { FILE: file };
  const ended = runChild(["sh", "-c", script], { env, signal: lost.signal, graceMs, print });
  const pid = Number(await written(file));
  lost.abort();
  const { code } = await within("the command ends", ended);
  return { code, pid };
}

/** Runs with the one of our streams a terminal, or none. */
export async function at<Result>(
  terminal: "stdout" | "stdin" | undefined,
  act: () => Promise<Result>,
): Promise<Result> {
  const streams = [process.stdin, process.stdout, process.stderr];
  const before = streams.map((stream) => Object.getOwnPropertyDescriptor(stream, "isTTY"));
  for (const stream of streams) {
    const value = terminal !== undefined && stream === process[terminal];
    Object.defineProperty(stream, "isTTY", { value, configurable: true, writable: true });
  }
  try {
    return await act();
  } finally {
    for (const [n, stream] of streams.entries()) {
      if (before[n] === undefined) Reflect.deleteProperty(stream, "isTTY");
      else Object.defineProperty(stream, "isTTY", before[n]);
    }
  }
}
