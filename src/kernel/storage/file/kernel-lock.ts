/**
 * Locks a data directory with the operating system's file lock. Such a lock stays held while its process is paused, and
 * is released when the process dies. It is taken on an empty file, because users' scripts may lock the directory itself
 * (docs/internals/storage.md).
 *
 * A listening socket could not replace this lock: a refused connection may only mean that the listener runs on another
 * kernel. The forms for macOS and BSD, and locks on NFS, are not tested.
 * @module
 */

import { spawnSync } from "node:child_process";
import { closeSync, constants, openSync, statfsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { isMainThread } from "node:worker_threads";
import { codeIn } from "../errors.ts";
import { catchError } from "../steps.ts";
import { identityOf, ownKernel } from "./owner.ts";
import { createSmallFile } from "./user.ts";

export interface KernelLock {
  /**
   * Names the set of processes that this lock excludes: those with the same scope. `undefined` if that cannot be told,
   * or if nothing is held.
   */
  readonly scope: string | undefined;
  /** Must be called once, when the holder can no longer answer or write. */
  release(): void;
}

/** The function that releases the lock. */
type Outcome = (() => void) | "busy";

interface DenoFiles {
  openSync(
    path: string,
    options: { read: true; write: boolean },
  ): { tryLockSync(isExclusive: boolean): boolean; close(): void };
}

/** Never removed, so that successive owners lock the same inode. */
export const MUTEX_NAME = "mutex";

const NONE: KernelLock = { scope: undefined, release() {} };
/** `node:fs` passes these flags on, but does not name them. */
const BSD_EXLOCK = 0x20;
const WINDOWS_EXLOCK = 0x1000_0000;
const WINDOWS_TEMPORARY = 0x40;

/**
 * The types of `statfs` whose locks Linux keeps by itself: ext4, XFS, Btrfs, ZFS, F2FS, bcachefs, tmpfs and overlayfs.
 * Others, such as the shared folders of a virtual machine, have granted one lock twice.
 */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0xf2f52010, 0xca451a4e, 0x1021994, 0x794c7630];

/** As opposed to a missing program, file or permission. Deno gives the numbers of EBADF, ENOLCK, ENOSYS and ENOTSUP. */
const REFUSED_BY_FILE_SYSTEM = /flock failed|ENOLCK|NOTSUP|os error (9|37|38|95)\b/;

let hasWarned = false;
const borrowed = new Map<string, KernelLock>();

/** Declares that the parent thread holds the lock until this thread has ended. */
export function borrowKernelLock(directory: string, scope: string | undefined): void {
  borrowed.set(directory, { ...NONE, scope });
}

/** Without the file, the lease decides alone. So a failure is left to the lease to report. */
export function createMutex(directory: string): void {
  if (process.platform !== "win32") catchError(() => createSmallFile(join(directory, MUTEX_NAME)));
}

/** Never waits, and leaves the directory as it is. Where there is no such lock, it succeeds without a scope. */
export function tryKernelLock(directory: string): KernelLock | "busy" {
  try {
    return borrowed.get(directory) ?? acquire(directory);
  } catch (error) {
    // A sandbox or a file system may refuse any of the calls. The lease then decides alone.
    if (REFUSED_BY_FILE_SYSTEM.test(`${error}`) && !hasWarned) {
      hasWarned = true;
      const text = `the file system of ${directory} refuses a lock (${(error as Error).message.trim()})`;
      process.emitWarning(`viewstamp: ${text}, so another container or host may take over from a paused owner`);
    }
    return NONE;
  }
}

function acquire(directory: string): KernelLock | "busy" {
  const [kernel, identity] = [ownKernel(), identityOf(directory)];
  if (identity === undefined) return NONE;
  // On Windows, nothing else could copy a directory with a locked file.
  const standIn = process.platform === "win32" ? join(tmpdir(), `viewstamp-${identity.replace(":", "-")}`) : undefined;
  const path = standIn ?? join(directory, MUTEX_NAME);
  // A holder keeps its inode in use, so a file that replaces a deleted one has another scope.
  const scopeNow = (): string => `${kernel} ${standIn ?? `${identity} ${identityOf(path)}`}`;
  const scope = scopeNow();
  const release = lock(path);
  // A tool that links equal files may have given another directory the same one.
  if (release === "busy") return standIn === undefined && statSync(path).nlink > 1 ? NONE : release;
  // Bun leaves a worker's descriptors open when it ends, so the lock would outlive its holder.
  if (isMainThread || !("bun" in process.versions))
    return { scope: kernel && isReliable(path) && scope === scopeNow() ? scope : undefined, release };
  release();
  return NONE;
}

/**
 * Whether the lock that is held on `path` excludes others. A runtime may ignore a flag, and a mount may grant anything.
 */
function isReliable(path: string): boolean {
  try {
    if (process.platform === "linux" && !LOCAL_FILE_SYSTEMS.includes(statfsSync(path).type >>> 0)) return false;
    const second = lock(path);
    if (second !== "busy") second();
    return second === "busy";
  } catch {
    return false;
  }
}

function lock(path: string): Outcome {
  const deno = (globalThis as { Deno?: DenoFiles }).Deno;
  if (process.platform === "win32") return byFlags(path, constants.O_CREAT | WINDOWS_EXLOCK | WINDOWS_TEMPORARY);
  if (deno !== undefined) {
    const file = openedForLock((write) => deno.openSync(path, { read: true, write }));
    return keptIfLocked(
      () => file.tryLockSync(true),
      () => file.close(),
    );
  }
  if (/darwin|bsd/.test(process.platform)) return byFlags(path, constants.O_NONBLOCK | BSD_EXLOCK);
  const descriptor = openedForLock((write) => openSync(path, write ? "r+" : "r"));
  return keptIfLocked(
    () => flock(descriptor),
    () => closeSync(descriptor),
  );
}

/** NFSv4 locks a file exclusively only if it is open for writing. Others also let a mere reader lock it. */
function openedForLock<File>(open: (write: boolean) => File): File {
  try {
    return open(true);
  } catch {
    return open(false);
  }
}

function keptIfLocked(tryLock: () => boolean, close: () => void): Outcome {
  let isLocked = false;
  try {
    isLocked = tryLock();
    return isLocked ? close : "busy";
  } finally {
    if (!isLocked) close();
  }
}

/** The lock belongs to the open file, so it stays with this process when the program has exited. */
function flock(descriptor: number): boolean {
  const { status, stderr, error } = spawnSync("flock", ["-xn", "0"], {
    stdio: [descriptor, "ignore", "pipe"],
    // npm puts the programs of packages first in PATH, and a service may have no PATH.
    env: { PATH: ["/usr/bin:/bin", process.env["PATH"]].filter(Boolean).join(":") },
  });
  // BusyBox exits with 1 after any failure, but is silent only about a lock that is held.
  if (status === 0 || (status === 1 && stderr.length === 0)) return status === 0;
  throw error ?? new Error(`flock failed: ${stderr}`);
}

function byFlags(path: string, flags: number): Outcome {
  try {
    const descriptor = openSync(path, flags);
    return () => closeSync(descriptor);
  } catch (error) {
    if (["EAGAIN", "EBUSY"].includes(codeIn(error))) return "busy";
    throw error;
  }
}
