/**
 * A job's journal as its worker sees it, from version 3 (docs/internals/jobs.md#the-journal).
 * @module
 */
import type { AddInput, JobRef } from "../calls.ts";
import type { JournalRecord } from "../workers/reports.ts";

/**
 * What a worker asks to have appended. For a step, `ms` is how long the try took.
 * @internal
 */
export interface RecordInput
  extends Pick<
    JournalRecord,
    "name" | "kind" | "value" | "parts" | "buffers" | "isNested" | "outer" | "fault" | "streamed"
  > {
  readonly ms?: number | undefined;
  /** The text of a step's error. `value` then describes the error. */
  readonly error?: string | undefined;
  /** The length of a sleep, the timeout of a wait, or the backoff of a step that will be tried again. */
  readonly waitMs?: number | undefined;
  readonly job?: AddInput | undefined;
  /**
   * For the kind `undo`, whose `name` is that of its call. `due` brings the result of a try that had timed out. `done`
   * may have the value `IN_DOUBT`, which version 4 ignores.
   */
  readonly state?: "started" | "void" | "due" | "done" | undefined;
  /** For a child with an undo, and with `started`. */
  readonly undo?: { readonly attempts: number; readonly backoffMs: number } | undefined;
}

/**
 * Input of `journal`.
 * @internal
 */
export interface JournalInput extends JobRef {
  readonly token: bigint;
  /** How many records the worker has. */
  readonly from: number;
  readonly records: readonly RecordInput[];
  readonly maxBytes?: number | undefined;
  /** From version 4. The worker suspends the job if these children are refused. An older one would block its slot. */
  readonly waitsForRoom?: true | undefined;
}

/** The system machine's command for `job.call`, whose input is a `CallStep` and the `body` of a command. */
export const JOB_CALL = "call";
/** Wraps a refusal of the jobs machine, to tell it from one of that command. */
export const CALL_REFUSED = "~StepRefused";

/** @internal */
export interface CallStep
  extends Pick<JournalInput, "queue" | "id" | "token" | "from">,
    Pick<RecordInput, "name" | "isNested" | "outer" | "undo"> {
  readonly maxBytes: number;
}

/** For any input but a child or an undo. */
export function recordOf(input: RecordInput, at: number): JournalRecord {
  const { name, kind, ms, value, parts, buffers, error, fault, isNested, outer, waitMs, streamed } = input;
  const until = waitMs === undefined ? undefined : Math.ceil(at + waitMs);
  const state = kind === "wait" || until !== undefined ? "open" : error === undefined ? "done" : "failed";
  return { name, kind, state, at, ms, until, value, parts, buffers, error, fault, isNested, outer, streamed };
}
