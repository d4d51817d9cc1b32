/**
 * What a worker tells its `onError`, or the console.
 * @module
 */
import type { Environment } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { WorkReply } from "../machine/calls.ts";
import { jobName } from "../machine/refusals.ts";
import { logError, textOf } from "./failures.ts";
import { revive } from "./values.ts";
import type { Job, WorkOptions } from "./work-types.ts";

const MAX_SUBJECTS = 10_000;

export class ErrorReports {
  readonly #queue: string;
  readonly #onError: WorkOptions["onError"];
  readonly #timers: Environment;
  /** Of `reportOnce`, oldest first. */
  readonly #subjects: Set<string> = new Set();

  constructor(queue: string, onError: WorkOptions["onError"], timers: Environment) {
    this.#queue = queue;
    this.#onError = onError;
    this.#timers = timers;
  }

  /**
   * An `onError` that throws must not stop the worker. Its error surfaces as an uncaught one, as with event listeners.
   * A `TypeError` of its own, as from `JSON.stringify(job)`, is only logged: it is a bug, and no decision to exit.
   */
  report(
    error: unknown,
    job?: Job & { readonly isUndoing?: boolean },
    { detail, isLastAttempt = false }: { readonly detail?: string | undefined; readonly isLastAttempt?: boolean } = {},
  ): void {
    const [queue, onError] = [this.#queue, this.#onError];
    // Programs find their own state by the handler's job object, so this is no copy. A handler may have frozen it.
    if (job !== undefined) Reflect.set(job, "isLastAttempt", isLastAttempt);
    const logIfBug = (thrown: unknown): boolean => {
      if (job === undefined || thrown === error || !(thrown instanceof TypeError)) return false;
      const name = jobName({ queue, id: job.id });
      logError(`onError failed with ${textOf(thrown)}, on this error of ${name}`, error, detail);
      return true;
    };
    try {
      if (onError !== undefined) {
        const result: unknown = onError(error, job);
        // The promise of any other function may have a handler already, and would get a second, unhandled rejection.
        if (Object(onError)[Symbol.toStringTag] === "AsyncFunction")
          Promise.resolve(result).catch((thrown) => logIfBug(thrown) || Promise.reject(thrown));
      } else if (job === undefined) logError(`the worker of queue ${JSON.stringify(queue)} keeps trying`, error);
      else
        logError(
          `${job.isUndoing ? "an undo" : `attempt ${job.attempt}`} of ${jobName({ queue, id: job.id })}`,
          error,
          detail,
        );
    } catch (thrown) {
      if (logIfBug(thrown)) return;
      this.#timers.afterIteration(() => {
        throw thrown;
      });
    }
  }

  reportOnce(subject: string, error: Error, job: Job): void {
    if (this.#subjects.has(subject)) return;
    if (this.#subjects.add(subject).size > MAX_SUBJECTS) this.#subjects.delete(this.#subjects.values().next().value!);
    this.report(error, { ...job });
  }

  /** For a failure that the machine has decided, and that no handler has seen. */
  reportFinal({ error, buffers, data, parts, isDropped, ...job }: NonNullable<WorkReply["failed"]>[number]): void {
    const name = { queue: this.#queue, id: job.id };
    const message = `${jobName(name)}${job.isUndoing ? "" : " has lost its last attempt"}: ${error}`;
    const failure = new ViewstampError("JobFailed", message, { data: { ...name, attempts: job.attempt, error } });
    // An `onError` may rely on the type of `job.data`.
    if (isDropped) return this.report(failure);
    const signal = AbortSignal.abort(failure);
    this.report(failure, { ...job, data: revive(data, buffers), signal }, { isLastAttempt: true });
  }
}
