/**
 * Lists and reads the files that say which process owns a data directory. The owner writes `owner-N` once, and rewrites
 * `lock-N` regularly. An `owner-N` alone does not mean that the lock was released: `lock-N` was deleted by mistake.
 * @module
 */
import { lstatSync, readdirSync, readFileSync, statSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import { isGone } from "../errors.ts";

const NAME = /^(lock|owner)-(\d{1,15})$/;

export interface LockFile {
  readonly kind: "lock" | "owner";
  readonly number: number;
  readonly path: string;
  readonly text: string;
}

export function isLockName(name: string): boolean {
  return NAME.test(name);
}

export function isLockAbove(number: number, name: string): boolean {
  return Number(NAME.exec(name)?.[2]) > number;
}

/** Returns the lock and owner files, in ascending order of their numbers. */
export function locksIn(directory: string): LockFile[] {
  return readdirSync(directory)
    .flatMap((name) => {
      const [, kind, digits] = NAME.exec(name) ?? [];
      const path = join(directory, name);
      const text = kind && read(path);
      return text === undefined ? [] : [{ kind: kind as LockFile["kind"], number: Number(digits), path, text }];
    })
    .sort((a, b) => a.number - b.number);
}

export function isAmong(files: readonly LockFile[], { path, text }: LockFile): boolean {
  return files.some((one) => one.path === path && one.text === text);
}

/** `undefined` if the file is gone. */
function read(path: string): string | undefined {
  checkKind(path);
  try {
    // Do not open an empty file: it may still belong to root, if a root process was killed while creating it.
    return statSync(path).size === 0 ? "" : readFileSync(path, "utf8");
  } catch (error) {
    if (isGone(error)) return undefined;
    throw error;
  }
}

/** Throws unless `path` is a regular file or absent. A named pipe would block, and a dangling link is unwritable. */
function checkKind(path: string): void {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found?.isFile() === true) return;
  if (found === undefined && lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return;
  const what = `${path} is named like a lock file but is not a regular file. Move it out of the data directory`;
  throw new ViewstampError("StorageFailed", what);
}

export function remove(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}
