/**
 * What a call touches. Nodes check it against the caller's rights and the quota before they append a request. Execution
 * never consults it, so replicas with different settings still compute the same results.
 * @module
 */

/** One name, or every name that begins with it. */
export interface NamePattern {
  /** A key, a lock name, or whatever else the machine names its data by. */
  readonly name: string;
  /** Whether the pattern covers every name that begins with `name`. The empty prefix is the whole machine. */
  readonly isPrefix: boolean;
}

/** One right that a call needs. */
export type Need = "admin" | (NamePattern & { readonly machine: string; readonly mode: "read" | "write" });

/** See `RESERVES`. */
export type Reserve = "work" | "lockData" | "lockRequests" | "heldLocks";

/** What a command or query needs before it may run. */
export interface CallAccess {
  /** The caller must have all of these rights. */
  readonly needs: readonly Need[];
  /** Whether the call can make the state larger. */
  readonly grows: boolean;
  /** A reserve above the quota, if the call may use it. */
  readonly reserve?: Reserve | undefined;
  /** The queues whose backlog the call lengthens. Such a call is refused before the quota is reached. */
  readonly addsTo?: readonly string[] | undefined;
  /**
   * Set if a handler may need the call to finish its job. For a commit it is that job's queue, and `addsTo` has one
   * item for each new job. For a command of a user's machine it is `ANY_QUEUE`.
   */
  readonly addsFrom?: string | undefined;
  /** Whether one of those jobs has a caller's id, which stays taken after the job has finished. */
  readonly keepsIds?: boolean | undefined;
  /** For a query whose machine's `changedNames` are not the names in `needs`: those that it reads. Empty if any. */
  readonly reads?: readonly string[] | undefined;
  /**
   * Set if the schema refuses the input. The names that the call touches are then unknown, so `needs` is the whole
   * machine. The text comes from the schema library, so it must never enter the replicated state.
   */
  readonly invalid?: { readonly machine: string; readonly text: string };
}

/** The names of each machine that a caller may read. */
export type ReadScope = (machine: string) => readonly NamePattern[];

/** No queue has this name. */
export const ANY_QUEUE = "";

export const EVERY_NAME: NamePattern = { name: "", isPrefix: true };

/** Whether every name of `wanted` is also a name of `granted`. */
export function covers(granted: NamePattern, wanted: NamePattern): boolean {
  return granted.isPrefix ? wanted.name.startsWith(granted.name) : !wanted.isPrefix && wanted.name === granted.name;
}
