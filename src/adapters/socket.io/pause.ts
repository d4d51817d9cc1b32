/**
 * The adapter's timer.
 * @module
 */

/** Resolves after `ms` milliseconds, and does not keep the process alive. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => Object(setTimeout(resolve, ms)).unref?.());
}
