/**
 * Provides `fileStorage`, which stores a replica's log and snapshots durably in a directory.
 * @module
 */

import { ViewstampError } from "../protocol/errors.ts";
import { checkOption, refuseUnknown } from "../protocol/option-checks.ts";
import type { Storage } from "../protocol/storage.ts";
import { afterIteration } from "../time/iteration.ts";
import { fileDisk } from "./file/disk.ts";
import { refuseDoomedPath } from "./file/doomed-paths.ts";
import { inlineWhileFast } from "./file/inline-calls.ts";
import { type GuardRecord, recordedGuard, recordGuard } from "./file/secured.ts";
import { logStorage } from "./log-storage.ts";

/**
 * How many zeros are written ahead of the log, so that a commit need not grow the file. This is enough for thousands of
 * small commits, and syncing the zeros delays one commit by a few milliseconds at most.
 */
const PADDING_BYTES = 512 * 1024;

/** The options of {@link fileStorage}. */
export interface FileStorageOptions {
  /**
   * Syncs small writes on the event loop while the disk is fast, which makes a commit cheaper. A disk that suddenly
   * hangs then stops the whole process, so use it only in a process that runs only the node.
   * @default false
   */
  readonly inlineSync?: boolean | undefined;
}

/**
 * Stores a replica's data in a directory. Acknowledged writes survive crashes and power loss. The replica creates a
 * missing directory when it starts, with mode 0700, and creates files with mode 0600. Existing modes are not changed.
 *
 * Each replica needs its own directory. Starting fails with `DataInUse` if a running process uses the directory. If the
 * operating system cannot tell whether the previous process has exited, the check takes three seconds. Starting fails
 * with `StorageFailed` if the directory is not writable or was written by a newer version of viewstamp.
 *
 * @param directory a path, relative to the working directory or absolute
 * @throws {ViewstampError} `InvalidOptions` if `directory` is not a path
 *
 * @example
 * ```ts
 * import { fileStorage } from "viewstamp/storage/file";
 *
 * const replica = await startReplica({ id: "a", cluster, machine: stock, storage: fileStorage("data/a"), transport });
 * ```
 */
export function fileStorage(directory: string, options?: FileStorageOptions): Storage;
/** This form lets `directories.map(fileStorage)` compile. */
export function fileStorage(directory: string): Storage;
export function fileStorage(directory: string, options?: FileStorageOptions): Storage {
  if (typeof directory !== "string" || directory === "" || directory.includes("\0"))
    throw new ViewstampError("InvalidOptions", 'fileStorage needs the path of a directory, such as "data/a"', {
      data: { directory },
    });
  refuseDoomedPath(directory, "the directory of fileStorage");
  if (typeof options === "object") refuseUnknown({ ...options }, ["inlineSync"], "fileStorage");
  const inlineSync = options?.inlineSync ?? false;
  checkOption(typeof inlineSync === "boolean", "inlineSync", "true or false", inlineSync);
  const guardRecord: GuardRecord = {
    read: () => recordedGuard(directory),
    write: (guard) => recordGuard(directory, guard),
  };
  const storage = logStorage({
    disk: fileDisk(directory, undefined, inlineSync ? inlineWhileFast() : undefined),
    randomId: () => crypto.getRandomValues(new Uint8Array(8)).toHex(),
    defer: afterIteration,
    paddingBytes: PADDING_BYTES,
    keepsPrevious: true,
  });
  return Object.assign(storage, { guardRecord });
}
