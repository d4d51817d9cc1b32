/**
 * Recognises the errors of a full disk and of a lack of file descriptors, and retries operations that fail with a
 * transient error.
 * @module
 */
import { real } from "../time/real.ts";
import { codeIn } from "./errors.ts";
import type { Call, Steps } from "./steps.ts";

const startTimer = real("setTimeout");

/** The wait between two attempts. */
export const RETRY_MS = 100;
/** After this many retries, the error is thrown. */
export const MAX_RETRIES = 100;

export function isOutOfDescriptors(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(codeIn(error));
}

/** The disk is full, or the user's quota is used up. */
export function isFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(codeIn(error));
}

/** Runs a clean-up step and ignores a full disk, on which even a removal can fail. A later start cleans up again. */
export function* unlessFull(operation: Call): Steps {
  yield (done) => operation((error) => done(isFull(error) ? undefined : error));
}

/** Retries after a transient error, for ten seconds at most. */
export async function retrying<T>(isTransient: (error: unknown) => boolean, attempt: () => Promise<T>): Promise<T> {
  for (let left = MAX_RETRIES; ; left--) {
    try {
      return await attempt();
    } catch (error) {
      if (left === 0 || !isTransient(error)) throw error;
    }
    await new Promise((resolve) => startTimer(resolve, RETRY_MS));
  }
}
