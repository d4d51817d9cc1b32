/**
 * Measures elapsed time in a serverless function, which can be frozen between events.
 * @module
 */
import type { Environment } from "../../kernel/protocol/environment.ts";

/** Returns the milliseconds since it was started. */
export type Stopwatch = () => number;

/**
 * The monotonic clock may stop while a function is frozen, and the wall clock may be set back, so the one that has
 * advanced more counts. In a deployed Worker both show the time of the last I/O. That makes the start early, which is
 * safe.
 */
export function startStopwatch({ now, wallNow }: Pick<Environment, "now" | "wallNow">): Stopwatch {
  const start = now();
  const wallStart = wallNow();
  return () => Math.max(now() - start, wallNow() - wallStart);
}
