/**
 * The calls that write and read a job's stream (docs/internals/jobs.md#streams).
 * @module
 */
import type { FinishedState, JobRef } from "./calls.ts";
import type { AttemptRef } from "./control-calls.ts";
import type { Batch, Mark } from "./store/streams.ts";

/**
 * Input of `stream`. A batch without values only takes back those of its step.
 * @internal
 */
export interface StreamInput extends AttemptRef, Batch {
  /** How many values the step's try has sent before. */
  readonly sent: number;
}

/**
 * Input of `read`.
 * @internal
 */
export interface ReadInput extends JobRef {
  readonly after?: string | undefined;
}

/**
 * What follows a reader's position.
 * @internal
 */
export interface StreamPage {
  /** The last place up to which the reader is known to have the stream. The batches begin there. */
  readonly from: Mark;
  readonly batches: readonly (Batch & Mark)[];
  readonly settled: Mark;
  /** Whether further batches are there already. */
  readonly hasMore: boolean;
  /** Set if the job has finished, and no further batch follows. */
  readonly end?: FinishedState | undefined;
}

export const POSITION: RegExp = /^\d{1,10}-[\da-z]{1,14}(?:\.\d{1,10}-[\da-z]{1,14})?$/;

/** A mark that may be taken back is followed by one that cannot. */
export function positionAt(mark: Mark, settled: Mark): string {
  const marks = mark.count > settled.count ? [mark, settled] : [mark];
  return marks.map(({ count, tag }) => `${count}-${tag}`).join(".");
}

export function marksOf(position: string): Mark[] {
  return position.split(".").map((mark) => ({ count: Number.parseInt(mark, 10), tag: mark.split("-")[1]! }));
}
