/**
 * Errors that mean a resource has run out. They say nothing about the data, so a lack of file descriptors is retried.
 * @module
 */
import type { Got } from "./disk.ts";
import { codeIn } from "./faults.ts";

/** Between two attempts. */
export const AGAIN_MS = 100;
/** After so many more the error counts. */
export const PATIENCE = 100;

export function isScarce(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(codeIn(error));
}

/** The disk is full, or the user's quota is used up. */
export function isFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(codeIn(error));
}

/** Retries while file descriptors are exhausted, for ten seconds at most. */
export function patiently<T>(attempt: (done: Got<T>) => void, done: Got<T>, left: number = PATIENCE): void {
  attempt((error, value) => {
    if (left === 0 || !isScarce(error)) done(error, value);
    else setTimeout(() => patiently(attempt, done, left - 1), AGAIN_MS);
  });
}
