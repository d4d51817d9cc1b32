/**
 * What replicas know of the results that clients were given (docs/internals/divergence.md).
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
   * When the release and the build first started on this data, by a digest of their versions. `upgradeAfterMs` counts
   * from then.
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
}

/** The length to which a runtime's name is cut, so that a record has a fixed size. */
export const MAX_RUNTIME_LENGTH = 64;
