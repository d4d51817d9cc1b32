/**
 * The calls with which a large value travels in parts, from version 7 (docs/internals/jobs.md#large-values).
 * @module
 */

/** Stands for a large value in a command, a reply or a row. */
export interface Parts {
  /** Names the value within the cluster. */
  readonly id: number;
  /** Its encoded size. */
  readonly bytes: number;
}

/** Input of `unstage`. The sender chooses the number, so it can give up a value whose `stage` has got no reply. */
export interface StagedRef {
  readonly queue: string;
  /** Distinguishes the staged values of one session. */
  readonly number: number;
}

/** Input of `stage`. */
export interface StageInput extends StagedRef {
  readonly bytes: number;
  /**
   * The `data` of a new job is admitted like that job, and the result of a `step` may have to wait for its turn.
   * Everything else is `work` that is under way.
   */
  readonly use: "data" | "step" | "work";
  /** The attempt that sends the value, and whether its job had no journal when it began. */
  readonly attempt?: { readonly id: string; readonly token: bigint; readonly wasFresh: boolean } | undefined;
}

/** Input of `stagePart`. All parts but the last have the same length. */
export interface PartInput extends StagedRef {
  readonly index: number;
  readonly part: Uint8Array;
}

/** Input of `part`. */
export interface PartRef {
  readonly queue: string;
  readonly id: number;
  readonly index: number;
}
