/**
 * Copies a cluster's state into a backup file or a stream, and checks such a file.
 * @module
 */

import { readdir, rm, stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { requiresCredential } from "../../hosting/host/guard.ts";
import { type DownloadedState, downloadState } from "../../kernel/client/admin/backup.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { asStorageError, Corruption, codeIn, OtherKind } from "../../kernel/storage/errors.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { recordedGuard } from "../../kernel/storage/file/secured.ts";
import { temporaryName } from "../../kernel/storage/names.ts";
import { runAsync } from "../../kernel/storage/steps.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Arguments } from "../arguments.ts";
import { accessOf, type ClusterAccess, timeoutOf } from "../connection.ts";
import { UsageError } from "../exit-codes.ts";
import { type Backup, BackupEncoder, BackupWriter, readBackup } from "../offline/backup.ts";

/** The cluster to copy. `timeoutMs` limits the wait for each chunk. */
export interface BackupSource extends ClusterAccess {
  readonly timeoutMs: number;
  /** The directory by which the node is reached, if any. */
  readonly directory?: string | undefined;
}

/** Passes each chunk of a state to `take`. */
export type CopyState = (take: (chunk: Uint8Array) => Promise<void>, signal?: AbortSignal) => Promise<DownloadedState>;

export function backupSourceOf(args: Arguments): BackupSource {
  return { ...accessOf(args), timeoutMs: timeoutOf(args), ...(args.reached && { directory: args.text("data") }) };
}

export function runningState({ directory, ...source }: BackupSource): CopyState {
  return async (take, signal) => {
    const state = await downloadState({ ...source, environment: systemEnvironment, take, ...(signal && { signal }) });
    // A node without a port may run on a secured directory without the secret.
    return directory !== undefined && requiresCredential(recordedGuard(directory))
      ? { ...state, isSecured: true }
      : state;
  };
}

export function taken(path: string): UsageError {
  return new UsageError(`${path} already exists; choose another name`);
}

/** Removes the temporary files of other saves or exports to this file, whether they were killed or still run. */
export async function discardLeftovers(file: string): Promise<void> {
  const leftover = new RegExp(`^${RegExp.escape(basename(file))}-[0-9a-f]{16}${RegExp.escape(temporaryName(""))}$`);
  // The caller needs no right to list the directory, or to remove another user's file.
  for (const name of await readdir(dirname(file)).catch(() => []))
    if (leftover.test(name)) await rm(join(dirname(file), name)).catch(() => {});
}

/** The file appears only once it is complete and durable. */
export async function saveToFile(file: string, copy: CopyState, signal: AbortSignal): Promise<DownloadedState> {
  const savedAt = Date.now();
  const writer = new BackupWriter(fileDisk(dirname(resolve(file))), basename(file), systemEnvironment.randomId());
  const written = (part: Promise<void>): Promise<void> =>
    part.catch(async (error: unknown) => {
      // Another save has finished first, and removed this one's temporary file.
      if (codeIn(error) === "ENOENT" && (await sizeOf(file)) !== undefined) throw taken(file);
      throw asStorageError(error, file);
    });
  let writing: Promise<void> = Promise.resolve();
  const take = (chunk: Uint8Array): Promise<void> => {
    writing = written(writer.chunk(chunk));
    return writing;
  };
  try {
    await written(writer.begin());
    const copied = await copy(take, signal);
    const { at, clusterId, machines, isSecured } = copied;
    await written(writer.finish({ clusterId, at, savedAt, machines }, isSecured));
    // Not earlier: each save of a timer could then end the one before it, and none would finish.
    await discardLeftovers(file);
    return copied;
  } catch (error) {
    // Report the first error, not those of the clean-up. The last write must finish before the file is closed.
    await writing.catch(() => {});
    await writer.abandon().catch(() => {});
    throw error;
  }
}

/**
 * Writes nothing before the first chunk arrives. A stream that breaks off lacks its end block, so it never verifies.
 */
export async function saveToStream(
  write: (bytes: Uint8Array) => void,
  copy: CopyState,
): Promise<DownloadedState & { readonly bytes: number }> {
  const savedAt = Date.now();
  const encoder = new BackupEncoder(systemEnvironment.randomId());
  let bytes = 0;
  const append = (block: Uint8Array): void => {
    for (const part of bytes === 0 ? [encoder.head(), block] : [block]) {
      write(part);
      bytes += part.length;
    }
  };
  const take = async (chunk: Uint8Array): Promise<void> => append(encoder.chunk(chunk));
  const copied = await copy(take);
  const { at, clusterId, machines, isSecured } = copied;
  append(encoder.end({ clusterId, at, savedAt, machines }, isSecured));
  return { ...copied, bytes };
}

/**
 * Reads the whole file and checks every block. `label` names the file in errors.
 * @throws {Corruption} if the file is corrupt or incomplete
 */
export async function verifyFile(file: string, label: string = file): Promise<Backup> {
  const bytes = await sizeOf(file);
  if (bytes === undefined) throw new UsageError(`there is no file ${label}`);
  const disk = fileDisk(dirname(resolve(file)));
  return await runAsync(readBackup(disk, basename(file), bytes)).catch((error: unknown) => {
    if (error instanceof OtherKind) {
      const text = `${label} is a ${error.kind} file from a data directory, not a backup from "viewstamp snapshot save"`;
      throw new ViewstampError("InvalidInput", text);
    }
    throw error instanceof Corruption ? error : asStorageError(error, label);
  });
}

/** `undefined` if the file does not exist. */
export async function sizeOf(file: string): Promise<number | undefined> {
  const found = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT" || error.code === "ENOTDIR") return undefined;
    throw error;
  });
  if (found !== undefined && !found.isFile()) throw new ViewstampError("InvalidInput", `${file} is not a regular file`);
  return found?.size;
}
