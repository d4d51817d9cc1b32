/**
 * The cheapest wait for the next microtask.
 * @module
 */

/** Awaiting a plain value makes one promise more, and `AsyncLocalStorage` runs a hook for each on Node 20 and 22. */
export const MICROTASK: Promise<void> = Promise.resolve();
