/**
 * The public types for adding and scheduling jobs.
 * @module
 */
import type { CallOptions } from "../../../kernel/client/contract.ts";
import type { Debounce, RunOptions, ScheduleSpec } from "../machine/calls.ts";

/** The data of each queue, if `connectJobs` is given no types. */
// biome-ignore lint/suspicious/noExplicitAny: without declared types, a handler may read its data as it likes
export type UntypedQueues = Record<string, any>;

/** The names of the queues. */
export type QueueName<Queues> = keyof Queues & string;

/** What the handlers of a queue return: `unknown` unless `Results` names the queue. */
export type ResultOf<Results, Queue> = Queue extends keyof Results ? Results[Queue] : unknown;

/** Options of `add`. `signal` and `timeoutMs` apply to the call, not to the job. */
export interface AddOptions extends RunOptions, CallOptions {
  /**
   * An id is added once while its job is retained. With an id, a call that failed is safe to repeat. Default: a new id.
   */
  readonly id?: string | undefined;
  /** The job is due after this many milliseconds. */
  readonly delayMs?: number | undefined;
  /** The job is due at this date, by the cluster's calendar. Excludes `delayMs`. */
  readonly at?: Date | number | undefined;
  /**
   * Replaces the data of the pending job with the same `debounce.id`, and postpones it. Excludes `id`, `delayMs` and
   * `at`.
   */
  readonly debounce?: Debounce | undefined;
}

/** What `schedule` takes: one of the queues, with data of its type. */
export type ScheduleOptions<Queues = UntypedQueues> = {
  readonly [Queue in QueueName<Queues>]: ScheduleSpec & { readonly queue: Queue } & (undefined extends Queues[Queue]
      ? { readonly data?: Queues[Queue] }
      : { readonly data: Queues[Queue] });
}[QueueName<Queues>];

/** Options of `pause` and `resume`. */
export interface PauseOptions extends CallOptions {
  /** Only this group of the queue. */
  readonly group?: string | undefined;
}

/** Options of `job.child`. */
export interface ChildOptions extends Omit<AddOptions, "debounce" | "group" | "signal" | "timeoutMs"> {
  /** Default: the parent's group. With `null` the child has none. */
  readonly group?: string | null | undefined;
}
