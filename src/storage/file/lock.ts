/**
 * Decides which process owns a data directory. The kernel's lock comes first (`kernel-lock.ts`). Then the lock files
 * are judged: those of a dead process are taken over at once, and those of an owner that is not visible when they stop
 * being renewed (`lease.ts`). The argument is in docs/internals/shared-directory.md.
 *
 * Lock files have increasing numbers. To take over, a process creates a higher one and then checks that no other
 * process has done so. So two processes that find the same dead owner cannot both win.
 * @module
 */
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers";
import { hasCode, ViewstampError } from "../../protocol/errors.ts";
import type { Done } from "../../protocol/storage.ts";
import type { Callback } from "../disk.ts";
import { codeIn } from "../errors.ts";
import { retrying } from "../exhaustion.ts";
import { errorOf } from "../steps.ts";
import { isOpenElsewhere } from "./calls.ts";
import { type CallDisk, onThreadPool } from "./inline-calls.ts";
import { createMutex, type KernelLock, tryKernelLock } from "./kernel-lock.ts";
import { clocks, Lease, LOCK_TIMES, type LockTimes, lockText } from "./lease.ts";
import { isAmong, isLockAbove, type LockFile, locksIn, remove } from "./lock-files.ts";
import { nameOf, type Owner, originOf, ownerIn, placeOf, thisProcess, type Verdict, verdictOn } from "./owner.ts";
import { createSmallFile } from "./user.ts";

const ATTEMPTS = 100;
const POLLS_PER_WATCH = 12;
const FIRST_POLL_MS = 5;
/** Bounds the files of a process that is killed during each start. */
const MAX_UNFENCED = 16;

/** A lock that is held. */
export interface DirectoryLock {
  /** The previous owner was not seen to end, so its pending writes may still reach the directory. */
  readonly isSeized: boolean;
  readonly number: number;
  /** The log has a new segment, which no previous owner can reach. Until then the next owner must seize it too. */
  fenced(): void;
  /** See `Storage.mayAnswer`. */
  mayAnswer(resume: () => void): boolean;
  /** Must precede every write. Calls back, usually at once, with `DataInUse` if the lock is lost. */
  confirm(done: Done): void;
  /** Calls back when the lock is found to be lost. Another process may then be acting as this node. */
  onLoss(listener: (loss: Error) => void): void;
  release(done: Done): void;
}

/** What tells one lock from all others. Only those who may read the lock file know its `id`. */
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
/** For each directory, the lock file by which this thread has just been refused. */
const lastSeen = new Map<string, LockFile>();

/** Locks an existing directory, or fails with `DataInUse`. */
export function lockDirectory(
  directory: string,
  done: Callback<DirectoryLock>,
  times: LockTimes = LOCK_TIMES,
  call: CallDisk = onThreadPool,
): void {
  const real = failing(() => realpathSync(directory), done);
  if (real === undefined) return;
  if (held.has(real)) return done(inUse(directory, "another replica in this process"), undefined);
  const once = (ended: Callback<DirectoryLock>): void =>
    claimDirectory(
      directory,
      (refusal, kernel) => {
        if (kernel === undefined) return ended(refusal, undefined);
        attempt({ directory, kernel, times, call }, 0, (error, lock) => {
          if (lock === undefined) kernel.release();
          ended(error, lock);
        });
      },
      times,
    );
  retrying(isOpenElsewhere, once, done);
}

/** Takes the kernel's lock in order to own the directory, or fails with `DataInUse`. */
export function claimDirectory(directory: string, done: Callback<KernelLock>, times: LockTimes = LOCK_TIMES): void {
  const seen = lastSeen.get(directory);
  createMutex(directory);
  awaitKernelLock(
    directory,
    (refusal, kernel) => {
      if (kernel === undefined || seen === undefined) return done(refusal, kernel);
      const error = errorOf(() => recallIfVanished(directory, seen, kernel));
      if (error !== undefined) kernel.release();
      done(error, error === undefined ? kernel : undefined);
    },
    times,
  );
}

