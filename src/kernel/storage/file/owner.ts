/**
 * Identifies the *owner* of a data directory: the process that holds its lock, perhaps in another container or host.
 *
 * A process id is not enough, because most containers use id 1. So an owner also records its pid namespace. A process
 * cannot see an owner in another namespace. It must then rely on the OS file lock, or on renewals of the lock file.
 * @module
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, resolve } from "node:path";
import process from "node:process";
import { threadId } from "node:worker_threads";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { codeIn } from "../errors.ts";

export interface Owner {
  readonly pid: number;
  /** The process's start time as the kernel reports it. It distinguishes a later process with the same id. */
  readonly began: string | undefined;
  /**
   * The scope of `pid`: the kernel's boot id and pid namespace on Linux, otherwise the host name. Lock files store the
   * field under this name, so it cannot be renamed.
   */
  readonly home: string | undefined;
  /** Differs for each start of a program that is restarted within one process. */
  readonly run?: number;
  /** Absent in the main thread. */
  readonly thread?: number;
  /** The kernel's id of that thread, on Linux. */
  readonly task?: number | undefined;
  /** Processes with the same value reach each other's local sockets outside the directory. */
  readonly sockets?: string;
  /** The `KernelLock.scope` of the OS lock that the owner holds for as long as it answers or writes. */
  readonly kernel?: string | undefined;
  /** Identifies the file to which the owner wrote this record, so that a copy of the directory can be recognized. */
  readonly place?: Place | undefined;
  /** Present if the process is `viewstamp serve`, which has no local socket. */
  readonly command?: "serve" | undefined;
}

export interface Place {
  /** The path by which the owner knows the directory. */
  readonly path: string;
  /** The device and inode of the directory, and of the file. */
  readonly directory: string;
  readonly file: string;
}

/** `unknown`: the owner may be running where this process cannot see it. */
export type Verdict = "alive" | "dead" | "unknown";

let ownCommand: Owner["command"];

/** Sets `command` in the owner records that this process writes from now on. */
export function declareCommand(command: Owner["command"]): void {
  ownCommand = command;
}

export function thisProcess(): Owner {
  return {
    pid: process.pid,
    began: startTimeOf(process.pid),
    home: ownPidScope(),
    run: performance.timeOrigin,
    ...(threadId > 0 && { thread: threadId, task: ownTask() }),
    sockets: ownSocketScope(),
    ...(ownCommand !== undefined && { command: ownCommand }),
  };
}

export function placeOf(path: string): Place | undefined {
  const [directory, file] = [dirname(path), path].map(identityOf);
  return directory && file ? { path: resolve(dirname(path)), directory, file } : undefined;
}

export function identityOf(path: string): string | undefined {
  const stats = unlessThrown(() => statSync(path, { bigint: true }));
  return stats && `${stats.dev}:${stats.ino}`;
}

/**
 * Tells whether `path` is the file that its owner wrote, or a copy. A FUSE or network mount may show the same file with
 * other device and inode numbers, so only a different directory on the same device is certainly a copy.
 */
export function originOf(path: string, { place, home }: Partial<Owner>): "original" | "copy" | "unknown" {
  const here = placeOf(path);
  // Releases before 0.5.0 record no place. A hard-linked copy shares the log, so it counts as the original.
  if (!place || here === undefined || place.file === here.file || place.directory === here.directory) return "original";
  const [theirs, ours] = [place, here].map(({ directory }) => `${directory}`.split(":")[0]);
  return isOwnScope(home) && theirs === ours && identityOf(place.path) === place.directory ? "copy" : "unknown";
}

/** Whether the kernel shows that the whole process has ended. */
export function isProcessGone({ pid, began, home }: Partial<Owner>): boolean {
  if (typeof pid !== "number" || !isOwnScope(home)) return false;
  return !exists(pid) || isZombie(pid) || (began !== undefined && began !== (startTimeOf(pid) ?? began));
}

