/**
 * Makes data directories of a new cluster from an old state. Each is made whole under a temporary name, then renamed.
 * @module
 */
import { existsSync } from "node:fs";
import {
  access,
  chmod,
  chown,
  constants,
  lstat,
  open,
  readdir,
  realpath,
  rename,
  rm,
  rmdir,
  stat,
} from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { systemEnvironment } from "../entry/environment.ts";
import { DEFAULT_SKIP, type NewCluster, writeNewData } from "../offline/new-cluster.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { DurableState } from "../protocol/storage.ts";
import type { ClusterId, Member } from "../protocol/view.ts";
import { fileStorage } from "../storage/file.ts";
import { firstBeside, newBeside } from "../storage/names.ts";
import { done, got } from "./promised.ts";

/** A fencing token is a place times 2^24 and stays below 2^63. */
const LAST_PLACE = 2 ** 39;

const NEVER: AbortSignal = new AbortController().signal;

/** Nobody has heard of it. */
export function newClusterId(): ClusterId {
  return `c${systemEnvironment.randomId()}`;
}

export function newIncarnation(): string {
  return systemEnvironment.randomId();
}

/** An eighth of all places, reached by data of two years, or by a clock that is wrong. */
const MOST_FOR_AGE = 2 ** 36;

/**
 * How many places later a cluster goes on if nobody says it: one more for each millisecond since the data was written
 * (`writtenAt`, since 1970). So a second cluster made of the same data begins where the first, if it commits less than a
 * thousand entries a second, has not come yet.
 */
export function skipSince(writtenAt: number): number {
  return DEFAULT_SKIP + Math.min(MOST_FOR_AGE, Math.max(0, Math.floor(Date.now() - writtenAt)));
}

/** @throws {ViewstampError} `InvalidInput` if places would come to their end */
export function checkPlaces(last: number, skip: number): void {
  if (last + skip < LAST_PLACE) return;
  throw new ViewstampError(
    "InvalidInput",
    `skipping ${skip} from log index ${last} leaves no room for fencing tokens; use a smaller --skip`,
  );
}

/** The directory that a path leads to, over links; it need not be there. @throws {ViewstampError} `InvalidInput` if it is not empty */
export async function vacantPlace(directory: string): Promise<string> {
  const found = await readdir(directory).catch((error: { code?: string }) => {
    if (error.code === "ENOENT") return undefined;
    if (error.code === "ENOTDIR") throw new ViewstampError("InvalidInput", `${directory} is not a directory`);
    throw error;
  });
  if (found === undefined) return await absentPlace(directory);
  if (found.length > 0)
    throw new ViewstampError("InvalidInput", `${directory} is not empty; choose a new or empty directory`);
  return await realpath(directory);
}

async function absentPlace(directory: string): Promise<string> {
  const link = await lstat(directory).catch(() => undefined);
  if (link === undefined) return resolve(directory);
  throw new ViewstampError(
    "InvalidInput",
    `${directory} is a broken symbolic link; create its target, or choose another directory`,
  );
}

/** Makes all, then gives all their names: if one fails, or all are given up before that, nothing is left of any. */
export async function makeAll(
  cluster: NewCluster,
  wanted: readonly { readonly directory: string; readonly member: Member }[],
  signal: AbortSignal = NEVER,
): Promise<void> {
  const made: { readonly temporary: string; readonly directory: string }[] = [];
  const named: string[] = [];
  for (const { directory } of wanted) await checkPlace(directory);
  try {
    for (const { directory, member } of wanted) {
      made.push({ temporary: await makeData(firstBeside(resolve(directory)), cluster, member, signal), directory });
    }
    for (const { temporary, directory } of made) {
      if (existsSync(directory)) await giveToOwner(temporary, directory);
      await renameDirectory(temporary, directory, () => named.push(directory));
    }
    for (const { directory } of made) await discardRemains(resolve(directory));
  } catch (error) {
    await discard([...made.map(({ temporary }) => temporary), ...named]);
    throw error;
  }
}

/**
 * Makes the data, puts the old aside under another name, and then the new in its place; given up before that it leaves nothing.
 * `letGo` gives back the lock of the old, which is a file in it.
 */
export async function replaceData(
  directory: string,
  kept: string,
  cluster: NewCluster,
  member: Member,
  signal: AbortSignal = NEVER,
  letGo: () => Promise<void> = async () => {},
): Promise<void> {
  await checkPlace(directory);
  const parent = dirname(resolve(directory));
  await access(parent, constants.W_OK).catch((cause: unknown) => {
    const why = `cannot write to ${parent}, where the new data is created next to the old; run this command as root`;
    throw new ViewstampError("StorageFailed", why, { cause });
  });
  const temporary = await makeData(newBeside(resolve(directory)), cluster, member, signal);
  try {
    await giveToOwner(temporary, directory);
    await letGo();
    await renameDirectory(directory, kept);
    await renameDirectory(temporary, directory);
  } catch (error) {
    await putBack(directory, kept, temporary);
    throw error;
  }
  await discardRemains(resolve(directory));
}

