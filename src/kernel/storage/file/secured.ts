/**
 * Reads and writes the file `secured`, which records that the node was started with a secret. A later start without a
 * secret is then refused, so that a forgotten setting cannot open the node to everyone.
 * @module
 */
import { lstatSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { asStorageError, isGone } from "../errors.ts";
import { temporaryName } from "../names.ts";
import { createSmallFile } from "./user.ts";

const NAME = "secured";

/** How a node's port is protected. */
export interface Guard {
  /** Hashes of the secrets, so that processes which share a directory can check that their secrets agree. */
  readonly secrets: readonly string[];
  readonly allowAnonymous: boolean;
}

/** Access to one directory's `secured` file, for code that must not import the file system. */
export interface GuardRecord {
  read(): Guard | undefined;
  write(guard: Guard | undefined): void;
}

/** The caller must hold the directory's lock. No sync: a torn file counts as secured, and the next start fixes it. */
export function recordGuard(directory: string, guard: Guard | undefined): void {
  const text = JSON.stringify(guard);
  if (text === JSON.stringify(recordedGuard(directory))) return;
  const path = join(directory, NAME);
  try {
    if (guard === undefined) return rmSync(path, { force: true });
    rmSync(temporaryName(path), { force: true });
    createSmallFile(temporaryName(path), () => text);
    renameSync(temporaryName(path), path);
  } catch (error) {
    throw asStorageError(error, directory);
  }
}

export function recordedGuard(directory: string): Guard | undefined {
  const path = join(directory, NAME);
  try {
    const { secrets, allowAnonymous } = JSON.parse(readFileSync(path, "utf8"));
    return { secrets: [...secrets], allowAnonymous: allowAnonymous === true };
  } catch (error) {
    // An unreadable file counts as secured. If the whole directory is unreadable, opening the storage reports that.
    return isGone(error) || !unlessThrown(() => lstatSync(path)) ? undefined : { secrets: [], allowAnonymous: false };
  }
}
