/**
 * What the calls of a handler need from their attempt and their worker.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { JobRef, WorkReply } from "../machine/calls.ts";
import type { NextRun } from "../machine/control-calls.ts";
import type { JobsConnection } from "./connection.ts";
import type { HandlerLocks } from "./steps/handler-locks.ts";
import type { ErrorClass } from "./steps/stored-errors.ts";
import type { Stragglers } from "./stragglers.ts";
import type { Captured } from "./values.ts";
import type { DurableJob, Job } from "./work-types.ts";

export interface AttemptControl {
  readonly job: Job;
  readonly taken: WorkReply["jobs"][number];
  /** The same in all attempts of a job. It differs from that of an earlier job with the same id. */
  readonly jobKey: string;
  readonly session: SessionId;
  /** Whether the handler can still affect the job. */
  readonly isLive: boolean;
  /** Whether steps can still be recorded. For a job with an undo, that outlasts a cancel or a time limit. */
  readonly holdsJob: boolean;
  readonly isHandlerRunning: boolean;
  /** The locks of `acquire` that the handler has taken outside its steps. */
  readonly locks: HandlerLocks;
  readonly stragglers: Stragglers;
  readonly owner: WorkerControl;
  /** As for a `Scope`. */
  readonly order: number;
  /** `Infinity` if there is none. */
  readonly timeLimitMs: number;
  restartTimeLimit(): void;
  stopTimeLimit(): void;
  /** See `JournalLink.addChildNow`. */
  addChildNow(child: JobRef): Promise<boolean>;
  /** With `keepsSignal`, the signal aborts only when the worker stops watching the handler. */
  suspend(next: NextRun, keepsSignal?: boolean): void;
  /** For a stopping worker. The handler is aborted, and the job loses no attempt. */
  handBack(): void;
  /** Wakes the job that this attempt has suspended. */
  resume(patienceMs: number): void;
  /** Fails an attempt whose handler will never continue. */
  abandon(error: Error): void;
  /** The cluster has refused a record, so the handler must not go on. */
  giveUp(error: Error): void;
  committed(result: unknown): void;
  /** The job was cancelled, or the machine has failed it. */
  stop(failure?: string): void;
  /** Tells `onError` of something that does not fail the attempt. */
  warn(error: Error): void;
}

export interface WorkerControl {
  readonly connection: JobsConnection;
  readonly queue: string;
  readonly handler: (job: DurableJob) => unknown;
  readonly errorClasses: readonly ErrorClass[];
  readonly isClosing: boolean;
  /** Whether so little of the grace period is left that a new step might be cut off. */
  readonly isHandingBack: boolean;
  progressed(job: Job, progress: Captured): void;
  refused(error: unknown): void;
}

/**
 * A suspended handler gets no error, because it could catch one. Each promise is new, so the handler can be collected.
 */
export const never = (): Promise<never> => new Promise(() => {});

export function fenced({ job }: AttemptControl): ViewstampError {
  const message = `attempt ${job.attempt} of job ${JSON.stringify(job.id)} has ended`;
  return new ViewstampError("Fenced", message, { cause: job.signal.reason });
}
