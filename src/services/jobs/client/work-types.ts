/**
 * The public types of workers and their handlers.
 * @module
 */

import type { CommandOptions } from "../../../kernel/client/contract.ts";
import type { TakenJob } from "../machine/calls.ts";
import type { Commit, Committed, EndsHandler, UncheckedJob, WithResult } from "./commit-types.ts";
import type { ChildOptions, QueueName, ResultOf } from "./types.ts";

/** One attempt of a job. It has no methods, so a unit test can build one for a handler. */
export interface Job<Data = unknown> extends TakenJob<Data> {
  /**
   * Aborts if the worker's session is lost, before any other worker can get the job. It also aborts at the time limit,
   * and when the job is cancelled, suspended or handed back. Whatever the handler returns or throws after that is not
   * the job's outcome. Reading `aborted` checks the clock, as with `lock.signal`.
   */
  readonly signal: AbortSignal;
  /** The job's group, if any. */
  readonly group?: string | undefined;
}

/** Options of `job.step`. */
export interface StepOptions {
  /**
   * How often the step is tried before its last error is thrown into the handler. Uses none of the job's attempts.
   * Default 1.
   */
  readonly attempts?: number | undefined;
  /** The delay after the first failed try. It doubles with each further try. Default 1000. */
  readonly backoffMs?: number | undefined;
  /** The delay stops doubling here. Default: an hour, or `backoffMs` if that is longer. */
  readonly maxBackoffMs?: number | undefined;
  /** From 0 to 1. Each delay is shortened by a random part of up to this fraction. Default 0. */
  readonly jitter?: number | undefined;
}

/** The options with which a step or a child is undone if its job fails or is cancelled. */
export interface UndoOptions<Value = unknown> {
  /**
   * Reverses the call's effect, given its result. The undos of a job run one at a time, newest first, and each at least
   * once.
   */
  readonly undo?: ((result: Value) => unknown) | undefined;
  /** How often `undo` is tried. Default 36, which takes about a day. */
  readonly undoAttempts?: number | undefined;
  /** The delay after the first failed try of `undo`. It doubles with each further try, up to an hour. Default 1000. */
  readonly undoBackoffMs?: number | undefined;
}

/**
 * Gives the values of one try of `job.stream`. `signal` aborts with the job's signal, and at the step's time limit.
 * The type excludes a text, which is iterable but is one value.
 */
export type StreamSource<Value> = (context: {
  readonly signal: AbortSignal;
}) =>
  | AsyncIterable<Value>
  | (Iterable<Value> & object)
  | PromiseLike<AsyncIterable<Value> | (Iterable<Value> & object)>;

/** A job with its steps, waits and commit. For `child`, and for a commit with checked types, take a `JobRun`. */
export interface RunningJob<Data = unknown> extends Job<Data> {
  /**
   * Publishes a value of up to 1 KiB for `get` and the dashboard. Of values in quick succession, only the last is sent.
   */
  progress(value: unknown): void;
  /**
   * Calls `run` and records how it ends, or repeats what an earlier run of the handler has recorded under this name.
   * `run` is called again only if it was cut short, or if its error has ended the attempt. The call rejects with a copy
   * of that error; see `errors` of `work`. A replay does not repeat what `run` changes in `job.data` or in a result.
   * @throws {ViewstampError} `Fenced` if the attempt has ended; `InvalidInput` if the name is used twice or the result
   * cannot be stored
   */
  step<Value>(name: string, run: () => Value | PromiseLike<Value>, options?: StepOptions): Promise<Value>;
  /**
   * Waits for `ms`. Once no step is running the job is suspended, which frees the worker and uses no attempt. In that
   * run the promise never settles, so no `catch` or `finally` block runs. The handler later starts from the top, and
   * this call resolves.
   */
  sleep(name: string, ms: number): Promise<void>;
  /**
   * Suspends the job like `sleep`, until `jobs.send` has sent it the message. Resolves to its value, or `undefined`
   * after the timeout.
   */
  waitFor<Value = unknown>(
    name: string,
    options?: { readonly timeoutMs?: number | undefined },
  ): Promise<Value | undefined>;
  /**
   * Ends the job as done and applies the writes and jobs, in one step, once the job's steps have ended.
   * @throws {ViewstampError} `Conflict` if a check fails; `Fenced` if the attempt has ended, or a lock is lost
   */
  commit(request?: Commit & { readonly result?: unknown }): Promise<Committed>;
}

