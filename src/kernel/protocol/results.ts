/**
 * Defines the records with which replicas detect that they have diverged (docs/internals/machines.md). Every replica
 * hashes the results of the entries that it executes. The primary's hash is called the *served result*, because the
 * clients got its answers. The other replicas must match it.
 * @module
 */
import type { Incarnation } from "./view.ts";

/** The running hash that the primary of an active view had at a log index. */
export interface ServedResult {
  /** The view of that primary. */
  readonly vid: number;
  /** The log index. */
  readonly seqno: number;
  /** The running hash over all replies and writes through `seqno`. */
  readonly hash: number;
  /** The runtime of that primary; empty if it is unknown. */
  readonly runtime: string;
  /** The last log index that a node is known to have executed with an edit of the running version's code. */
  readonly editedThrough?: number;
}

/** A served result as a node stores it. */
export interface RecordedResult {
  /** The served result. */
  readonly served: ServedResult;
  /** The view in which the entry at `served.seqno` was appended. */
  readonly entryVid: number;
  /** The incarnation of the data that the record belongs to. */
  readonly incarnation: Incarnation;
  /**
   * When this release and this build first started on the data, keyed by a digest of their versions. `upgradeAfterMs`
   * counts from that time.
   */
  readonly firstStarts?: Readonly<Record<string, number>>;
}

/** The last time that a replica computed other results than the cluster had served. */
export interface Divergence {
  /** The log index at which the hashes differed. The first entry with another result is at or before it. */
  readonly seqno: number;
  /** The runtime of this replica. */
  readonly runtime: string;
  /** The runtime of the primary that served the results; empty if it is unknown. */
  readonly expectedRuntime: string;
  /** Whether a snapshot from the primary has since replaced the state. */
  readonly repaired: boolean;
  /** How often this process has diverged. */
  readonly count: number;
  /**
   * With `firstSeqno`, the command or hook that differed first, such as `"stock.add"`. Without it, up to five commands
   * of users' machines that ran since the results last matched, the newest first.
   */
  readonly suspects?: readonly string[] | undefined;
  /** The log index of the first entry with another result, if the primary could tell it. */
  readonly firstSeqno?: number | undefined;
}

export const MAX_SUSPECTS = 5;

/** The log indexes from one to another, including both. */
export interface SeqnoRange {
  readonly from: number;
  readonly through: number;
}

/** The running hashes at consecutive log indexes. */
export interface HashSeries {
  readonly from: number;
  readonly hashes: readonly number[];
}

/** A sentence about the command at fault, with a space before it; empty if nothing is known. */
export function suspectsText({ suspects = [], firstSeqno }: Divergence): string {
  if (suspects.length === 0) return "";
  if (firstSeqno !== undefined) return ` The first difference is in ${suspects[0]}, at log index ${firstSeqno}.`;
  return ` The last commands up to that index were ${suspects.join(", ")}.`;
}

export const KEPT_GLOBALS_ADVICE =
  "If a handler uses a library that draws random numbers or reads the clock, import viewstamp before that library";

/** The length to which a runtime's name is cut, so that a record has a fixed size. */
export const MAX_RUNTIME_LENGTH = 64;
