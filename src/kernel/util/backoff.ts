/**
 * Computes the wait before a retry, with exponential back-off and optional jitter.
 * @module
 */

/** How a wait grows. */
export interface BackoffOptions {
  /** The longest wait, before jitter. Default: no bound. */
  readonly maxMs?: number;
  /** The wait stops growing after this many doublings. Default: no bound. */
  readonly maxDoublings?: number;
  /** A random number in [0, 1) that scales the wait to between half and all of it. Default: no jitter. */
  readonly jitter?: number;
}

/** Keeps the result finite however many attempts have failed. */
const MAX_DOUBLINGS = 64;

/** The wait after `doublings` failed attempts: `firstMs`, doubled that many times. */
export function backoffMs(firstMs: number, doublings: number, options: BackoffOptions = {}): number {
  const { maxMs = Number.POSITIVE_INFINITY, maxDoublings = MAX_DOUBLINGS, jitter = 1 } = options;
  return Math.min(maxMs, firstMs * 2 ** Math.min(doublings, maxDoublings)) * (0.5 + 0.5 * jitter);
}
