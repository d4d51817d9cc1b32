/**
 * A lock on a directory that the kernel keeps while its holder is paused, and ends with it. It adds no file to the
 * directory, so it cannot be deleted, and does not disturb a copy (docs/internals/shared-directory.md).
 * @module
 */
import { spawnSync } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { isMainThread } from "node:worker_threads";
import { codeIn } from "../errors.ts";
import { identityOf, ownKernel } from "./owner.ts";

export interface KernelLock {
  /** Holders with the same scope exclude each other. `undefined` if that cannot be told, or if nothing is held. */
  readonly scope: string | undefined;
  /** Must be called once, when the holder can no longer answer or write. */
  release(): void;
}

/** The function that releases the lock. */
type Outcome = (() => void) | "busy";

interface DenoFiles {
  openSync(path: string): { tryLockSync(isExclusive: boolean): boolean; close(): void };
}

const NONE: KernelLock = { scope: undefined, release() {} };
/** `node:fs` passes these flags on, but does not name them. */
const BSD_EXLOCK = 0x20;
const WINDOWS_EXLOCK = 0x1000_0000;
const WINDOWS_TEMPORARY = 0x40;

const borrowed = new Map<string, KernelLock>();

/** Declares that the parent thread holds the lock until this thread has ended. */
export function borrowKernelLock(directory: string, scope: string | undefined): void {
  borrowed.set(directory, { ...NONE, scope });
}

/** Never waits. Where the system has no such lock, it succeeds without a scope. */
export function tryKernelLock(directory: string): KernelLock | "busy" {
  try {
    return borrowed.get(directory) ?? acquire(directory);
  } catch {
    // A sandbox or a file system may refuse any of the calls. The lease then decides alone.
    return NONE;
  }
}

function acquire(directory: string): KernelLock | "busy" {
  const [kernel, identity] = [ownKernel(), identityOf(directory)];
  if (identity === undefined) return NONE;
  // On Windows, nothing else could list a locked directory, or copy a locked file in it.
  const standIn = process.platform === "win32" ? join(tmpdir(), `viewstamp-${identity.replace(":", "-")}`) : undefined;
  const release = lock(standIn ?? directory);
  if (release === "busy") return release;
  // Bun leaves a worker's descriptors open when it ends, so the lock would outlive its holder.
  if (isMainThread || !("bun" in process.versions))
    return { scope: kernel && `${kernel} ${standIn ?? identity}`, release };
  release();
  return NONE;
}

function lock(path: string): Outcome {
  const deno = (globalThis as { Deno?: DenoFiles }).Deno;
  if (process.platform === "win32") return byFlags(path, constants.O_CREAT | WINDOWS_EXLOCK | WINDOWS_TEMPORARY);
  if (deno !== undefined) {
    const file = deno.openSync(path);
    return keptIfLocked(
      () => file.tryLockSync(true),
      () => file.close(),
    );
  }
  if (/darwin|bsd/.test(process.platform)) return byFlags(path, constants.O_NONBLOCK | BSD_EXLOCK);
  const descriptor = openSync(path, "r");
  return keptIfLocked(
    () => flock(descriptor),
    () => closeSync(descriptor),
  );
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
  const open = (): number | "busy" => {
    try {
      return openSync(path, flags);
    } catch (error) {
      if (["EAGAIN", "EBUSY"].includes(codeIn(error))) return "busy";
      throw error;
    }
  };
  const descriptor = open();
  if (descriptor === "busy") return descriptor;
  const excludesOthers = (): boolean => {
    const second = open();
    if (second === "busy") return true;
    closeSync(second);
    throw new Error("the runtime ignores O_EXLOCK");
  };
  return keptIfLocked(excludesOthers, () => closeSync(descriptor));
}
