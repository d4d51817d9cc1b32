/**
 * Makes sure that only one process uses a data directory (docs/internals/storage.md has the argument). A process first
 * takes the operating system's file lock. That lock does not work everywhere, so the process also examines the lock
 * files. If their owner is known to be dead, it takes over at once. If the owner cannot be seen, as in another
 * container, it waits until the owner stops renewing its lock file.
 *
 * Lock files have increasing numbers. To take over, a process creates a file with a higher number. It then checks that
 * no other process has done so. So two processes that find the same dead owner cannot both win.
 *
 * An owner may pause between checking its lock and writing. The write may then land after a takeover. So a successor
 * *seizes* the directory unless the old owner is proved dead. It starts a new log segment, replaces the watermark file,
 * and removes the old owner's temporary files.
 *
 * One case is assumed not to happen. An owner pauses just before it deletes an unfinished snapshot. It resumes after
 * two more takeovers, when a new file has the same name.
 * @module
 */

import { realpathSync } from "node:fs";
import { join } from "node:path";
import { hasCode, ViewstampError } from "../../protocol/errors.ts";
import type { Done } from "../../protocol/storage.ts";
import { asStorageError, codeIn } from "../errors.ts";
import { MAX_RETRIES, RETRY_MS } from "../exhaustion.ts";
import { catchError } from "../steps.ts";
import { isOpenElsewhere } from "./calls.ts";
import { type CallDisk, onThreadPool } from "./inline-calls.ts";
import { createMutex, type KernelLock, tryKernelLock } from "./kernel-lock.ts";
import { clocks, Lease, LOCK_TIMES, type LockTimes, lockText } from "./lease.ts";
import { isAmong, isLockAbove, type LockFile, locksIn, remove } from "./lock-files.ts";
import { nameOf, type Owner, ownerIn, placeOf, thisProcess, type Verdict, verdictOn } from "./owner.ts";
import { monotonicClock, setTimeout, wallClock } from "./timers.ts";
import { createSmallFile } from "./user.ts";

const ATTEMPTS = 100;
const POLLS_PER_WATCH = 12;
const FIRST_POLL_MS = 5;
/** The wait between attempts at the OS lock grows to this multiple of an attempt's duration. */
const MAX_PAUSE_FACTOR = 32;
/** The most `owner-N` files of earlier owners to keep. A process that is killed in every start would pile them up. */
const MAX_SEIZED_OWNERS = 16;

/** A lock that is held. */
export interface DirectoryLock {
  /** True if the previous owner is not known to have exited, so its pending writes may still reach the directory. */
  readonly isSeized: boolean;
  readonly number: number;
  /** Call once the log is in a new segment, which no earlier owner has open. Until then, the next owner seizes too. */
  leftSeizedSegment(): void;
  /** See `Storage.mayAnswer`. */
  mayAnswer(resume: () => void): boolean;
  /** Must precede every write. Calls back, usually at once, with `DataInUse` if the lock is lost. */
  confirm(done: Done): void;
  /** Calls back when the lock is found to be lost. Another process may then be acting as this node. */
  onLoss(listener: (loss: Error) => void): void;
  release(done: Done): void;
}

/** Identifies a lock. Only users that may read the lock file know its `id`. */
export interface LockName {
  readonly number: number;
  readonly id: string;
}

export interface CurrentLock extends LockName {
  readonly owner: Partial<Owner>;
  readonly verdict: Exclude<Verdict, "dead">;
}

/** The directories that this process holds. One process may run several replicas. */
const held = new Map<string, LockName>();
/** The ids of locks that this process has released but failed to remove. */
const givenBack = new Set<string>();
/** For each directory, the lock file that last made this thread's attempt fail, and when it was last renewed. */
const lastSeen = new Map<string, LockFile & { readonly livedAt: number }>();

/** Locks an existing directory, or fails with `DataInUse`. */
export async function lockDirectory(
  directory: string,
  times: LockTimes = LOCK_TIMES,
  call: CallDisk = onThreadPool,
): Promise<DirectoryLock> {
  if (held.has(realpathSync(directory))) throw inUse(directory, "another replica in this process");
  return claiming(directory, times, async (kernel) => {
    const contender = { directory, kernel, times, call };
    for (let count = 0; count < ATTEMPTS; count++) {
      const taken = take(contender, await judge(contender));
      if (taken !== "lost a race") return taken;
    }
    throw inUse(directory, "other processes that keep locking it");
  });
}

/** Takes only the OS lock on the directory, or fails with `DataInUse`. */
export function claimDirectory(directory: string): Promise<KernelLock> {
  return claiming(directory, LOCK_TIMES, async (kernel) => kernel);
}

