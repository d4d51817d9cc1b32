/**
 * The adapter's timer.
 * @module
 */

/** Waits for `ms` milliseconds, or for the first of `ends`. No timer stays behind to keep the process alive. */
export function pause(ms: number, ...ends: Promise<unknown>[]): Promise<unknown> {
  let timer: ReturnType<typeof setTimeout>;
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, ms)));
  return Promise.race([elapsed, ...ends]).finally(() => clearTimeout(timer));
}