/** A name may have been given and not synced. Where the old cannot get its own back, the new stays as a sign of that. */
async function putBack(directory: string, kept: string, temporary: string): Promise<void> {
  if (existsSync(kept)) {
    if (existsSync(directory)) await rename(directory, temporary);
    await renameDirectory(kept, directory).catch((error: unknown) => {
      if (!existsSync(directory)) throw error;
    });
  }
  await discard([temporary]);
}

/** The new directory gets the owner and mode that the operator chose for the old one. */
async function giveToOwner(directory: string, old: string): Promise<void> {
  const { uid, gid, mode } = await stat(old);
  await chmod(directory, mode & 0o777);
  // Only root can give files away.
  if (process.getuid?.() !== 0) return;
  for (const name of await readdir(directory)) await chown(join(directory, name), uid, gid);
  await chown(directory, uid, gid);
}

/** What earlier attempts have left, killed half-way, would be taken for one that was interrupted now. */
async function discardRemains(place: string): Promise<void> {
  const beginnings = [newBeside(place), firstBeside(place)].map((path) => basename(path));
  const isOurs = (name: string): boolean =>
    beginnings.some((beginning) => name.startsWith(beginning) && /^[0-9a-f]{16}$/.test(name.slice(beginning.length)));
  const names = await readdir(dirname(place)).catch(() => []);
  // The new data has its place: whatever cannot be removed is no reason to say that it has not.
  await discard(names.filter(isOurs).map((name) => join(dirname(place), name))).catch(() => {});
}

async function discard(directories: readonly string[]): Promise<void> {
  for (const directory of directories) await rm(directory, { recursive: true, force: true });
}

/** Of the root of each Btrfs subvolume: it looks like a mount point, and can be given another name unless it is one, too. */
const SUBVOLUME = 256;

/** What may take hours to write is not begun for a place that it cannot be given. @throws {ViewstampError} `InvalidInput` */
async function checkPlace(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  const [{ dev, ino }, above] = await Promise.all([stat(directory), stat(dirname(resolve(directory)))]);
  if (dev !== above.dev && ino !== SUBVOLUME) throw mountError(directory);
}

function mountError(path: string, cause?: unknown): ViewstampError {
  const what = `${path} is a mount point or is in use, so it cannot be renamed; use a directory in it, and move its files there`;
  return new ViewstampError("InvalidInput", what, { cause });
}

/** Gives the temporary directory, complete and durable. */
async function makeData(beginning: string, cluster: NewCluster, member: Member, signal: AbortSignal): Promise<string> {
  const temporary = beginning + systemEnvironment.randomId();
  try {
    await fill(temporary, endedBy(signal, cluster), member);
    signal.throwIfAborted();
    return temporary;
  } catch (error) {
    await discard([temporary]);
    throw error;
  }
}

/** The same, but no chunk of its state can be had once the signal has aborted: whatever is being written ends. */
function endedBy(signal: AbortSignal, cluster: NewCluster): NewCluster {
  const { snapshot } = cluster;
  if (snapshot === undefined) return cluster;
  const chunk: typeof snapshot.chunk = (index, found) => {
    if (signal.aborted) found(signal.reason, undefined);
    else snapshot.chunk(index, found);
  };
  return { ...cluster, snapshot: { ...snapshot, chunk } };
}

async function fill(directory: string, cluster: NewCluster, { incarnation }: Member): Promise<void> {
  const storage = fileStorage(directory);
  await got<DurableState>((opened) => storage.open(opened));
  try {
    await done((written) => writeNewData(storage, cluster, incarnation, written));
  } finally {
    await done((closed) => storage.close(closed));
  }
}

/**
 * Gives a directory another name, durably: `renamed` is called before that is sure. An empty directory may be there under it.
 * @throws {ViewstampError} `InvalidInput` for a mount point, as the volume of a container is
 */
async function renameDirectory(from: string, to: string, renamed: () => void = () => {}): Promise<void> {
  try {
    await rmdir(to).catch((error: { code?: string }) => {
      if (error.code !== "ENOENT") throw error;
    });
    await rename(from, to);
    renamed();
  } catch (error) {
    const { code, path = to } = error as NodeJS.ErrnoException;
    if (code !== "EBUSY" && code !== "EXDEV") throw error;
    throw mountError(path, error);
  }
  if (process.platform === "win32") return;
  const parent = await open(dirname(resolve(to)), "r");
  try {
    await parent.sync();
  } finally {
    // Left to the garbage collector it would end a current Node.
    await parent.close();
  }
}
