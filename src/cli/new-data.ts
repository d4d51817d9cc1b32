/**
 * Creates the data directories of a new cluster from an old state. Each directory is completed under a temporary name
 * and then renamed.
 * @module
 */

import { existsSync } from "node:fs";
import {
  access,
  chmod,
  chown,
  constants,
  copyFile,
  lchown,
  lstat,
  readdir,
  realpath,
  rename,
  rm,
  rmdir,
  stat,
} from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { ViewstampError } from "../kernel/protocol/errors.ts";
import type { DurableState } from "../kernel/protocol/storage.ts";
import type { ClusterId, Member } from "../kernel/protocol/view.ts";
import { retrying } from "../kernel/storage/exhaustion.ts";
import { isOpenElsewhere, syncDirectory } from "../kernel/storage/file/calls.ts";
import { MUTEX_NAME } from "../kernel/storage/file/kernel-lock.ts";
import { recordedGuard, recordGuard } from "../kernel/storage/file/secured.ts";
import { userOf } from "../kernel/storage/file/user.ts";
import { fileStorage } from "../kernel/storage/file.ts";
import { firstBeside, newBeside } from "../kernel/storage/names.ts";
import { callAsync, runAsync } from "../kernel/storage/steps.ts";
import { systemEnvironment } from "../kernel/time/environment.ts";
import { DEFAULT_SKIP, type NewCluster, writeNewData } from "./offline/new-cluster.ts";

/** A fencing token is a log index times 2^24, and must stay below 2^63. */
const MAX_LOG_INDEX = 2 ** 39;

/** The file that `rm data/*` leaves behind. */
const GIT_IGNORE = ".gitignore";
/** A directory with only these files counts as empty. */
const WITHOUT_DATA = [GIT_IGNORE, MUTEX_NAME];

const NEVER: AbortSignal = new AbortController().signal;

export function newClusterId(): ClusterId {
  return `c${systemEnvironment.randomId()}`;
}

export function newIncarnation(): string {
  return systemEnvironment.randomId();
}

/**
 * The largest default skip, an eighth of all log indexes. Only data that is two years old, or a wrong clock, reaches
 * it.
 */
const MAX_SKIP_FOR_AGE = 2 ** 36;

/**
 * The default number of log indexes to skip. It grows by one for each millisecond since `writtenAt` (Unix time). A
 * second cluster made from the same data therefore starts above the first, if the first commits fewer than 1000 entries
 * a second.
 */
export function skipSince(writtenAt: number): number {
  return DEFAULT_SKIP + Math.min(MAX_SKIP_FOR_AGE, Math.max(0, Math.floor(Date.now() - writtenAt)));
}

/** @throws {ViewstampError} `InvalidInput` if the skip would exhaust the log indexes */
export function checkSkip(last: number, skip: number): void {
  if (last + skip < MAX_LOG_INDEX) return;
  throw new ViewstampError(
    "InvalidInput",
    `skipping ${skip} from log index ${last} leaves no room for fencing tokens; use a smaller --skip, at most ${MAX_LOG_INDEX - last - 1}`,
  );
}

/**
 * Resolves the symbolic links in the path of a directory, which need not exist.
 * @throws {ViewstampError} `InvalidInput` if the directory is not empty
 */
export async function emptyDirectory(directory: string): Promise<string> {
  const found = await readdir(directory).catch((error: { code?: string }) => {
    if (error.code === "ENOENT") return undefined;
    if (error.code === "ENOTDIR") throw new ViewstampError("InvalidInput", `${directory} is not a directory`);
    throw error;
  });
  if (found === undefined) return await missingDirectory(directory);
  if (found.some((name) => !WITHOUT_DATA.includes(name)))
    throw new ViewstampError("InvalidInput", `${directory} is not empty; choose a new or empty directory`);
  return await realpath(directory);
}

async function missingDirectory(directory: string): Promise<string> {
  const link = await lstat(directory).catch(() => undefined);
  if (link === undefined) return resolve(directory);
  throw new ViewstampError(
    "InvalidInput",
    `${directory} is a broken symbolic link; create its target, or choose another directory`,
  );
}

/** Writes all directories before it renames any. After a failure or an abort, none of them remains. */
export async function createDirectories(
  cluster: NewCluster,
  wanted: readonly { readonly directory: string; readonly member: Member }[],
  signal: AbortSignal = NEVER,
): Promise<void> {
  const made: { readonly temporary: string; readonly directory: string }[] = [];
  const named: string[] = [];
  for (const { directory } of wanted) await refuseMountPoint(directory);
  try {
    for (const { directory, member } of wanted) {
      made.push({ temporary: await makeData(firstBeside(resolve(directory)), cluster, member, signal), directory });
    }
    for (const { temporary, directory } of made) {
      if (existsSync(directory)) await inherit(temporary, directory);
      for (const name of WITHOUT_DATA) await rm(join(directory, name), { force: true });
      await renameDirectory(temporary, directory, () => named.push(directory));
    }
    for (const { directory } of made) await discardLeftovers(resolve(directory));
  } catch (error) {
    await discard([...made.map(({ temporary }) => temporary), ...named]);
    throw error;
  }
}

/**
 * Writes the new data, renames the old directory to `oldDirectory`, and moves the new data into its position. An abort
 * before the renames leaves nothing behind. `unlock` releases the old directory's lock, which is a file inside that
 * directory.
 */
