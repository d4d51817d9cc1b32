/**
 * A lock request of the workload, whichever API of the lock client makes it.
 * @module
 */
import type { LockMode } from "../../../../src/locks/client/types.ts";
import type { Taken } from "./holds.ts";

/** What a holder without a callback has to give back. */
export interface Acquired extends Taken {
  release(): Promise<void>;
}

/** One request, made with `acquire` or with a callback. */
export interface Wanted {
  readonly kind: "lock" | "group" | "permit" | "redlock";
  /** As the cluster calls them. */
  readonly names: readonly string[];
  readonly mode: LockMode;
  /** Whether it stands in line from the moment in which it is made until it is granted. */
  readonly keepsPosition: boolean;
  /** Whether the loss of a lock ends the request while the callback still runs. */
  readonly endsWithLoss: boolean;
  acquire(): Promise<Acquired | null>;
  request(callback: (taken: Taken | null) => unknown): Promise<unknown>;
}
