// Runs one command in a process group of its own, with a wall-clock limit, and leaves nothing behind.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../runtimes.ts";

export interface Outcome {
  readonly code: number | null;
  readonly output: string;
  readonly timedOut: boolean;
  /** Includes the descendants that it waited for. */
  readonly cpuMs: number;
  /** Processes of its group that outlived it (they are killed). */
  readonly strays: number;
}

export interface RunOptions {
  readonly limitMs: number;
  readonly noticeMs?: number;
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

const IS_POSIX = process.platform !== "win32";
/** Without /proc, the processes that a job leaves behind are still killed, but they are not counted. */
export const CAN_LIST_PROCESSES: boolean = existsSync("/proc/self/stat");

/** Only a child's parent learns its CPU time, and Node does not ask. The shell's `times` ends with that of the child. */
const TIMED = '"$@" 2>&1; code=$?; times >&2; exit $code';
/** A helper that ends when its parent's pipe closes, as the one of esbuild does, gets so long to notice. */
const NOTICE_MS = 30_000;

const groups = new Set<number>();

export async function runCommand(command: readonly string[], options: RunOptions): Promise<Outcome> {
  const [file, ...args] = IS_POSIX ? ["/bin/sh", "-c", TIMED, "sh", ...command] : command;
  const child = spawn(file, args, {
    cwd: options.cwd ?? root,
    env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: "0", DENO_NO_UPDATE_CHECK: "1", ...options.env },
    stdio: ["ignore", "pipe", "pipe"],
    detached: IS_POSIX,
  });
  let [output, times] = ["", ""];
  child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
  child.stderr.setEncoding("utf8").on("data", (text) => (IS_POSIX ? (times += text) : (output += text)));
  const closed = new Promise((resolve) => child.on("close", resolve));
  const group = child.pid!;
  groups.add(group);
  let timedOut = false;
  const limit = setTimeout(() => {
    timedOut = true;
    kill(group);
  }, options.limitMs);
  const [code] = await once(child, "exit");
  clearTimeout(limit);
  const strays = await untilGone(group, options.noticeMs ?? NOTICE_MS);
  kill(group);
  await untilGone(group, NOTICE_MS);
  groups.delete(group);
  // A stray in another group may hold the pipes open.
  await Promise.race([closed, sleep(NOTICE_MS, undefined, { ref: false })]);
  const spent = [...times.matchAll(/(\d+)m([\d.]+)s/g)].slice(-2);
  const cpuMs = spent.reduce((sum, [, minutes, seconds]) => sum + 60_000 * Number(minutes) + 1000 * Number(seconds), 0);
  return { code, output, timedOut, cpuMs, strays };
}

export function killAll(): void {
  for (const group of groups) kill(group);
}

function kill(group: number): void {
  try {
    process.kill(IS_POSIX ? -group : group, "SIGKILL");
  } catch {
    // The group is gone already.
  }
}

/** Waits for at most so long until no process of the group lives, and returns how many do. */
async function untilGone(group: number, ms: number): Promise<number> {
  const end = performance.now() + ms;
  while (survivors(group) > 0 && performance.now() < end) await sleep(20);
  return survivors(group);
}

/** The living processes of a group. Zombies do not count, because another process must reap them. */
export function survivors(group: number | undefined): number {
  if (group === undefined || !CAN_LIST_PROCESSES) return 0;
  return readdirSync("/proc").filter((entry) => /^\d+$/.test(entry) && isAliveIn(group, entry)).length;
}

function isAliveIn(group: number, pid: string): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [state, , processGroup] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return Number(processGroup) === group && state !== "Z" && state !== "X";
  } catch {
    return false;
  }
}