/** Files that vanished between two attempts may have been deleted. An `owner-N` in their place is waited out. */
function recallIfVanished(directory: string, seen: LockFile, kernel: KernelLock): void {
  lastSeen.delete(directory);
  const { pid, home, kernel: scope } = ownerIn(seen.text);
  if ((scope !== undefined && scope === kernel.scope) || locksIn(directory).some(({ number }) => number >= seen.number))
    return;
  // Without a start time the process can be proved dead, but not alive. It may have closed the directory and live on.
  const error = errorOf(() =>
    createSmallFile(join(directory, `owner-${seen.number}`), () => JSON.stringify({ pid, home })),
  );
  if (error !== undefined && codeIn(error) !== "EEXIST") throw error;
}

function refusedBy(directory: string, file: LockFile | undefined): ViewstampError {
  if (file === undefined) return inUse(directory, "a process that holds the kernel's lock on it");
  lastSeen.set(directory, file);
  setTimeout(() => lastSeen.get(directory) === file && lastSeen.delete(directory), LOCK_TIMES.watchMs).unref();
  return inUse(directory, nameOf(ownerIn(file.text)));
}

/** A holder that shows no sign of life is given some time, because it may be dying, or only looking. */
function awaitKernelLock(directory: string, done: Callback<KernelLock>, { watchMs }: LockTimes): void {
  const refuse = (file: LockFile | undefined): void => done(refusedBy(directory, file), undefined);
  const poll = (waitedMs: number, before?: readonly LockFile[]): void => {
    const files = failing(() => locksIn(directory), done);
    if (files === undefined) return;
    const living = files.find((file) => verdictIn(file) === "alive" || !isAmong(before ?? files, file));
    if (living !== undefined) return refuse(living);
    const kernel = tryKernelLock(directory);
    if (kernel !== "busy") return done(undefined, kernel);
    if (waitedMs >= watchMs) return refuse(files.findLast((file) => verdictIn(file) !== "dead"));
    const ms = Math.min(FIRST_POLL_MS + waitedMs / 2, watchMs / POLLS_PER_WATCH);
    setTimeout(() => poll(waitedMs + ms, files), ms);
  };
  poll(0);
}

/** Describes the lock's holder for a message, or gives `undefined` if there is none. Changes nothing. */
export function holderOf(directory: string, done: Callback<string>, times: LockTimes = LOCK_TIMES): void {
  const ended: Done = (error) => {
    if (hasCode(error, "DataInUse")) done(undefined, `${(error as ViewstampError).data?.["holder"]}`);
    else done(error, undefined);
  };
  awaitKernelLock(
    directory,
    (error, kernel) => {
      if (kernel === undefined) return ended(error);
      // `judge` has read the files when it returns, and its watch must not keep a node from starting.
      judge({ directory, kernel, times }, (refusal) => queueMicrotask(() => ended(refusal)));
      kernel.release();
    },
    times,
  );
}

/** The lock that this thread holds on a directory. */
export function ownLock(directory: string): LockName | undefined {
  return held.get(realpathSync(directory));
}

/** The newest lock, unless it is known to be stale. It does not wait for a renewal, and throws the disk's errors. */
export function currentLock(directory: string): CurrentLock | undefined {
  const lock = locksIn(directory).findLast(({ kind }) => kind === "lock");
  if (lock === undefined) return undefined;
  const [owner, verdict] = [ownerIn(lock.text), verdictIn(lock)];
  if (verdict === "dead" || typeof owner.id !== "string") return undefined;
  return { number: lock.number, id: owner.id, owner, verdict };
}

/** Frees the directory of a thread that has ended. Its lock names this process, and would count as held. */
export function removeLocksOfThread(directory: string, thread: number): void {
  const { pid, home } = thisProcess();
  // Without a scope, the same ids may be those of another container's owner.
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
  /** Those whose owners were not seen to end, including any that have vanished. */
  readonly doubtful: readonly LockFile[];
}

