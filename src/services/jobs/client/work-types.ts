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
   * Aborts when the attempt must stop: at the time limit, when the job is cancelled or suspended, and when a closing
   * worker hands the job back. It also aborts if the worker's session is lost, before any other worker can get the job.
   * Whatever the handler returns or throws after the abort is ignored.
   *
   * Reading `aborted` checks the clock, so the value is accurate even in a synchronous loop.
   */
  readonly signal: AbortSignal;
  /** The job's group, if any. */
  readonly group?: string | undefined;
}

/** Options of `job.step`. */
export interface StepOptions {
  /**
   * How often the step is tried before `job.step` rejects with its last error. These tries use none of the job's
   * attempts, and the job is suspended between them. The job's next attempt gives the step all its tries again. Default
   * 1.
   *
   * Inside the step, throw `PermanentError` to stop retrying, or `RetryAfter` to choose the next delay. If the last try
   * throws `RetryAfter`, the whole job is postponed without using an attempt, so the step can poll without end. To give
   * up instead, catch that error around `job.step` and throw `PermanentError`.
   */
  readonly attempts?: number | undefined;
  /** The delay after the first failed try. It doubles with each further try. Default 1000. */
  readonly backoffMs?: number | undefined;
  /** The delay stops doubling here. Default: an hour, or `backoffMs` if that is longer. */
  readonly maxBackoffMs?: number | undefined;
  /** From 0 to 1. Each delay is shortened by a random part of up to this fraction. Default 0. */
  readonly jitter?: number | undefined;
}

/**
 * The options with which a step or a child is undone if its job fails its last attempt or is cancelled.
 *
 * A job that is being undone is still unfinished: it keeps its key, needs a worker, and stops while its queue is
 * paused. After a cancel or a time limit, the job first waits up to five minutes for its running steps, so that they do
 * not take effect after the undos. A step that is still running after that wait is in doubt, and is not undone. So is a
 * step that threw anything but `PermanentError` or lost its worker, unless a later try returned.
 *
 * The job's error names each step that was not undone. It leaves out the steps before the first one with an `undo`,
 * which count as preparation.
 *
 * To collect the undos, a worker replays the handler with `job.isUndoing` set. If that replay does not reach a step, a
 * try of the step's undo counts as failed. The remaining tries give you time to deploy a fix. In that replay most
 * unrecorded calls never settle, so a `finally` block runs either before the undos or never. Locks of `app.locks` are
 * released for you. Release anything else when `job.signal` aborts.
 */
export interface UndoOptions<Value = unknown> {
  /**
   * Reverses the call's effect, given its result. The undos of a job run one at a time, newest first, and each at least
   * once. An undo may throw `PermanentError` or `RetryAfter`, and each failed try goes to `onError`.
   *
   * Inside an undo, `job.step`, a wait and `job.commit` reject with `InvalidInput`. A step with an `undo` also rejects
   * if it is called inside another step, or while the handler holds a lock or a permit.
   *
   * Let the step return something small, such as an id. When memory runs out, only a result of up to 256 bytes is sure
   * to be stored, and a step whose result was not stored cannot be undone.
   *
   * Keep an `undo` in your code for as long as you keep its step. An `undo` that a deploy adds to a step applies to a
   * sleeping job only after that job has woken on the new code.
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
   * Publishes a value of up to 1 KiB for `get`, `watch` and the dashboard. If several calls come in quick succession,
   * only the last value is sent. The calls that a replay repeats are ignored.
   */
  progress(value: unknown): void;
  /**
   * Calls `run`, and stores its result or error in the job's journal. In a replay, the call gives the stored outcome
   * instead. `run` is called again only if it was interrupted, or if its error has ended the attempt. See `DurableJob`
   * for the rare cases.
   * @throws {ViewstampError} `Fenced` if the attempt has ended; `InvalidInput` if the name is used twice or the result
   * cannot be stored
   */
  step<Value>(name: string, run: () => Value | PromiseLike<Value>, options?: StepOptions): Promise<Value>;
  /**
   * Waits for `ms`. As soon as no step is running, the job is suspended, which frees the worker and uses no attempt.
   * The promise then never settles, so no `catch` or `finally` block runs. When the time is over, the handler starts
   * again from the top, and this call resolves.
   *
   * Inside a step, the call rejects with `InvalidInput`. If the handler holds a lock, the job fails permanently.
   * Release any other resource when `job.signal` aborts, and call a limiter such as `p-limit` only inside a step.
   *
   * Keep the I/O of parallel branches in steps. If another branch awaits a plain `fetch`, the worker may suspend the
   * job before the response arrives. Whatever that branch does next wakes the job, and the next run gets time to repeat
   * the `fetch`. But the job can stay asleep until its wait ends if the process crashes during the `fetch`, if a
   * shutdown interrupts the `fetch` twice, or if the `fetch` takes `job.signal` and lasts over five minutes. And if the
   * two branches race, a replay can have another winner.
   */
  sleep(name: string, ms: number): Promise<void>;
  /**
   * Suspends the job like `sleep`, until `jobs.send` has sent it the message of this name. Resolves to the message's
   * value, or to `undefined` after the timeout. A message that arrives before this call is kept for it.
   */
  waitFor<Value = unknown>(
    name: string,
    options?: {
      /** The longest wait in milliseconds. Default: no limit. */
      readonly timeoutMs?: number | undefined;
    },
  ): Promise<Value | undefined>;
  /**
   * Applies the writes, adds the jobs and ends this job as done, in one transaction. `JobRun` has the details.
   * @throws {ViewstampError} `Conflict` if a check fails; `Fenced` if the attempt has ended, or a lock is lost
   */
  commit(request?: Commit & { readonly result?: unknown }): Promise<Committed>;
}

