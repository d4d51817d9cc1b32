/**
 * Identifies the process that holds a directory lock, also across containers and machines that share the directory.
 *
 * A process id is not enough: in most containers the only process has id 1. So an owner also records its pid namespace.
 * Whether an owner in another namespace is alive shows only in whether it renews its lock.
 * @module
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { hostname } from "node:os";
import process from "node:process";
import { threadId } from "node:worker_threads";
import { codeIn } from "../errors.ts";

export interface Owner {
  readonly pid: number;
  /** The process's start time as the kernel reports it. It distinguishes a later process with the same id. */
  readonly began: string | undefined;
  /** The scope of `pid`: the kernel's boot id and pid namespace on Linux, otherwise the host name. Lock files store this key. */
  readonly home: string | undefined;
  /** Tells apart the runs of a program that is restarted within one process. */
  readonly run?: number;
  /** Absent in the main thread. */
  readonly thread?: number;
  /** The kernel's id of that thread, on Linux. */
  readonly task?: number | undefined;
}

/** `unknown`: the owner may be running where this process cannot see it. */
export type Verdict = "alive" | "dead" | "unknown";

export function thisProcess(): Owner {
  return {
    pid: process.pid,
    began: startTimeOf(process.pid),
    home: ownPidScope(),
    run: performance.timeOrigin,
    ...(threadId > 0 && { thread: threadId, task: ownTask() }),
  };
}

export function verdictOn({ pid, began, home, run, task }: Partial<Owner>): Verdict {
  if (typeof pid !== "number" || home === undefined || home !== ownPidScope()) return "unknown";
  if (!exists(pid) || isZombie(pid)) return "dead";
  const beginning = startTimeOf(pid);
  if (began === undefined || beginning === undefined) return "unknown";
  if (began !== beginning) return "dead";
  // A process can outlive the owner: Bun's and Deno's `--watch` restart a program within one process.
  const tasks = typeof task === "number" ? attempt(() => readdirSync(`/proc/${pid}/task`)) : undefined;
  const isOwn = pid === process.pid;
  if (tasks === undefined) return isOwn && run !== performance.timeOrigin ? "unknown" : "alive";
  if (tasks.includes(`${task}`)) return "alive";
  // Another process may be in the middle of dying, with a write left in its thread pool.
  return isOwn ? "dead" : "unknown";
}

/** `undefined` also if `/proc` belongs to another pid namespace. */
function ownTask(): number | undefined {
  const [pid, , task] = attempt(() => readlinkSync("/proc/thread-self").split("/").map(Number)) ?? [];
  return pid === process.pid ? task : undefined;
}

/** Describes the owner for a message. */
export function nameOf({ pid, home }: Partial<Owner>): string {
  if (typeof pid !== "number") return "another process";
  return home === ownPidScope() ? `process ${pid}` : `process ${pid} of another container or machine`;
}

let cachedPidScope: { readonly scope: string | undefined } | undefined;

function ownPidScope(): string | undefined {
  cachedPidScope ??= { scope: attempt(linuxPidScope) ?? attempt(hostname) };
  return cachedPidScope.scope;
}

/** The boot id changes at each boot, and each container has its own pid namespace. */
function linuxPidScope(): string {
  const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  return `${boot} ${readlinkSync("/proc/self/ns/pid")}`;
}

/** A process that may not be signalled still exists. */
function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return codeIn(error) !== "ESRCH";
  }
}

/** All its threads have ended, but no parent has reaped it. In a container that may never happen. */
function isZombie(pid: number): boolean {
  const fields = statOf(pid);
  return (fields?.[0] === "Z" || fields?.[0] === "X") && Number(fields[17]) <= 1;
}

/** On Linux, field 22 of `/proc/PID/stat`; elsewhere unknown. */
function startTimeOf(pid: number): string | undefined {
  return statOf(pid)?.[19];
}

/** The fields from the third on. The second is the command name, which may contain spaces and parentheses. */
function statOf(pid: number): readonly string[] | undefined {
  return attempt(() => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  });
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