/** Takes the OS lock and calls `use`. The lock stays held unless `use` fails. */
async function claiming<T>(directory: string, times: LockTimes, use: (kernel: KernelLock) => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    const seen = lastSeen.get(directory);
    let kernel: KernelLock | undefined;
    try {
      createMutex(directory);
      kernel = await awaitKernelLock(directory, times);
      if (seen !== undefined) recallIfVanished(directory, seen, kernel);
      return await use(kernel);
    } catch (error) {
      kernel?.release();
      if (!isOpenElsewhere(error) || retries === MAX_RETRIES) throw error;
    }
    await sleep(RETRY_MS);
  }
}

/** A lock file that vanished since the last attempt may have been deleted by hand. A new `owner-N` forces a wait. */
function recallIfVanished(directory: string, seen: LockFile, kernel: KernelLock): void {
  lastSeen.delete(directory);
  const { pid, home, kernel: scope } = ownerIn(seen.text);
  if ((scope !== undefined && scope === kernel.scope) || locksIn(directory).some(({ number }) => number >= seen.number))
    return;
  // Omit the start time, so that the owner never counts as alive: it may have closed the directory and kept running.
  const error = catchError(() =>
    createSmallFile(join(directory, `owner-${seen.number}`), () => JSON.stringify({ pid, home })),
  );
  if (error !== undefined && codeIn(error) !== "EEXIST") throw error;
}

function refusedBy(directory: string, file: LockFile | undefined, livedAt: number = -Infinity): ViewstampError {
  if (file === undefined) return inUse(directory, "a process that holds the kernel's lock on it");
  const seen = { ...file, livedAt };
  lastSeen.set(directory, seen);
  setTimeout(() => lastSeen.get(directory) === seen && lastSeen.delete(directory), LOCK_TIMES.watchMs).unref();
  return inUse(directory, nameOf(ownerIn(file.text)));
}

/**
 * Waits up to `watchMs` for the OS lock, unless its holder is seen to be alive: it may be exiting, or only checking. An
 * attempt may fork, which is slow in a large process, so attempts back off, and are skipped while the owner renews.
 */
async function awaitKernelLock(directory: string, { watchMs }: LockTimes): Promise<KernelLock> {
  const seen = lastSeen.get(directory);
  let files = locksIn(directory);
  const isRenewed = seen !== undefined && files.some((file) => file.path === seen.path && verdictIn(file) !== "dead");
  let tryAt = isRenewed ? seen.livedAt + watchMs / 4 : -Infinity;
  for (let waitedMs = 0, tries = 0, before = files; ;) {
    const living = files.find((file) => verdictIn(file) === "alive" || !isAmong(before, file));
    const now = monotonicClock.now();
    if (living !== undefined) throw refusedBy(directory, living, verdictIn(living) === "alive" ? undefined : now);
    if (now >= tryAt || files.length < before.length || waitedMs >= watchMs) {
      const kernel = tryKernelLock(directory);
      if (kernel !== "busy") return kernel;
      tryAt = now + (monotonicClock.now() - now) * Math.min(4 ** tries++, MAX_PAUSE_FACTOR);
    }
    if (waitedMs >= watchMs) break;
    const ms = Math.min(FIRST_POLL_MS + waitedMs / 2, watchMs / POLLS_PER_WATCH);
    await sleep(ms);
    waitedMs += ms;
    [before, files] = [files, locksIn(directory)];
  }
  const holder = files.findLast((file) => verdictIn(file) !== "dead");
  throw refusedBy(directory, holder);
}

/** Describes the lock's holder for a message, or returns `undefined` if there is none. Changes nothing. */
export async function holderOf(directory: string, times: LockTimes = LOCK_TIMES): Promise<string | undefined> {
  try {
    const kernel = await awaitKernelLock(directory, times);
    // `judge` reads the files synchronously. Release the OS lock before its wait, which must not block a node's start.
    const watch = judge({ directory, kernel, times });
    kernel.release();
    await watch;
    return undefined;
  } catch (error) {
    if (!hasCode(error, "DataInUse")) throw error;
    return `${(error as ViewstampError).data?.["holder"]}`;
  }
}

/** The lock that this thread holds on a directory. @throws {ViewstampError} `StorageFailed` */
export function ownLock(directory: string): LockName | undefined {
  try {
    return held.get(realpathSync(directory));
  } catch (error) {
    throw asStorageError(error, directory);
  }
}

/** The newest lock, unless it is known to be stale. It does not wait for a renewal, and throws the disk's errors. */
export function currentLock(directory: string): CurrentLock | undefined {
  const lock = locksIn(directory).findLast(({ kind }) => kind === "lock");
  if (lock === undefined) return undefined;
  const [owner, verdict] = [ownerIn(lock.text), verdictIn(lock)];
  if (verdict === "dead" || typeof owner.id !== "string") return undefined;
  return { number: lock.number, id: owner.id, owner, verdict };
}

/** Removes the lock files of a thread that has ended. They name this process, so they would look alive. */
export function removeLocksOfThread(directory: string, thread: number): void {
  const { pid, home } = thisProcess();
  // Without a known pid namespace, an owner in another container could have the same pid and thread id.
  if (home === undefined) return;
  try {
    for (const { path, text } of locksIn(directory)) {
      const owner = ownerIn(text);
      if (owner.pid === pid && owner.home === home && owner.thread === thread) remove(path);
    }
  } catch {
    // The next attempt to lock the directory reports what is wrong with it.
  }
}

