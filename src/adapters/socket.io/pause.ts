/**
 * The adapter's timer. It runs on real time, as the cluster does, so a test's fake timers cannot hang a close.
 * Bun's are the exception: they stop every timer.
 * @module
 */
import type { Timer } from "../../kernel/protocol/environment.ts";
import { systemClock } from "../../kernel/time/clock.ts";

/** Waits for `ms` milliseconds, or for the first of `ends`. No timer stays behind to keep the process alive. */
export function pause(ms: number, ...ends: Promise<unknown>[]): Promise<unknown> {
  let timer: Timer;
  const elapsed = new Promise<void>((resolve) => (timer = systemClock.setTimer(ms, resolve)));
  return Promise.race([elapsed, ...ends]).finally(() => timer.cancel());
}
