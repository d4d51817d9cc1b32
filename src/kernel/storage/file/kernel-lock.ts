/**
 * Locks a data directory with the operating system's file lock. This lock stays held while its process is paused, and
 * is released when the process dies. The lock is taken on an empty file, because users' scripts may lock the directory
 * itself (docs/internals/storage.md).
 *
 * A listening socket could not serve as the lock. A refused connection does not prove the owner dead, because the owner
 * may be on another host or VM. The code for macOS and BSD is not tested, and neither are locks on NFS.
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
   * Identifies the host and the locked file. Two processes with the same scope certainly exclude each other.
   * `undefined` if the lock is not known to be reliable, or if no lock is held.
   */
  readonly scope: string | undefined;
  /** Must be called once, when the holder can no longer answer or write. */
  release(): void;
}

/** The function that releases the lock, or "busy" if another process holds it. */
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
 * The `statfs` types with reliable locks on Linux: ext4, XFS, Btrfs, ZFS, F2FS, bcachefs, tmpfs and overlayfs. Others,
 * such as a virtual machine's shared folders, have been seen to grant one lock to two processes.
 */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0xf2f52010, 0xca451a4e, 0x1021994, 0x794c7630];

/** Matches errors of a file system without locks. Deno reports EBADF, ENOLCK, ENOSYS and ENOTSUP by number. */
const REFUSED_BY_FILE_SYSTEM = /flock failed|ENOLCK|NOTSUP|os error (9|37|38|95)\b/;

let hasWarned = false;
const borrowed = new Map<string, KernelLock>();

/** Declares that the parent thread holds the lock until this thread has ended. */
export function borrowKernelLock(directory: string, scope: string | undefined): void {
  borrowed.set(directory, { ...NONE, scope });
}

/** Creates the file to lock. Errors are ignored: the lease (`lease.ts`) works without it, and reports disk errors. */
export function createMutex(directory: string): void {
  if (process.platform !== "win32") catchError(() => createSmallFile(join(directory, MUTEX_NAME)));
}

/** Tries to lock without waiting or creating files there. If locks are unsupported, it succeeds without a scope. */
export function tryKernelLock(directory: string): KernelLock | "busy" {
  try {
    return borrowed.get(directory) ?? acquire(directory);
  } catch (error) {
    // A sandbox or a file system may refuse any of the calls. Only the lease then protects the directory.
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
  // On Windows a locked file would make the directory impossible to copy, so lock a file in the temp folder.
  const standIn = process.platform === "win32" ? join(tmpdir(), `viewstamp-${identity.replace(":", "-")}`) : undefined;
  const path = standIn ?? join(directory, MUTEX_NAME);
  // A locked inode cannot be reused, so if the file is deleted and recreated, the scope changes.
  const scopeNow = (): string => `${kernel} ${standIn ?? `${identity} ${identityOf(path)}`}`;
  const scope = scopeNow();
  const release = lock(path);
  // A deduplication tool may have hard-linked this file to that of another directory, so "busy" proves nothing.
  if (release === "busy") return standIn === undefined && statSync(path).nlink > 1 ? NONE : release;
  // Bun does not close a worker's descriptors when the worker ends, so the lock would outlive its holder.
  if (isMainThread || !("bun" in process.versions))
    return { scope: kernel && isReliable(path) && scope === scopeNow() ? scope : undefined, release };
  release();
  return NONE;
}

/** True if the lock held on `path` really excludes others. Some runtimes and mounts grant every request. */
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

/** NFSv4 locks a file exclusively only if it is open for writing. Elsewhere, read access is enough. */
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

/** Runs the program `flock`. The lock belongs to the open file, so this process keeps it after the program exits. */
function flock(descriptor: number): boolean {
  const { status, stderr, error } = spawnSync("flock", ["-xn", "0"], {
    stdio: [descriptor, "ignore", "pipe"],
    // npm puts the programs of packages first in PATH, and a service may have no PATH.
    env: { PATH: ["/usr/bin:/bin", process.env["PATH"]].filter(Boolean).join(":") },
  });
  // BusyBox exits with 1 after any failure, but prints nothing only if another process holds the lock.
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