interface Contender {
  readonly directory: string;
  readonly kernel: KernelLock;
  readonly times: LockTimes;
  readonly call: CallDisk;
}

/** Lock files whose owners can no longer answer. */
interface Stale {
  readonly files: readonly LockFile[];
  /** The files whose owners are not known to have exited, including files that have vanished since. */
  readonly doubtful: readonly LockFile[];
}

/** Fails with `DataInUse` if any lock file has a live owner. */
async function judge({ directory, kernel, times }: Omit<Contender, "call">): Promise<Stale> {
  const found = locksIn(directory);
  for (let files = found, polls = 0; ;) {
    const living = files.find((file) => !isAmong(found, file) || verdictIn(file) === "alive");
    if (living !== undefined) throw refusedBy(directory, living, monotonicClock.now());
    // A process that was in the middle of dying may have ended by now.
    const doubtful = found.filter((file) => verdictIn(file, kernel) !== "dead");
    if (doubtful.length === 0 || polls === POLLS_PER_WATCH) return { files, doubtful };
    await sleep(times.watchMs / POLLS_PER_WATCH);
    const now = locksIn(directory);
    // A file may have been renewed just before it vanished, so the watch begins again.
    polls = now.length < files.length ? 0 : polls + 1;
    files = now;
  }
}

function take(
  { directory, kernel, times, call }: Contender,
  { files, doubtful }: Stale,
): DirectoryLock | "lost a race" {
  // The lease counts from before its file exists, because this process may be paused at any line.
  const began = clocks();
  const real = realpathSync(directory);
  // Never reuse a number, even if no lock is left: a paused former owner may be about to write to its old file.
  const number = Math.max((files.at(-1)?.number ?? 0) + 1, wallClock.now());
  const [path, ownerPath] = [join(directory, `lock-${number}`), join(directory, `owner-${number}`)];
  const id = crypto.randomUUID();
  const self = { ...thisProcess(), kernel: kernel.scope };
  const ownerAt = (file: string): Owner => ({ ...self, place: placeOf(file) });
  const seizedOwners = doubtful.filter(({ kind }) => kind === "owner").slice(-MAX_SEIZED_OWNERS);
  // This ignores the OS lock, which may shorten the wait but is not trusted with the log's integrity.
  const isSeized = doubtful.length > 0 || files.some((file) => verdictIn(file) !== "dead");
  const made: string[] = [];
  const isUnchanged = (): boolean => {
    const others = locksIn(directory).filter((file) => !made.includes(file.path));
    return others.length === files.length && others.every((file) => isAmong(files, file));
  };
  let isTaken = false;
  try {
    if (!isUnchanged()) return "lost a race";
    for (const file of [ownerPath, path])
      createSmallFile(file, () => {
        made.push(file);
        return lockText(ownerAt(file), id, 0);
      });
    if (!isUnchanged()) return "lost a race";
    for (const old of files) if (!isAmong(seizedOwners, old)) remove(old.path);
    isTaken = true;
  } catch (error) {
    if (codeIn(error) === "EEXIST") return "lost a race";
    throw error;
  } finally {
    if (!isTaken) for (const file of made) giveBack(file, id);
  }
  held.set(real, { number, id });
  const lease = new Lease(path, ownerAt(path), id, began, times, call, (name) => isLockAbove(number, name));
  return {
    isSeized,
    number,
    leftSeizedSegment() {
      // Errors are harmless: a leftover file only makes the next owner wait.
      for (const old of seizedOwners) catchError(() => remove(old.path));
    },
    mayAnswer: (resume) => lease.mayAnswer(resume),
    confirm: (done) => lease.confirm(done),
    onLoss: (listener) => lease.onLoss(listener),
    release: (done) =>
      lease.end((error) => {
        held.delete(real);
        giveBack(ownerPath, id);
        kernel.release();
        // The lock file may still exist, or reappear if its directory was moved away and back.
        if (error !== undefined || lease.isLost) givenBack.add(id);
        done(error);
      }),
  };
}

function giveBack(path: string, id: string): void {
  try {
    remove(path);
  } catch {
    givenBack.add(id);
  }
}

/** Judges whether the file's owner is alive. Pass `kernel` only if that lock was held while the file was read. */
function verdictIn({ path, text }: LockFile, kernel?: KernelLock): Verdict {
  const isGivenBack = [...givenBack].some((id) => text.includes(id));
  return isGivenBack ? "dead" : verdictOn(path, ownerIn(text), kernel?.scope);
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function inUse(directory: string, owner: string): ViewstampError {
  return new ViewstampError(
    "DataInUse",
    `${directory} is in use by ${owner}. Stop it first, or give this replica its own directory`,
    { data: { directory, holder: owner } },
  );
}