/**
 * A job with children and a type-checked commit. `Queues` and `Returns` are the type arguments of the client, and
 * `Result` is what this handler returns. This is a separate type so that a test which builds a `RunningJob` needs no
 * `child`.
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
   * Applies the writes, adds the jobs and ends this job as done, in one transaction. The call first waits for the job's
   * running steps and unsent writes, and later calls may pass it meanwhile.
   *
   * If the new jobs do not fit into the quota, the call waits for free quota while the job stays `running`, and the
   * job's time limit starts again after the wait. The call rejects with `QuotaExceeded` after five minutes, or at once
   * if only the jobs behind this one could free quota. Unless you catch that error, the handler later runs again.
   * @throws {ViewstampError} `Conflict` if a check fails; `Fenced` if the attempt has ended, or a lock is lost
   */
  commit(request: Commit<Queues> & WithResult<Result>): Promise<Committed>;
  /** The same, with jobs whose `queue` has the type `string`, as in a plain `Commit`. Their data is not checked. */
  commit<Name extends string = never>(
    request: Omit<Commit, "jobs"> & {
      readonly jobs?: readonly UncheckedJob<Name>[] | undefined;
      readonly result?: Result | undefined;
    },
  ): Promise<Committed & EndsHandler<false>>;
  /** A handler whose result has a type may return the commit in its place, but only if the commit has a `result`. */
  commit(
    request?: Commit<Queues> & {
      /** The job's result, which `jobs.result` gives. */
      readonly result?: Result | undefined;
    },
  ): Promise<Committed & EndsHandler<false>>;
}

/**
 * The job that `work` passes to a handler. For a handler that is a separate function, write `DurableJob<Data>`. To
 * check the types of the jobs that it adds too, pass the two type arguments of `open` as `Queues` and `Returns`, and
 * the handler's return type as `Result`.
 *
 * **Errors of steps.** `step` rejects with a copy of the step's error, in the first run as in every replay. The copy
 * keeps `name`, `message`, `code`, `cause`, and top-level numbers, booleans and strings of up to 100 characters. Of
 * nested objects it keeps only `status` and `statusCode`. To keep more, catch the error inside the step and return the
 * fields that you need. Do not return the whole error of an HTTP client, because it holds the request's credentials.
 *
 * **When a failed step runs again.** If the handler catches a step's error and goes on to another step, wait or commit,
 * later attempts get the stored error, and the step does not run again. The step does run again if the attempt ends
 * with its error, or with an error that has it as `cause` or among its `errors`. So to go on after failed steps and
 * retry them later, collect their errors and throw an `AggregateError` at the end.
 *
 * A `catch` block must decide the same way in every attempt. If a replay rethrows an error that an earlier run caught
 * and went on from, the step does not run again. The worker tells `onError` once if an attempt runs no step and only
 * gets a stored error. To run such steps again, call `jobs.retry` with `failedSteps` after the job has failed or was
 * cancelled.
 *
 * **Attempts that come back.** When a step succeeds after its error has cost the job an attempt, the job gets all its
 * attempts back, and its backoff starts over. After a lost worker or the job's time limit, any new step has that
 * effect, at most ten times for one job. `job.attempt` can therefore exceed `attempts`. A job with `attempts: 1` still
 * gets no second attempt.
 *
 * **Steps that the handler does not await.** A job ends only when its steps have ended. If a step throws and nothing
 * has used its promise, the attempt fails with that error. A step that loses a race keeps running, and its error does
 * not fail the job. The worker gives such a step its `timeLimitMs`, or else five minutes, and then goes on without it.
 * A step whose promise nothing has used gets no such limit. A step or a job also ends only when the uploads, jobs and
 * prefix deletes that it has started are sent.
 *
 * **Parallel branches.** If a promise that is not a step or a wait wins a `Promise.race`, the job is not suspended
 * until the losing step has ended. When the worker ends an attempt, as at a cancel, an `async` branch that nothing
 * awaits yet can reject. The worker suppresses that rejection, except on Bun or with `--unhandled-rejections=strict`,
 * where it ends the process. A step and its undo run in the `AsyncLocalStorage` context of their `step` call.
 *
 * **Steps that change data.** A replay does not repeat what a step has changed in `job.data` or in an earlier result,
 * such as sorting it in place. The worker notices most such changes, and a replay that lacks one fails the job with
 * `InvalidInput`, after which the undos run. If the step has only set a field of an object, the replay throws only when
 * something reads that field. A change that other code makes while a step runs can be mistaken for the step's. Changes
 * to local variables are not noticed.
 *
 * To avoid that failure, let the step change a copy and return the copy. To rescue a job that has failed, let the
 * handler make the change after the step, and call `jobs.retry`.
 */