/** Tells whether the file's owner is alive. `heldScope` is the scope of an OS lock held while the file was read. */
export function verdictOn(path: string, owner: Partial<Owner>, heldScope?: string): Verdict {
  const origin = originOf(path, owner);
  if (origin === "copy") return "dead";
  const verdict = verdictOnProcess(owner);
  if (verdict === "unknown" && heldScope !== undefined && heldScope === owner.kernel) return "dead";
  // The file may be a copy, so a live process proves nothing. Only renewals show that it owns this directory.
  return origin === "unknown" && verdict === "alive" ? "unknown" : verdict;
}

function verdictOnProcess(owner: Partial<Owner>): Verdict {
  const { pid, began, home, run, task } = owner;
  if (typeof pid !== "number" || !isOwnScope(home)) return "unknown";
  if (isProcessGone(owner)) return "dead";
  if (began === undefined || startTimeOf(pid) === undefined) return "unknown";
  // A process can outlive the owner: Bun's and Deno's `--watch` restart a program within one process.
  const tasks = typeof task === "number" ? unlessThrown(() => readdirSync(`/proc/${pid}/task`)) : undefined;
  const isOwn = pid === process.pid;
  if (tasks === undefined) return isOwn && run !== performance.timeOrigin ? "unknown" : "alive";
  if (tasks.includes(`${task}`)) return "alive";
  // The owner's thread is gone. If its process is another one, that may still be exiting, with a write pending.
  return isOwn ? "dead" : "unknown";
}

/** Returns this thread's Linux id; `undefined` if `/proc` is missing or belongs to another pid namespace. */
function ownTask(): number | undefined {
  const [pid, , task] = unlessThrown(() => readlinkSync("/proc/thread-self").split("/").map(Number)) ?? [];
  return pid === process.pid ? task : undefined;
}

/** Describes the owner for a message. */
export function nameOf({ pid, home }: Partial<Owner>): string {
  if (typeof pid !== "number") return "another process";
  return home === undefined || isOwnScope(home) ? `process ${pid}` : `process ${pid} of another container or machine`;
}

/** Parses a lock file. Returns `{}` if the file is incomplete. */
export function ownerIn(text: string): Partial<Owner> & { readonly id?: unknown } {
  const owner: unknown = unlessThrown(() => JSON.parse(text));
  return typeof owner === "object" && owner !== null ? owner : {};
}

/** Returns the value of `Owner.sockets`. On Linux, abstract sockets belong to a network namespace. */
export function ownSocketScope(): string {
  if (process.platform !== "linux") return process.platform;
  return `${unlessThrown(() => readlinkSync("/proc/self/ns/net")) ?? unlessThrown(hostname)}`;
}

let cachedPidScope: { readonly scope: string | undefined } | undefined;

function isOwnScope(home: string | undefined): boolean {
  return home !== undefined && home === ownPidScope();
}

/** On Linux, returns `undefined` if the pid namespace is unreadable. Containers can share a host name. */
function ownPidScope(): string | undefined {
  const onLinux = (kernel: string | undefined): string | undefined =>
    kernel && unlessThrown(() => `${kernel} ${readlinkSync("/proc/self/ns/pid")}`);
  cachedPidScope ??= { scope: process.platform === "linux" ? onLinux(ownKernel()) : ownKernel() };
  return cachedPidScope.scope;
}

/** On Linux the boot id, which all containers of a host share. Otherwise the host's name. */
export function ownKernel(): string | undefined {
  return (
    unlessThrown(() =>
      process.platform === "linux" ? readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim() : hostname(),
    ) || undefined
  );
}

/** True if the process exists, even if this process may not signal it. */
function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return codeIn(error) !== "ESRCH";
  }
}

/** True if all threads of the process have ended, but no parent has reaped it. In a container, none may ever do so. */
function isZombie(pid: number): boolean {
  const fields = statOf(pid);
  return (fields?.[0] === "Z" || fields?.[0] === "X") && Number(fields[17]) <= 1;
}

/** On Linux, field 22 of `/proc/PID/stat`; elsewhere unknown. */
function startTimeOf(pid: number): string | undefined {
  return statOf(pid)?.[19];
}

/** Returns the fields of `/proc/PID/stat` after the command name, which may contain spaces and parentheses. */
function statOf(pid: number): readonly string[] | undefined {
  return unlessThrown(() => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  });
}
