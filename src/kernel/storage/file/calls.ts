/**
 * Wraps the functions of `node:fs` for the file storage. The wrappers retry after transient errors, and continue a
 * partial read or write until it is complete.
 * @module
 */

import * as fs from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import type { Callback } from "../disk.ts";
import { codeIn, isGone } from "../errors.ts";
import { isOutOfDescriptors, retrying } from "../exhaustion.ts";
import { flushDriveCache } from "./drive-cache.ts";
import { queueMicrotask } from "./timers.ts";

/** Non-blocking, so that opening a named pipe fails at once instead of waiting for a writer. */
export const READ: number = fs.constants.O_RDONLY | (fs.constants.O_NONBLOCK ?? 0);

/** The data contains everything that clients stored, so only its owner may read it. Applied at creation only. */
export const DIRECTORY_MODE = 0o700;
export const FILE_MODE = 0o600;

/** Windows refuses to open, rename or remove a file that another program has open, such as a virus scanner. */
export function isOpenElsewhere(error: unknown): boolean {
  return process.platform === "win32" && ["EBUSY", "EPERM", "EACCES"].includes(codeIn(error));
}

export type FsCallback<T> = (error: Error | null, value?: T) => void;

/** Awaits a function of `node:fs`. `node:fs/promises` is avoided because it has no plain file descriptors. */
export function fsCall<T = void>(operation: (done: FsCallback<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => operation((error, value) => (error ? reject(error) : resolve(value as T))));
}

/** Calls `done` outside the promise, so that an exception in `done` is not turned into a rejection. */
export function callBack<T>(promise: Promise<T>, done: Callback<T>): void {
  promise.then(
    (value) => queueMicrotask(() => done(undefined, value)),
    (error) => queueMicrotask(() => done(error, undefined)),
  );
}

export function openFile(path: string, flags: number | "r+" | "wx"): Promise<number> {
  return retrying(
    (error) => isOutOfDescriptors(error) || isOpenElsewhere(error),
    () => fsCall<number>((done) => fs.open(path, flags, FILE_MODE, done)),
  );
}

/** Closes the file when `work` has ended, and reports an error from closing only if `work` succeeded. */
export async function closeAfter<T>(descriptor: number, work: Promise<T>): Promise<T> {
  const close = (): Promise<void> => fsCall((done) => fs.close(descriptor, done));
  await work.then(close, () => close().catch(() => {}));
  return work;
}

/** `undefined` if the path does not exist. A dangling link has size 0: it exists but cannot be read. */
export async function sizeOf(path: string): Promise<number | undefined> {
  const stats = await fsCall<fs.Stats>((done) => fs.stat(path, done)).catch(unlessGone);
  if (stats !== undefined) return stats.size;
  const link = await fsCall<fs.Stats>((done) => fs.lstat(path, done)).catch(unlessGone);
  return link && 0;
}

export function unlessGone(error: unknown): undefined {
  if (!isGone(error)) throw error;
}

/** Repeats the read, because `fs.read` may return fewer bytes than requested before the end of the file. */
export async function readFully(descriptor: number, offset: number, length: number): Promise<Uint8Array> {
  const target = new Uint8Array(length);
  for (let had = 0; had < length;) {
    const count = await fsCall<number>((done) => fs.read(descriptor, target, had, length - had, offset + had, done));
    if (count === 0) return target.subarray(0, had);
    had += count;
  }
  return target;
}

export async function syncDirectory(path: string): Promise<void> {
  // Windows cannot sync a directory; its file system journals renames.
  if (process.platform === "win32") return;
  const descriptor = await openFile(path, READ);
  await closeAfter(
    descriptor,
    fsCall((done) => fs.fsync(descriptor, done)).then(() => flushDriveCache(descriptor)),
  );
}

/** Syncs `path` and its ancestors up to `last` or the root, which makes newly created directories durable. */
export async function syncUpwards(path: string, last: string | undefined): Promise<void> {
  await syncDirectory(path);
  if (path !== last && path !== dirname(path)) await syncUpwards(dirname(path), last);
}
