/**
 * A lock request of the workload, whichever API of the lock client makes it.
 * @module
 */
import type { LockMode } from "../../../../../src/services/locks/client/types.ts";
import type { Taken } from "./holds.ts";

/** A lock that was acquired without a callback, and must be released. */
export interface Acquired extends Taken {
  release(): Promise<void>;
}

/** One request, made with `acquire` or with a callback. */
export interface Wanted {
  readonly kind: "lock" | "group" | "permit" | "redlock";
  /** The names that the cluster uses. */
  readonly names: readonly string[];
  readonly mode: LockMode;
  /** Whether the request stays in the queue from the call until it is granted. */
  readonly keepsPosition: boolean;
  /** Whether the loss of a lock ends the request while the callback still runs. */
  readonly endsWithLoss: boolean;
  acquire(): Promise<Acquired | null>;
  request(callback: (taken: Taken | null) => unknown): Promise<unknown>;
}
