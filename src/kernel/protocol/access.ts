/**
 * Describes what a call touches: the names that it reads or writes, and whether it can make the state larger. A node
 * checks this against the caller's rights and the memory quota before it appends the call. Execution never depends on
 * it, so replicas with different settings still compute the same results.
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
export type Need =
  | "admin"
  | (NamePattern & {
      readonly machine: string;
      readonly mode: "read" | "write";
      /** Whether a right to any single name of the machine is enough. */
      readonly isAnyName?: true;
    });

/** Memory above the quota, for commands without which a full cluster could not go on. */
export interface Reserve {
  /** The reserve's name in error messages. */
  readonly name: string;
  /** The reserve's size, as a fraction of the quota. */
  readonly share: number;
  /** The name of a gauge that compares `Usage.reservedBytes` with this reserve. */
  readonly gauge?: string;
  /** Whether the reserve's commands are also exempt from the limit on retained replies. */
  readonly passesReplyBound?: true;
}

/** What a command or query needs before it may run. */
export interface CallAccess {
  /** The caller must have all of these rights. */
  readonly needs: readonly Need[];
  /** Whether the call can make the state larger. */
  readonly grows: boolean;
  /** A reserve above the quota, if the call may use it. */
  readonly reserve?: Reserve | undefined;
  /** What else the call adds to the state. Only the `QuotaPolicy` reads it. */
  readonly additions?: object | undefined;
  /** The `changedNames` that affect this query, if they differ from the names in `needs`. Empty means all names. */
  readonly reads?: readonly string[] | undefined;
  /**
   * Set if the schema refuses the input. The names that the call touches are then unknown, so `needs` is the whole
   * machine. The text comes from the schema library, so it must never enter the replicated state.
   */
  readonly invalid?: { readonly machine: string; readonly text: string };
  /** Set if no version of the machine on this node has the call, so that `needs` is the whole machine. */
  readonly unknown?: { readonly machine: string; readonly kind: "command" | "query"; readonly name: string };
  /** Set if a function in the call's declaration failed; `needs` is then the admin right. Quotes no exception. */
  readonly mistake?: string;
  /**
   * Set if this node has a newer version of a user's machine than the cluster runs. `needs` then covers all versions.
   * Each item of `upTo` has the rights needed if the cluster goes no further than its `version`. Oldest first.
   */
  readonly earlier?: {
    readonly machine: string;
    readonly upTo: readonly {
      readonly version: number;
      readonly needs: readonly Need[];
      readonly isInvalid: boolean;
    }[];
  };
}

/** The versions that this node has on hold, and to which the cluster therefore cannot switch. */
export interface VersionsOnHold {
  /** The machine's last version that is not on hold, or `Infinity`. `undefined` on a node that is not a member. */
  limitOf(machine: string): number | undefined;
  /** Delays the machine's upgrade until the returned function is called. `limitOf` may still rise meanwhile. */
  prolong(machine: string): () => void;
}

export const NOTHING_ON_HOLD: VersionsOnHold = { limitOf: () => Number.POSITIVE_INFINITY, prolong: () => () => {} };

/** The names of each machine that a caller may read. */
export type ReadScope = (machine: string) => readonly NamePattern[];

export const EVERY_NAME: NamePattern = { name: "", isPrefix: true };

/** Whether every name of `wanted` is also a name of `granted`. */
export function covers(granted: NamePattern, wanted: NamePattern): boolean {
  return granted.isPrefix ? wanted.name.startsWith(granted.name) : !wanted.isPrefix && wanted.name === granted.name;
}