export async function replaceData(
  directory: string,
  oldDirectory: string,
  cluster: NewCluster,
  member: Member,
  signal: AbortSignal = NEVER,
  unlock: () => Promise<void> = async () => {},
): Promise<void> {
  await refuseMountPoint(directory);
  const parent = dirname(resolve(directory));
  await access(parent, constants.W_OK).catch((cause: unknown) => {
    const why = `cannot write to ${parent}, where the new data is created next to the old; run this command as root`;
    throw new ViewstampError("StorageFailed", why, { cause });
  });
  const temporary = await makeData(newBeside(resolve(directory)), cluster, member, signal);
  try {
    recordGuard(temporary, recordedGuard(directory));
    await inherit(temporary, directory);
    await unlock();
    await renameDirectory(directory, oldDirectory);
    await renameDirectory(temporary, directory);
  } catch (error) {
    await putBack(directory, oldDirectory, temporary);
    throw error;
  }
  await discardLeftovers(resolve(directory));
}

/**
 * Undoes the renames, including one that took effect but failed to sync. If the old directory cannot be moved back, the
 * new one stays, so that the next start detects the interrupted recovery.
 */
async function putBack(directory: string, oldDirectory: string, temporary: string): Promise<void> {
  if (existsSync(oldDirectory)) {
    if (existsSync(directory)) await rename(directory, temporary);
    await renameDirectory(oldDirectory, directory).catch((error: unknown) => {
      if (!existsSync(directory)) throw error;
    });
  }
  await discard([temporary]);
}

/** The new directory gets the owner, the mode and the `.gitignore` of the old one. */
async function inherit(directory: string, old: string): Promise<void> {
  const { uid, gid, mode } = await stat(old);
  // A link is not followed, because this may run as root on another user's directory.
  const ignore = await lstat(join(old, GIT_IGNORE)).catch(() => undefined);
  if (ignore?.isFile()) await copyFile(join(old, GIT_IGNORE), join(directory, GIT_IGNORE));
  await chmod(directory, mode & 0o777);
  // Only root can give files away.
  if (process.getuid?.() !== 0) return;
  const user = userOf(old);
  for (const name of await readdir(directory)) await lchown(join(directory, name), user.uid, user.gid);
  await chown(directory, uid, gid);
}

/** Removes the temporary directories of killed earlier attempts, which would look like an interrupted recovery. */
async function discardLeftovers(target: string): Promise<void> {
  const prefixes = [newBeside(target), firstBeside(target)].map((path) => basename(path));
  const isOurs = (name: string): boolean =>
    prefixes.some((prefix) => name.startsWith(prefix) && /^[0-9a-f]{16}$/.test(name.slice(prefix.length)));
  const names = await readdir(dirname(target)).catch(() => []);
  // The new data is installed, so a failed clean-up must not fail the command.
  await discard(names.filter(isOurs).map((name) => join(dirname(target), name))).catch(() => {});
}

async function discard(directories: readonly string[]): Promise<void> {
  for (const directory of directories) await rm(directory, { recursive: true, force: true });
}

/** The inode number of a Btrfs subvolume's root. A subvolume looks like a mount point, but can be renamed. */
const SUBVOLUME_INODE = 256;

/**
 * Refuses a mount point before the data is written, which may take hours.
 * @throws {ViewstampError} `InvalidInput`
 */
async function refuseMountPoint(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  const [{ dev, ino }, above] = await Promise.all([stat(directory), stat(dirname(resolve(directory)))]);
  if (dev !== above.dev && ino !== SUBVOLUME_INODE) throw mountError(directory);
}

function mountError(path: string, cause?: unknown): ViewstampError {
  const what = `${path} is a mount point or is in use, so it cannot be renamed; use a directory in it, and move its files there`;
  return new ViewstampError("InvalidInput", what, { cause });
}

/** Returns the path of a temporary directory that is complete and durable. */
async function makeData(prefix: string, cluster: NewCluster, member: Member, signal: AbortSignal): Promise<string> {
  const temporary = prefix + systemEnvironment.randomId();
  try {
    await fill(temporary, abortable(signal, cluster), member);
    signal.throwIfAborted();
    return temporary;
  } catch (error) {
    await discard([temporary]);
    throw error;
  }
}

/** Wraps `cluster` so that reading a snapshot chunk fails once the signal has aborted. That failure ends the write. */
function abortable(signal: AbortSignal, cluster: NewCluster): NewCluster {
  const { snapshot } = cluster;
  if (snapshot === undefined) return cluster;
  const chunk: typeof snapshot.chunk = (index) => {
    signal.throwIfAborted();
    return snapshot.chunk(index);
  };
  return { ...cluster, snapshot: { ...snapshot, chunk } };
}

async function fill(directory: string, cluster: NewCluster, { incarnation }: Member): Promise<void> {
  const storage = fileStorage(directory);
  await callAsync<DurableState>((opened) => storage.open(opened));
  try {
    // First, so that the syncs of the data make the record's name durable too.
    if (cluster.isSecured) recordGuard(directory, { secrets: [], allowAnonymous: false });
    await runAsync(writeNewData(storage, cluster, incarnation));
  } finally {
    await callAsync((closed) => storage.close(closed));
  }
}

/**
 * Renames a directory durably, replacing an empty one at `to`. `renamed` is called before the rename is synced.
 * @throws {ViewstampError} `InvalidInput` for a mount point, such as a container's volume
 */
async function renameDirectory(from: string, to: string, renamed: () => void = () => {}): Promise<void> {
  try {
    await rmdir(to).catch((error: { code?: string }) => {
      if (error.code !== "ENOENT") throw error;
    });
    await retrying(isOpenElsewhere, () => rename(from, to));
    renamed();
  } catch (error) {
    const { code, path = to } = error as NodeJS.ErrnoException;
    if (code !== "EBUSY" && code !== "EXDEV") throw error;
    throw mountError(path, error);
  }
  await syncDirectory(dirname(resolve(to)));
}