/**
 * A job with children and a checked commit. `Queues` and `Returns` are those of the client, and `Result` is what this
 * handler returns. It is a type of its own, so that a test which builds a `RunningJob` needs no `child`.
 */
// biome-ignore lint/suspicious/noExplicitAny: only `any` lets a handler that names just its data fit every client
export interface JobRun<Data = unknown, Queues extends object = any, Returns extends object = any, Result = any>
  extends RunningJob<Data> {
  /**
   * Adds a job once, and waits like `sleep` for its result. Cancelling this job cancels its unfinished children.
   * @throws {ViewstampError} `JobFailed`, `JobCancelled`; `InvalidInput` if the child's `id` is taken
   */
  child<Queue extends QueueName<Queues>>(
    name: string,
    queue: Queue,
    data: Queues[Queue],
    options?: ChildOptions,
  ): Promise<ResultOf<Returns, Queue>>;
  /**
   * Ends the job as done with `result`, and applies the writes and jobs, in one step. The handler may return it in
   * place of its result.
   * @throws {ViewstampError} `Conflict` if a check fails; `Fenced` if the attempt has ended, or a lock is lost
   */
  commit(request: Commit<Queues> & WithResult<Result>): Promise<Committed>;
  /** Jobs whose `queue` has the type `string`, as in a plain `Commit`, cannot be checked. */
  commit<Name extends string = never>(
    request: Omit<Commit, "jobs"> & {
      readonly jobs?: readonly UncheckedJob<Name>[] | undefined;
      readonly result?: Result | undefined;
    },
  ): Promise<Committed & EndsHandler<false>>;
  /** Without its `result`, a commit cannot stand for the handler's. */
  commit(request?: Commit<Queues> & { readonly result?: Result | undefined }): Promise<Committed & EndsHandler<false>>;
}

/**
 * What `work` gives a handler. It is a type of its own, so that a test which builds a `JobRun` needs none of its
 * members.
 */
// biome-ignore lint/suspicious/noExplicitAny: as for `JobRun`
export type DurableJob<Data = unknown, Queues extends object = any, Returns extends object = any, Result = any> = {
  /**
   * Names this job to other services. It is the same in every attempt and after a restore, and differs between jobs,
   * clusters and uses of one id. Add the step's name to it. A job that is retried after it was undone gets a new one.
   */
  readonly idempotencyKey: string;
  /** Whether the handler is being replayed only to declare its undos. */
  readonly isUndoing: boolean;
  /**
   * A step whose tries each have a time limit, and fail with `Timeout` after it. The limit also applies to each try of
   * `undo`. `signal` aborts at the limit, and with the job's signal.
   */
  step<Value>(
    name: string,
    run: (context: { readonly signal: AbortSignal }) => Value | PromiseLike<Value>,
    options: StepOptions &
      Omit<UndoOptions, "undo"> & {
        readonly timeLimitMs: number;
        readonly undo?: ((result: NoInfer<Value>, context: { readonly signal: AbortSignal }) => unknown) | undefined;
      },
  ): Promise<Value>;
  /**
   * Calls `run` and records how it ends, or repeats what an earlier run of the handler has recorded under this name. If
   * `run` returns, and the job later fails or is cancelled, `undo` is called with the result.
   * @throws {ViewstampError} `Fenced` if the attempt has ended; `InvalidInput` if the name is used twice or the result
   * cannot be stored
   */
  step<Value>(
    name: string,
    run: () => Value | PromiseLike<Value>,
    options?: StepOptions & UndoOptions<NoInfer<Value>> & { readonly timeLimitMs?: number | undefined },
  ): Promise<Value>;
  /**
   * Adds a job once, and waits like `sleep` for its result. If this job fails or is cancelled, `undo` is called for a
   * child that is done. An unfinished child with an `undo` is cancelled instead, and undoes its own steps.
   * @throws {ViewstampError} `JobFailed`, `JobCancelled`; `InvalidInput` if the child's `id` is taken
   */
  child<Queue extends QueueName<Queues>>(
    name: string,
    queue: Queue,
    data: Queues[Queue],
    options?: ChildOptions & UndoOptions<ResultOf<Returns, Queue>>,
  ): Promise<ResultOf<Returns, Queue>>;
  /**
   * A step that runs a command of your machine, or of `kv`, in the log entry that records its reply. So the command
   * takes effect exactly once, whatever crashes. A refusal is the step's error. The worker's connection sends it, and
   * needs the command's rights. `ctx.subject` is the worker's, unless a worker with every right passes `subject`.
   * @example
   * ```ts
   * const left = await job.call("charge", app.machines.ledger.charge, { customer, credits: 1 });
   * ```
   * @throws what the command throws; `Fenced` if the attempt has ended
   */
  call<Input, Output>(
    name: string,
    command: (input: Input) => Promise<Output>,
    ...rest: undefined extends Input
      ? [input?: NoInfer<Input>, options?: StepOptions & Pick<CommandOptions, "subject"> & UndoOptions<NoInfer<Output>>]
      : [input: NoInfer<Input>, options?: StepOptions & Pick<CommandOptions, "subject"> & UndoOptions<NoInfer<Output>>]
  ): Promise<Output>;
  /**
   * A step that publishes each value of `source` for `jobs.read`, and resolves to them all. A try that fails or is cut
   * short takes its values back. A value may be as large as a step's result.
   * @throws {ViewstampError} what `step` throws
   */
  stream<Value>(
    name: string,
    source: StreamSource<Value>,
    options?: StepOptions & UndoOptions<NoInfer<Value>[]> & { readonly timeLimitMs?: number | undefined },
  ): Promise<Value[]>;
  /**
   * Chooses a branch of a handler that has changed. Gives 1 to a job that passed this point before the call existed.
   * Any other job records `newest`, and gets that number in all its replays.
   */
  version(name: string, newest: number): Promise<number>;
} & JobRun<Data, Queues, Returns, Result>;

