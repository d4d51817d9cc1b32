/**
 * Makes short file system calls on the event loop while the disk is fast, because a round trip through the thread pool
 * wakes two threads.
 *
 * A slow disk must not block the event loop, so after a slow call all calls go to the pool for a while. A disk that
 * hangs without warning does block the process, which its peers handle as a pause.
 * @module
 */

import { pbkdf2 } from "node:crypto";
import type { Callback } from "../disk.ts";
import type { FsCallback } from "./calls.ts";
import { monotonicClock, queueMicrotask } from "./timers.ts";

/** A call that takes longer than this shows that the disk is slow. */
const SLOW_MS = 10;

/**
 * After a slow call, the thread pool is used for this multiple of the call's duration. So slow calls block the event
 * loop for about 1 % of the time.
 */
const POOL_FACTOR = 100;
const MAX_POOL_MS = 600_000;

/** Makes one call in its blocking or in its pooled form. `done` never runs before this function has returned. */
export type CallDisk = <T>(blocking: () => T, pooled: (done: FsCallback<T>) => void, done: Callback<T>) => void;

export const onThreadPool: CallDisk = (_, pooled, done) => pooled((error, value) => done(error ?? undefined, value));

export const onEventLoop: CallDisk = (blocking, _, done) => {
  try {
    const value = blocking();
    queueMicrotask(() => done(undefined, value));
  } catch (error) {
    queueMicrotask(() => done(error as Error, undefined));
  }
};

/** Calls back after `trips` round trips through the thread pool, none of which touches a disk. */
export function afterPoolTrips(trips: number, done: () => void): void {
  if (trips === 0) done();
  else pbkdf2("password", "salt", 1, 1, "sha256", () => afterPoolTrips(trips - 1, done));
}

/** Blocks only while the disk is fast. Pooled calls are timed too, so a disk that stays slow stays on the pool. */
export function inlineWhileFast(now: () => number = () => monotonicClock.now()): CallDisk {
  let inlineFrom = Number.NEGATIVE_INFINITY;
  const ended = (began: number): void => {
    const ms = now() - began;
    if (ms > SLOW_MS) inlineFrom = Math.max(inlineFrom, began + ms + Math.min(POOL_FACTOR * ms, MAX_POOL_MS));
  };
  return (blocking, pooled, done) => {
    const began = now();
    if (began < inlineFrom) {
      return pooled((error, value) => {
        ended(began);
        done(error ?? undefined, value);
      });
    }
    onEventLoop(blocking, pooled, done);
    ended(began);
  };
}
