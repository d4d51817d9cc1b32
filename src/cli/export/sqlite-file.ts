/**
 * A new SQLite file, which has its name only once it is complete and durable.
 * @module
 */
import { type FileHandle, lstat, open, rename, rm } from "node:fs/promises";
import { basename, dirname, join, resolve, sep } from "node:path";
import type { DatabaseSync } from "node:sqlite";
import { asStorageError, codeIn } from "../../kernel/storage/errors.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { temporaryName } from "../../kernel/storage/names.ts";
import { checkFreeSpace, SYNC_EVERY_BYTES } from "../../kernel/storage/snapshot-writer.ts";
import { runAsync } from "../../kernel/storage/steps.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { discardLeftovers, taken } from "../backup/file.ts";
import { existingDirectory } from "../commands/log.ts";
import { UsageError } from "../exit-codes.ts";
import { syncBackupDirectory } from "../offline/backup.ts";

/** Like a backup, an export shows all data to any user with access to its file. */
const MODE = 0o600;

/** @throws {UsageError} unless a new database can have this name */
export async function checkUnused(file: string): Promise<void> {
  if (file.endsWith("/") || file.endsWith(sep)) throw new UsageError(`${file} names a directory; give a file name`);
  await existingDirectory(dirname(file));
  // SQLite would apply the journal of an earlier database to the new one.
  for (const path of [file, `${file}-journal`, `${file}-wal`])
    if (await lstat(path).catch(() => undefined)) throw taken(path);
}

/** `fill` calls `pause` between short pieces of work. That rejects once the signal is aborted or the disk is nearly full. */
export async function writeDatabase<Result>(
  file: string,
  signal: AbortSignal,
  fill: (database: DatabaseSync, pause: () => Promise<void>) => Promise<Result>,
): Promise<Result> {
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const directory = dirname(resolve(file));
  const disk = fileDisk(directory);
  const temporary = join(directory, temporaryName(`${basename(file)}-${systemEnvironment.randomId()}`));
  const made: string[] = [];
  const create = async (path: string): Promise<FileHandle> => {
    const handle = await open(path, "wx", MODE);
    made.push(path);
    return handle;
  };
  const write = async (): Promise<Result> => {
    await using handle = await create(temporary);
    let synced = 0;
    // A node's log may share this disk. One large sync would stall that log, and a full disk would stop the node.
    const pause = async (): Promise<void> => {
      const { size } = await handle.stat();
      signal.throwIfAborted();
      if (size - synced < SYNC_EVERY_BYTES) return;
      synced = size;
      await handle.sync();
      await runAsync(checkFreeSpace(disk));
    };
    using database = new DatabaseSync(temporary);
    // A failure discards the whole file, so it needs no journal on disk. New pages take none in memory.
    database.exec("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; BEGIN");
    const result = await fill(database, pause);
    database.exec("COMMIT");
    await handle.sync();
    return result;
  };
  try {
    // Of two exports that run at once, only one could succeed.
    await discardLeftovers(file);
    const result = await write();
    signal.throwIfAborted();
    // A rename would replace a file that has appeared meanwhile, so the name is claimed first.
    await (await create(file)).close();
    await rename(temporary, file);
    await syncBackupDirectory(disk);
    return result;
  } catch (error) {
    for (const path of made) await rm(path, { force: true });
    if (codeIn(error) === "EEXIST") throw taken(file);
    throw /^E[A-Z_]+$/.test(codeIn(error)) ? asStorageError(error, file) : error;
  }
}