/** Runs one attempt. Returning ends the job as done, and throwing fails the attempt. For steps, take a `RunningJob`. */
export type JobHandler<Data = unknown, Result = unknown> = (job: Job<Data>) => Result | PromiseLike<Result>;

/** Options of `work`. */
// biome-ignore lint/suspicious/noExplicitAny: options that name only their data fit every result, in both directions
export interface WorkOptions<Data = unknown, Result = any> {
  /** The most handlers that this worker runs at once, up to 1024. Default 1. */
  readonly concurrency?: number | undefined;
  /**
   * The classes that the copy of a step's error keeps, so that `instanceof` works around `job.step`. The journal stores
   * a class's name, and no constructor runs. Default: only viewstamp's own.
   */
  readonly errors?: readonly (abstract new (...args: never[]) => object)[] | undefined;
  /** The time limit of the jobs that have none of their own. Default: none. */
  readonly timeLimitMs?: number | undefined;
  /**
   * Called with a job and what its handler threw, or why its outcome may not have been recorded. Also called, without a
   * job, when the cluster refuses the worker, for example for a missing right. The worker keeps trying. Default:
   * `console.error`.
   *
   * `isLastAttempt` is true if the error ends the job's attempts, or with `isUndoing` the tries of an undo.
   */
  readonly onError?:
    | ((error: unknown, job?: Job<Data> & { readonly isLastAttempt?: boolean; readonly isUndoing?: boolean }) => void)
    | undefined;
  /**
   * Called at most once for a job that this worker has finished, when the cluster has recorded it as done. A crash can
   * skip the call. The worker does not wait for it, and passes what it throws or rejects with to `onError`.
   */
  readonly onDone?: ((result: Result, job: Job<Data>) => unknown) | undefined;
}

/** A running worker. */
export interface JobWorker extends AsyncDisposable {
  /**
   * Stops taking jobs. Resolves when the running handlers have ended, and their outcomes are recorded or the session is
   * lost.
   */
  close(): Promise<void>;
  /**
   * Waits at most `graceMs`. Then it aborts the remaining handlers and hands their jobs back, which uses no attempt.
   * In the second half of that time, it hands a job back at its next step.
   */
  close(options: { readonly graceMs?: number | undefined }): Promise<void>;
}
