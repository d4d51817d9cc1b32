/**
 * Where scheduled backups are kept, and the implementation for a directory.
 * @module
 */

import { readdir, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { callAsync } from "../../kernel/storage/steps.ts";
import { syncBackupDirectory } from "../offline/backup.ts";

export interface BackupStore {
  /** The absolute path or the `s3://` address, without a final slash. */
  readonly location: string;
  /** Tells stores apart. Unlike `location`, it differs for buckets of the same name on two servers. */
  readonly id: string;
  /** The local directory in which a backup is written and verified before `add`. */
  readonly stagingDirectory: string;
  /** The names that begin with `prefix`. */
  list(prefix: string, signal: AbortSignal): Promise<string[]>;
  /** Stores a staged file durably, and may move it. `name` never refers to a partial backup. */
  add(name: string, file: string, signal: AbortSignal): Promise<void>;
  /** Resolves to the error if the store will not delete this backup, and rejects if the store is unavailable. */
  remove(name: string, signal: AbortSignal): Promise<Error | undefined>;
}

export function directoryStore(directory: string): BackupStore {
  const disk = fileDisk(directory);
  return {
    location: directory,
    id: directory,
    stagingDirectory: directory,
    list: async (prefix) => (await readdir(directory)).filter((name) => name.startsWith(prefix)),
    add: async (name, file) => {
      await callAsync((next) => disk.rename(basename(file), name, next));
      await syncBackupDirectory(disk);
    },
    remove: (name) =>
      rm(join(directory, name), { force: true }).then(
        () => undefined,
        (refusal: Error) => refusal,
      ),
  };
}
