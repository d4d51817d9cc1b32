/**
 * Wrappers around `node:fs` that retry and complete partial operations.
 * @module
 */
import * as fs from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import type { Done } from "../../protocol/storage.ts";
import type { Callback } from "../disk.ts";
import { codeIn, isGone } from "../errors.ts";
import { isOutOfDescriptors, retrying } from "../exhaustion.ts";

/** Non-blocking, so that opening a named pipe fails at once instead of waiting for a writer. */
export const READ: number = fs.constants.O_RDONLY | (fs.constants.O_NONBLOCK ?? 0);

/** The data holds everything that clients stored, so only its owner may read it. Applied at creation only. */
export const DIRECTORY_MODE = 0o700;
export const FILE_MODE = 0o600;

/** Windows refuses to open, rename or remove a file that another program has open, such as a virus scanner. */
export function isOpenElsewhere(error: unknown): boolean {
  return process.platform === "win32" && ["EBUSY", "EPERM", "EACCES"].includes(codeIn(error));
}

export function openFile(path: string, flags: number | "r+" | "wx", done: Callback<number>): void {
  retrying(
    (error) => isOutOfDescriptors(error) || isOpenElsewhere(error),
    (opened) =>
      fs.open(path, flags, FILE_MODE, (error, descriptor) =>
        opened(error ?? undefined, error === null ? descriptor : undefined),
      ),
    done,
  );
}

/** `undefined` if the path does not exist. A dangling link has size 0: it exists but cannot be read. */
export function sizeOf(path: string, done: Callback<number>): void {
  fs.stat(path, (error, stats) => {
    if (error === null) return done(undefined, stats.size);
    if (!isGone(error)) return done(error, undefined);
    fs.lstat(path, (fault) => {
      if (fault === null) done(undefined, 0);
      else done(isGone(fault) ? undefined : fault, undefined);
    });
  });
}

/** Repeats the read, because `fs.read` may return fewer bytes than requested before the end of the file. */
export function readFully(
  descriptor: number,
  target: Uint8Array,
  had: number,
  offset: number,
  done: Callback<Uint8Array>,
): void {
  if (had === target.length) return done(undefined, target);
  fs.read(descriptor, target, had, target.length - had, offset + had, (error, count) => {
    if (error !== null) done(error, undefined);
    else if (count === 0) done(undefined, target.subarray(0, had));
    else readFully(descriptor, target, had + count, offset, done);
  });
}

export function syncDirectory(path: string, done: Done): void {
  // Windows cannot sync a directory; its file system journals renames.
  if (process.platform === "win32") return void setImmediate(() => done(undefined));
  openFile(path, READ, (error, descriptor) => {
    if (descriptor === undefined) return done(error);
    fs.fsync(descriptor, (fault) => {
      fs.close(descriptor, (failure) => done(fault ?? failure ?? undefined));
    });
  });
}

/** Syncs `path` and its ancestors up to `last` or the root, which makes newly created directories durable. */
export function syncUpwards(path: string, last: string | undefined, done: Done): void {
  syncDirectory(path, (error) => {
    if (error !== undefined || path === last || path === dirname(path)) done(error);
    else syncUpwards(dirname(path), last, done);
  });
}