// biome-ignore lint/suspicious/noExplicitAny: as for `JobRun`
export type DurableJob<Data = unknown, Queues extends object = any, Returns extends object = any, Result = any> = {
  /**
   * A string that identifies this job to other services, so that they can ignore a repeated request. It is the same in
   * every attempt, and after a backup is restored. If the job makes several requests, append the step's name. A job
   * that is retried after it was undone gets a new key.
   *
   * No other job has the same key, not even one with the same id in another queue, in another cluster or at a later
   * time. Do not use `job.id` instead, because a new cluster generates the same ids again.
   */
  readonly idempotencyKey: string;
  /** Whether the handler is being replayed only to declare its undos. */
  readonly isUndoing: boolean;
  /**
   * With `timeLimitMs`, `run` gets `{ signal }`, and so does `undo` after the result. The signal aborts at the limit,
   * and whenever `job.signal` aborts. If `run` ignores it, the step's next try waits up to five minutes for `run`.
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
   * Calls `run`, and stores its result or error in the job's journal. In a replay, the call gives the stored outcome
   * instead. If `run` returns, and the job later fails or is cancelled, `undo` is called with the result.
   *
   * The result must be plain data within the size limit. Any other result, such as a `Response`, fails the job at once
   * unless you catch the error. Fix the step, and call `jobs.retry`.
   * @throws a copy of the error of `run`, after its last try
   * @throws {ViewstampError} `Fenced` if the attempt has ended; `InvalidInput` if the name is used twice or the result
   * cannot be stored
   */
  step<Value>(
    name: string,
    run: () => Value | PromiseLike<Value>,
    options?: StepOptions &
      UndoOptions<NoInfer<Value>> & {
        /** Each try of the step or its `undo` fails with `Timeout` after this many milliseconds. Default: no limit. */
        readonly timeLimitMs?: number | undefined;
      },
  ): Promise<Value>;
  /**
   * Adds a job once, and waits like `sleep` for its result. The parent keeps that result even if the child is deleted.
   * Cancelling the parent cancels its unfinished children.
   *
   * If the parent fails or is cancelled, `undo` is called for a child that is done, and the child's own steps are not
   * undone. An unfinished child with an `undo` is cancelled instead, and undoes its own steps before the parent runs
   * any undo. The parent's error names a child that could not undo all its steps, or that had begun and has no step
   * with an `undo`.
   *
   * - The worker needs the right to write to the child's queue.
   * - A child must not have both its parent's queue and its parent's `key`, because the two would wait for each other.
   * - A running step keeps its job's concurrency slot, so a child that the step awaits may never start in the same
   *   queue. The worker then tells `onError`, and the child shows `heldByAncestor`.
   * - `maxWaiting` does not apply to children, but the quota does. A child that waits for free quota does not exist
   *   yet, so a `send` to it rejects with `JobNotFound`, unless one of the parent's steps sends it.
   * - A parent with many children gets their results in batches, which can delay a result by a quarter of the time that
   *   the child took.
   * @throws {ViewstampError} `JobFailed`, `JobCancelled`; `InvalidInput` if the child's `id` is taken
   */
  child<Queue extends QueueName<Queues>>(
    name: string,
    queue: Queue,
    data: Queues[Queue],
    options?: ChildOptions & UndoOptions<ResultOf<Returns, Queue>>,
  ): Promise<ResultOf<Returns, Queue>>;
  /**
   * A step that runs a command of your machine, or of `kv`, and stores its reply in the same transaction. The command
   * therefore takes effect exactly once. Pass the client's method itself. `deletePrefix` and `forgetFences` do not
   * work, because they send several commands.
   *
   * The command takes its place among the client's writes at once, except after a burst of over 100 in one job.
   *
   * The worker's connection sends the command, and needs the command's rights as well as the queue's. `ctx.subject` is
   * the worker's, unless a worker with every right passes `subject`.
   *
   * If the command is refused, the refusal is the step's error. If the reply is too large to be stored, the command is
   * rolled back. A machine that cannot roll back a command refuses the call with `InvalidInput`.
   *
   * An `undo` may run more than once, so give a refund an id. Retrying a job that was undone repeats every call.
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
   * A step that publishes each value of `source` for `jobs.read`, and resolves to the list of all values. If a try
   * fails or is interrupted, its values are withdrawn. A value may be as large as a step's result.
   *
   * The first value is sent at once, and later ones every 100 ms. A slow reader does not delay the job. The stream
   * stays as long as its job, or until the cluster needs the memory.
   * @throws {ViewstampError} what `step` throws
   */
  stream<Value>(
    name: string,
    source: StreamSource<Value>,
    options?: StepOptions &
      UndoOptions<NoInfer<Value>[]> & {
        /** Each try of the step or its `undo` fails with `Timeout` after this many milliseconds. Default: no limit. */
        readonly timeLimitMs?: number | undefined;
      },
  ): Promise<Value[]>;
  /**
   * Chooses a branch of a handler that has changed. Resolves to 1 for a job that passed this point before the call
   * existed. Any other job stores `newest`, and gets that number in all its replays. Call it outside steps and parallel
   * branches. For a further change at the same point, add its branch, and raise `newest` in a later deploy.
   *
   * A job counts as having passed this point only if its journal has a later call, other than in a `catch` block that
   * rethrew. So a job that was interrupted in the old branch's first step takes the new branch, unless that step has an
   * `undo`. To avoid that, first deploy the call with a `newest` of 1.
   *
   * If a deploy removes a recorded call without `version`, each replay waits half a second for that call and then skips
   * it. If the call ran in parallel with others, the wait lasts 30 s. The worker tells `onError` once.
   *
   * If a deploy adds a step without `version`, that step does not run in the replay that collects a saga's undos. After
   * up to 30 s it gives a placeholder, which throws when it is read and counts as true in a condition. The undos then
   * run, but the job's error names their steps as in doubt. That replay stops at an added wait or child, and at an
   * added step if the step to undo was the last call of its attempt. Deploy a fix, and retry the jobs whose undos have
   * run out of tries.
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
   * Your own error classes, so that `instanceof` works on the copy of an error with which `job.step` rejects. No
   * constructor runs, so the copy has no private fields. Default: only viewstamp's own classes.
   */
  readonly errors?: readonly (abstract new (...args: never[]) => object)[] | undefined;
  /**
   * The time limit of the jobs that have none of their own. Default: none.
   *
   * A handler that ignores `job.signal` keeps running after the limit. For up to five minutes, the next job or attempt
   * with the same `key` waits for that handler, and so does the next try of a step that is still running. After that,
   * the two can overlap. A job without a key does not wait for code outside its steps. Up to 100 such handlers do not
   * count against the worker's `concurrency`.
   */
  readonly timeLimitMs?: number | undefined;
  /**
   * Called with the error and the job when an attempt fails, or when its outcome may not have been recorded. If a
   * step's error has ended the attempt, this is the original error and not its copy. Default: `console.error`.
   *
   * `isLastAttempt` is true if the job has no attempt left. With `isUndoing`, it means that an undo has no try left. If
   * a worker dies during a job's last attempt, the queue's next worker gets a `JobFailed` here, unless the job has been
   * deleted by then.
   *
   * An error that concerns the whole worker, such as a missing right, comes without a job, and the worker keeps trying.
   * If its code is `WrongCluster`, exit the process.
   *
   * If `onError` throws, that is an uncaught exception. But if it was given a job and throws a `TypeError` of its own,
   * both errors only go to `console.error`. For example, `JSON.stringify(job)` throws a `TypeError`, because
   * `job.token` is a `bigint`. A rejection is treated in this way only if `onError` is an `async` function.
   */
  readonly onError?:
    | ((error: unknown, job?: Job<Data> & { readonly isLastAttempt?: boolean; readonly isUndoing?: boolean }) => void)
    | undefined;
  /**
   * Called when the cluster has recorded one of this worker's jobs as done. A crash can skip the call, so it comes at
   * most once for a job. Neither the next job nor `close` waits for it. If it throws or rejects, the job stays done and
   * the error goes to `onError`.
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
   * Waits at most `graceMs` for the running handlers. Then it aborts the remaining ones and hands their jobs back to
   * the queue, which uses no attempt. In the second half of that time, it hands a job back when the job reaches its
   * next step.
   *
   * If an aborted handler keeps running, its job may run elsewhere at once. Only a job's `key` stays held, for up to
   * five minutes or until this worker loses its session.
   */
  close(options: { readonly graceMs?: number | undefined }): Promise<void>;
}
