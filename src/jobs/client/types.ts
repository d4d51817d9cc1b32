/**
 * The public types of the jobs client.
 * @module
 */
import type { CallOptions } from "../../client/contract.ts";
import type { RunOptions, ScheduleSpec, TakenJob } from "../machine/calls.ts";

/** The data of each queue, if `connectJobs` is given no types. */
// biome-ignore lint/suspicious/noExplicitAny: without declared types, a handler may read its data as it likes
export type UntypedQueues = Record<string, any>;

/** The names of the queues. */
export type QueueName<Queues> = keyof Queues & string;

/** What the handlers of a queue return: `unknown` unless `Results` names the queue. */
export type ResultOf<Results, Queue> = Queue extends keyof Results ? Results[Queue] : unknown;

/** Options of `add`. `signal` and `timeoutMs` apply to the call, not to the job. */
export interface AddOptions extends RunOptions, CallOptions {
  /** An id is added once while its job is retained. With an id, a call that failed is safe to repeat. Default: a new id. */
  readonly id?: string | undefined;
  /** The job is due after this many milliseconds. */
  readonly delayMs?: number | undefined;
  /** The job is due at this date, by the cluster's calendar. Excludes `delayMs`. */
  readonly at?: Date | number | undefined;
}

/** What `schedule` takes: one of the queues, with data of its type. */
export type ScheduleOptions<Queues = UntypedQueues> = {
  readonly [Queue in QueueName<Queues>]: ScheduleSpec & { readonly queue: Queue } & (undefined extends Queues[Queue]
      ? { readonly data?: Queues[Queue] }
      : { readonly data: Queues[Queue] });
}[QueueName<Queues>];

/** One attempt of a job, as its handler gets it. */
export interface Job<Data = unknown> extends TakenJob<Data> {
  /**
   * Aborts if the worker's session is lost, before any other worker can get the job, and if the job is cancelled. Whatever the
   * handler returns or throws after that is not the job's outcome. Reading `aborted` checks the clock, as with `lock.signal`.
   */
  readonly signal: AbortSignal;
}

/** Runs one attempt. Returning ends the job as done, and throwing fails the attempt. */
export type JobHandler<Data = unknown, Result = unknown> = (job: Job<Data>) => Result | PromiseLike<Result>;

/** Options of `work`. */
export interface WorkOptions<Data = unknown> {
  /** The most handlers that this worker runs at once, up to 1024. Default 1. */
  readonly concurrency?: number | undefined;
  /**
   * Called with what a handler threw and its job. Also called, without a job, when the cluster refuses the worker, for example
   * for a missing right. The worker keeps trying. Default: refusals go to `console.error`.
   */
  readonly onError?: ((error: unknown, job?: Job<Data>) => void) | undefined;
}

/** A running worker. */
export interface JobWorker extends AsyncDisposable {
  /** Stops taking jobs. Resolves when the running handlers have ended, and their outcomes are recorded or the session is lost. */
  close(): Promise<void>;
}