function attempt(contender: Contender, count: number, done: Callback<DirectoryLock>): void {
  if (count === ATTEMPTS) return done(inUse(contender.directory, "other processes that keep locking it"), undefined);
  judge(contender, (error, stale) => {
    if (stale === undefined) return done(error, undefined);
    const taken = failing(() => take(contender, stale), done);
    if (taken === "lost a race") attempt(contender, count + 1, done);
    else if (taken !== undefined) done(undefined, taken);
  });
}

/** Fails with `DataInUse` if any lock file has a live owner. */
function judge({ directory, kernel, times }: Omit<Contender, "call">, done: Callback<Stale>): void {
  const found = failing(() => locksIn(directory), done);
  if (found === undefined) return;
  const poll = (files: readonly LockFile[], polls: number): void => {
    const living = files.find((file) => !isAmong(found, file) || verdictIn(file) === "alive");
    if (living !== undefined) return done(refusedBy(directory, living), undefined);
    // A process that was in the middle of dying may have ended by now.
    const doubtful = found.filter((file) => verdictIn(file, kernel) !== "dead");
    if (doubtful.length === 0 || polls === POLLS_PER_WATCH) return done(undefined, { files, doubtful });
    setTimeout(() => {
      const now = failing(() => locksIn(directory), done);
      // A file may have been renewed just before it vanished, so the watch begins again.
      if (now !== undefined) poll(now, now.length < files.length ? 0 : polls + 1);
    }, times.watchMs / POLLS_PER_WATCH);
  };
  poll(found, 0);
}

function take(
  { directory, kernel, times, call }: Contender,
  { files, doubtful }: Stale,
): DirectoryLock | "lost a race" {
  // The lease counts from before its file exists, because this process may be paused at any line.
  const began = clocks();
  const real = realpathSync(directory);
  // A name is never reused, even if no lock is left, because a paused former owner may be about to write to its own.
  const number = Math.max((files.at(-1)?.number ?? 0) + 1, Date.now());
  const [path, ownerPath] = [join(directory, `lock-${number}`), join(directory, `owner-${number}`)];
  const id = crypto.randomUUID();
  const self = { ...thisProcess(), kernel: kernel.scope };
  const ownerAt = (file: string): Owner => ({ ...self, place: placeOf(file) });
  const unfenced = doubtful.filter(({ kind }) => kind === "owner").slice(-MAX_UNFENCED);
  // The kernel's lock shortens the wait, but the log's integrity does not rest on it.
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
    for (const old of files) if (!isAmong(unfenced, old)) remove(old.path);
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
    fenced() {
      // A file that stays only makes the next owner wait.
      for (const old of unfenced) errorOf(() => remove(old.path));
    },
    mayAnswer: (resume) => lease.mayAnswer(resume),
    confirm: (done) => lease.confirm(done),
    onLoss: (listener) => lease.onLoss(listener),
    release: (done) =>
      lease.end((error) => {
        held.delete(real);
        giveBack(ownerPath, id);
        kernel.release();
        // A lost lock may have been moved with its directory, and come back.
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

/** `kernel` must have been held when the file was read. */
function verdictIn({ path, text }: LockFile, kernel?: KernelLock): Verdict {
  const owner = ownerIn(text);
  const origin = originOf(path, owner);
  if (origin === "copy" || isGivenBack(text)) return "dead";
  const verdict = verdictOn(owner);
  if (verdict === "unknown" && kernel?.scope !== undefined && kernel.scope === owner.kernel) return "dead";
  // The owner renews its own file, and not a copy.
  return origin === "unknown" && verdict === "alive" ? "unknown" : verdict;
}

function isGivenBack(text: string): boolean {
  return [...givenBack].some((id) => text.includes(id));
}

/** Returns the result of `work`, or passes its error to `done` and returns `undefined`. */
function failing<T>(work: () => T, done: Callback<never>): T | undefined {
  try {
    return work();
  } catch (error) {
    done(error as Error, undefined);
    return undefined;
  }
}

function inUse(directory: string, owner: string): ViewstampError {
  return new ViewstampError(
    "DataInUse",
    `${directory} is in use by ${owner}. Stop it first, or give this replica its own directory`,
    { data: { directory, holder: owner } },
  );
}
