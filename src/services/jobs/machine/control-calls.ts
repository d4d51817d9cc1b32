/**
 * The inputs of the calls that control queues, record steps and deliver messages.
 * @module
 */

import type {
  AddInput,
  JobFilter,
  JobInfo,
  JobOutcome,
  JobRef,
  JobState,
  NamePageInput,
  QueueLimits,
} from "./calls.ts";
import type { Parts } from "./part-calls.ts";
import type { StepValue } from "./workers/reports.ts";

/** Input of `addMany`. */
export interface AddManyInput {
  readonly queue: string;
  readonly jobs: readonly Omit<AddInput, "queue">[];
}

/** Input of `configure`. */
export interface ConfigureInput extends QueueLimits {
  readonly queue: string;
}

/** Input of `retryAll` and `cancelAll`. */
export interface BulkInput {
  readonly queue: string;
  readonly state: JobState;
  /** The most jobs to change, up to 1024, which is the default. */
  readonly limit?: number | undefined;
}

/** Input of `retryMatching` and `cancelMatching`. */
export interface MatchingInput extends JobFilter {
  readonly queue: string;
  readonly state: JobState;
  /** The `next` of the previous call. */
  readonly after?: string | undefined;
  /** From version 7. The most jobs to change or skip, up to 1024. Default 256. */
  readonly limit?: number | undefined;
  /** From version 8. Only jobs that have all of these tags. */
  readonly tags?: readonly string[] | undefined;
  /** From version 8. Only jobs that are suspended in a `waitFor` whose name begins with this text. */
  readonly awaits?: string | undefined;
}

/** Input of `pruneBatch`. */
export type PruneBatchInput = Pick<MatchingInput, "queue" | "state" | "after">;

/** What one such call has done. */
export interface MatchingReply {
  readonly changed: number;
  /** The matching jobs that it has had to leave as they are. */
  readonly skipped: number;
  /** `undefined` once every job has been looked at. */
  readonly next: string | undefined;
}

/** Input of `pauseGroup` and `resumeGroup`. */
export interface GroupRef {
  readonly queue: string;
  readonly group: string;
}

/** Input of `workers` and `pausedGroups`. */
export type QueuePageInput = NamePageInput & { readonly queue: string };

/** The result of `watch`. A job that retention has just deleted still has its outcome. */
export interface Watched {
  readonly job?: JobInfo | undefined;
  readonly outcome?: JobOutcome | undefined;
  /** From version 7. With `outcome`, for a caller that has not seen the job. */
  readonly remains?: Omit<JobInfo, keyof JobOutcome> | undefined;
}

/** Names one step, message or child of a job. */
export type StepRef = JobRef & { readonly name: string };

/** Input of `readStep`. For a stream step, `from` is the number of values that earlier pages have given. */
export type ReadStepInput = StepRef & { readonly from?: number | undefined };

/** Values that a stream step has written together. */
export interface StepValues {
  readonly values?: readonly unknown[];
  /** In place of `values`, for one large value. Such a batch is alone in its page. */
  readonly parts?: Parts;
  readonly buffers?: string | undefined;
}

/** The result of `readStep`. */
export interface StepResult {
  /** For a stream step, in place of `value`: when it was recorded, how many values it has, and a page of them. */
  readonly stream?: { readonly at: number; readonly count: number; readonly batches: readonly StepValues[] };
  readonly value?: unknown;
  /** In place of a large `value`. */
  readonly parts?: Parts;
  /** As in `AddInput`. */
  readonly buffers?: string;
}

/** Input of `send`. */
export type SendInput = JobRef & StepValue;

/** Input of `cancel`. */
export type CancelInput = JobRef & { readonly undo?: boolean | undefined };

/** Input of `retry`. */
export type RetryInput = JobRef & { readonly failedSteps?: boolean | undefined };

/** Input of `reschedule`. */
export type RescheduleInput = JobRef & Pick<AddInput, "at" | "delayMs">;

/** Names one attempt. */
export interface AttemptRef extends JobRef {
  readonly token: bigint;
}

export type * from "./workers/reports.ts";
