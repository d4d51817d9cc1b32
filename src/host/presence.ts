/**
 * Each process that shares a secured directory keeps a file there, so that a start between two owners can be told from
 * a fresh one. The file is judged like the owner's lock: by its process if that is visible, and otherwise by renewals.
 * @module
 */

import { readdirSync, readFileSync, statSync, unlinkSync, utimesSync } from "node:fs";
import { join } from "node:path";
import type { Timer } from "../protocol/environment.ts";
import { systemClock, wait } from "../setup/clock.ts";
import { LOCK_TIMES } from "../storage/file/lease.ts";
import { ownerIn, placeOf, thisProcess, type Verdict, verdictOn } from "../storage/file/owner.ts";
import { createSmallFile } from "../storage/file/user.ts";
import { catchError } from "../storage/steps.ts";
import { unlessThrown } from "../util/unless-thrown.ts";

const NAME = /^sharer-[\da-f-]{36}$/;
const POLL_MS = 100;
/** Bounds the files of killed containers. A process that was only paused writes its file again. */
const ABANDONED_MS = 3_600_000;

interface Sharer {
  readonly path: string;
  readonly verdict: Verdict;
  readonly renewedAt: number;
}

/** Returns the function that removes the file. After a disk error, the next renewal tries again. */
export function showPresence(directory: string): () => void {
  for (const { path, verdict, renewedAt } of sharersOf(directory))
    if (verdict === "dead" || (verdict === "unknown" && systemClock.wallNow() - renewedAt > ABANDONED_MS)) remove(path);
  const path = join(directory, `sharer-${crypto.randomUUID()}`);
  let timer: Timer;
  const renew = (): void => {
    const seconds = systemClock.wallNow() / 1000;
    if (catchError(() => utimesSync(path, seconds, seconds)) !== undefined)
      catchError(() => createSmallFile(path, () => JSON.stringify({ ...thisProcess(), place: placeOf(path) })));
    timer = systemClock.setTimer(LOCK_TIMES.beatMs, renew, true);
  };
  renew();
  return () => {
    timer.cancel();
    remove(path);
  };
}

/** Waits only for processes that it cannot see. If no process is present, it removes the files. */
export async function isAnyonePresent(directory: string, watchMs: number = LOCK_TIMES.watchMs): Promise<boolean> {
  const before = new Map(sharersOf(directory).map(({ path, renewedAt }) => [path, renewedAt]));
  for (let waitedMs = 0; before.size > 0; waitedMs += POLL_MS) {
    const sharers = sharersOf(directory).filter(({ verdict }) => verdict !== "dead");
    if (sharers.some(({ path, verdict, renewedAt }) => verdict === "alive" || renewedAt !== before.get(path)))
      return true;
    if (sharers.length === 0 || waitedMs >= watchMs) break;
    await wait(POLL_MS);
  }
  for (const path of before.keys()) remove(path);
  return false;
}

/** A file may vanish at any moment, and the storage reports a directory that cannot be read. */
function sharersOf(directory: string): Sharer[] {
  const sharers: Sharer[] = [];
  const add = (path: string): number =>
    sharers.push({ path, verdict: verdictAt(path), renewedAt: statSync(path).mtimeMs });
  catchError(() => {
    for (const name of readdirSync(directory)) if (NAME.test(name)) catchError(() => add(join(directory, name)));
  });
  return sharers;
}

function verdictAt(path: string): Verdict {
  return unlessThrown(() => verdictOn(path, ownerIn(readFileSync(path, "utf8")))) ?? "unknown";
}

function remove(path: string): void {
  catchError(() => unlinkSync(path));
}
