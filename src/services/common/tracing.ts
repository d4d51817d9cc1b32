/**
 * What `viewstamp/otel` observes besides calls: lock waits, and the attempts of jobs.
 * @module
 */
import { type CallTracer, callTracing } from "../../kernel/client/tracing.ts";

/** A lock wait or an attempt that has begun. */
export interface TracedWork {
  /** Calls `run` with this work as the active span. */
  within<Result>(run: () => Result): Result;
  /** `outcome` is one word, and `error` is given only for a failure. Only the first call counts. */
  end(outcome: string, error?: unknown): void;
}

export interface TracedAttempt {
  readonly queue: string;
  readonly id: string;
  readonly attempt: number;
  /** What `current` returned when the job was added. */
  readonly trace?: string | undefined;
}

export interface Tracer extends CallTracer {
  /** Identifies the caller's span, to be stored with a job. */
  current(): string | undefined;
  lockWait(names: readonly string[], mode: string): TracedWork | undefined;
  attempt(attempt: TracedAttempt): TracedWork;
}

/** The process has one tracer, and only this module's users set it. */
export const tracing = callTracing as { tracer: Tracer | undefined };
