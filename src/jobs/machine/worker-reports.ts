/**
 * What a worker of version 2 reports besides plain outcomes.
 * @module
 */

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
  /** Runs the job again once the message has come or `ms` have passed. A step of that name then has its value, or none. */
  | { readonly type: "wait"; readonly name: string; readonly ms?: number | undefined };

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
  /** As in `AddInput`. */
  readonly buffers?: string | undefined;
}
