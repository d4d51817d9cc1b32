/**
 * What a worker tells its `onError`, or the console.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { WorkReply } from "../machine/calls.ts";
import { jobName } from "../machine/refusals.ts";
import { logError } from "./failures.ts";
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

  /** An `onError` that throws must not stop the worker. Its error surfaces as an uncaught one, as with event listeners. */
  report(
    error: unknown,
    job?: Job & { readonly isUndoing?: boolean },
    { detail, isLastAttempt = false }: { readonly detail?: string | undefined; readonly isLastAttempt?: boolean } = {},
  ): void {
    const [queue, onError] = [this.#queue, this.#onError];
    // Programs find their own state by the handler's job object, so this is no copy. A handler may have frozen it.
    if (job !== undefined) Reflect.set(job, "isLastAttempt", isLastAttempt);
    try {
      if (onError !== undefined) onError(error, job);
      else if (job === undefined) logError(`the worker of queue ${JSON.stringify(queue)} keeps trying`, error);
      else
        logError(
          `${job.isUndoing ? "an undo" : `attempt ${job.attempt}`} of ${jobName({ queue, id: job.id })}`,
          error,
          detail,
        );
    } catch (thrown) {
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
  reportFinal({ error, buffers, data, isDropped, ...job }: NonNullable<WorkReply["failed"]>[number]): void {
    const name = { queue: this.#queue, id: job.id };
    const message = `${jobName(name)}${job.isUndoing ? "" : " has lost its last attempt"}: ${error}`;
    const failure = new ViewstampError("JobFailed", message, { data: { ...name, attempts: job.attempt, error } });
    // An `onError` may rely on the type of `job.data`.
    if (isDropped) return this.report(failure);
    const signal = AbortSignal.abort(failure);
    this.report(failure, { ...job, data: revive(data, buffers), signal }, { isLastAttempt: true });
  }
}
