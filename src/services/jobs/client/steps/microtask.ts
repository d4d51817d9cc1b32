/**
 * The cheapest wait for the next microtask.
 * @module
 */

/** Awaiting a plain value makes one promise more. */
export const MICROTASK: Promise<void> = Promise.resolve();
