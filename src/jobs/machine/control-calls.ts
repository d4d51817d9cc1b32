/**
 * The inputs of the calls that control queues, record steps and deliver messages. All need version 2 of the machine.
 * @module
 */
import type { AddInput, JobRef, JobState, QueueLimits } from "./calls.ts";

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

/** Input of `cancel`. `undo` needs version 4. */
export type CancelInput = JobRef & { readonly undo?: boolean | undefined };

/** Input of `retry`. `failedSteps` needs version 4. */
export type RetryInput = JobRef & { readonly failedSteps?: boolean | undefined };

/** Input of `reschedule`, from version 4. */
export type RescheduleInput = JobRef & Pick<AddInput, "at" | "delayMs">;

/** Names one attempt. */
export interface AttemptRef extends JobRef {
  readonly token: bigint;
}

export type * from "./workers/reports.ts";
