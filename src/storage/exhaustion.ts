/**
 * Errors that mean a resource has run out. They say nothing about the data, so a lack of file descriptors is retried.
 * @module
 */
import type { Callback } from "./disk.ts";
import { codeIn } from "./errors.ts";

/** Between two attempts. */
export const RETRY_MS = 100;
/** After so many more the error counts. */
export const MAX_RETRIES = 100;

export function isOutOfDescriptors(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(codeIn(error));
}

/** The disk is full, or the user's quota is used up. */
export function isFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(codeIn(error));
}

/** Retries after a transient error, for ten seconds at most. */
export function retrying<T>(
  isTransient: (error: unknown) => boolean,
  attempt: (done: Callback<T>) => void,
  done: Callback<T>,
  left: number = MAX_RETRIES,
): void {
  attempt((error, value) => {
    if (left === 0 || !isTransient(error)) done(error, value);
    else setTimeout(() => retrying(isTransient, attempt, done, left - 1), RETRY_MS);
  });
}
