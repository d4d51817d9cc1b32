/**
 * What workers from version 2 on report and receive besides plain outcomes.
 * @module
 */
import type { Parts } from "../part-calls.ts";

/**
 * What becomes of a job whose handler has not returned. Only `fail` uses up the attempt.
 * @internal
 */
export type NextRun =
  /** The job fails now, whatever attempts it has left. */
  | { readonly type: "fail" }
  /** The job returns to its position in the queue. */
  | { readonly type: "handBack" }
  | { readonly type: "retry"; readonly ms: number }
  /** Records a step without a value, and runs the job again after `ms`. */
  | { readonly type: "sleep"; readonly name: string; readonly ms: number }
  /**
   * Runs the job again once the message has come or `ms` have passed. A step of that name then has its value, or none.
   */
  | { readonly type: "wait"; readonly name: string; readonly ms?: number | undefined }
  /**
   * From version 3. Like `retry`, for a commit into the job's own full queue, or an undo at the quota. Too many in a
   * row fail the attempt or the undo.
   */
  | { readonly type: "crowded"; readonly ms: number }
  /**
   * From version 3. Wakes the job that this attempt has suspended. Its next run is idle for `ms` before it suspends. A
   * closing worker gives 0.
   */
  | { readonly type: "resume"; readonly ms: number }
  | Suspend;

/**
 * From version 3. The job runs again when the first of the open waits in its journal ends.
 * @internal
 */
export interface Suspend {
  readonly type: "suspend";
  /** How many records the run has. */
  readonly seen: number;
  /** For `JobInfo`. */
  readonly awaits?: string | undefined;
  /** From version 7, for `list`: the further messages that the handler awaits. An open wait may have lost its race. */
  readonly alsoAwaits?: readonly string[] | "all" | undefined;
  /** Whether the handler may be busy with something that the worker cannot see. */
  readonly isUnsure: boolean;
  /** From version 4. The run has children that were refused at the quota, so it runs again after a while. */
  readonly lacksRoom?: true | undefined;
}

/**
 * Why a call has failed, if no step threw. Only an operator's retry forgets such a failure.
 * @internal
 */
export type Fault = "unstorable" | "full" | "failed" | "cancelled" | "idTaken" | "keyHeld" | "tooDeep" | "noQueue";

export const FAULT_TEXTS: Readonly<Record<Fault, string>> = {
  unstorable: "its result cannot be stored",
  full: "its result cannot be stored, because the job has reached its limit on size; store large results elsewhere",
  failed: "the child failed",
  cancelled: "the child was cancelled",
  idTaken: "the queue already has a job with the child's id; choose another id, or none",
  keyHeld: "the child would wait for a key that this job or one of its ancestors holds; give it another key",
  noQueue: "the cluster has reached its limit on queues; use one that exists",
  tooDeep: "children are nested more than 100 levels deep; continue with job.commit instead",
};

/**
 * The beginning or end of a call. A step begins no record, but is `open` during a backoff and `due` after it.
 * @internal
 */
export interface JournalRecord extends StepValue {
  readonly kind: "step" | "sleep" | "wait" | "child" | "undo" | "history";
  /** `started` and `void` are states of an undo. A `forgotten` record hides the earlier ones of its name. */
  readonly state: "open" | "done" | "failed" | "timedOut" | "due" | "started" | "void" | "forgotten";
  readonly at: number;
  /** How long a step ran. */
  readonly ms?: number | undefined;
  /** When an open record ends by itself. */
  readonly until?: number | undefined;
  readonly error?: string | undefined;
  readonly fault?: Fault | undefined;
  readonly child?: { readonly queue: string; readonly id: string } | undefined;
  /** A step inside another step. A replay need not ask for it. */
  readonly isNested?: boolean | undefined;
  /** From version 5, for a nested step in a job with an undo: the outermost step around it. */
  readonly outer?: string | undefined;
  /** From version 7, in place of `value`: how many values the step has in the job's stream. */
  readonly streamed?: number | undefined;
  /** How an undo is tried, and in which attempt of the job its call began. */
  readonly plan?: readonly [attempts: number, backoffMs: number, attempt: number] | undefined;
  /** The size of a value that was left out. */
  readonly valueBytes?: number | undefined;
}

/**
 * Consecutive records of a journal.
 * @internal
 */
export interface JournalPage {
  readonly records: readonly JournalRecord[];
  /** The length of the whole journal. */
  readonly length: number;
  /** When its first open record ends by itself. */
  readonly dueInMs?: number;
  /** The job is to be undone, so its handler must stop. It has an error unless it was cancelled. */
  readonly stop?: { readonly error: string | undefined };
}

/**
 * A value that is too large, or of an attempt that has ended, is ignored.
 * @internal
 */
export interface ProgressReport {
  readonly id: string;
  readonly token: bigint;
  readonly value?: unknown;
}

/**
 * The result of a step, or a message.
 * @internal
 */
export interface StepValue {
  readonly name: string;
  readonly value?: unknown;
  /** From version 7, in place of a large `value`. */
  readonly parts?: Parts | undefined;
  /** As in `AddInput`. */
  readonly buffers?: string | undefined;
}
