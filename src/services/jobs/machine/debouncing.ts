/**
 * How new data of a debounce takes the place of older data.
 * @module
 */
import type { AddInput, Debounce } from "./calls.ts";
import type { Execution } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { cancel, stateAt } from "./lifecycle.ts";
import { DEBOUNCE_CAP_FACTOR } from "./limits.ts";
import { withoutDiagnostics } from "./quota/costs.ts";
import { prepaid } from "./quota/prepaid.ts";
import type { Encoded } from "./state/encoded.ts";
import { hasBegun, isFinished, isUndoing, type Job, keyOf, tagsOf, withExtras } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";

export function debounceEnd({ ms, maxMs = DEBOUNCE_CAP_FACTOR * ms }: Debounce, date: number): number {
  return Math.ceil(date + maxMs);
}

/** The job whose place the new data takes, so that the queue does not grow. */
export function supersededJob(tables: Tables, input: AddInput): Job | undefined {
  return pendingJob(tables, input.queue, input.debounce!.id) ?? jobInBackoff(tables, input);
}

/** Gives the data to a job of its series, and returns that job's id. Without one, the caller adds a job. */
export function mergeData(execution: Execution, input: AddInput, data: Encoded, dueAt: number): string | undefined {
  const { tables, date } = execution;
  const { queue, debounce, parts: dataParts, buffers, trace } = input;
  const stale = jobInBackoff(tables, input);
  // Recorded steps belong to the old data, and the new data must not overtake the jobs that wait for the key.
  const isReused =
    stale !== undefined &&
    !hasBegun(stale) &&
    isLastOfKey(tables, stale) &&
    pendingJob(tables, queue, debounce!.id) === undefined;
  if (stale !== undefined && !isReused) cancel(execution, stale);
  const job = isReused ? unstarted(execution, stale, debounce!) : pendingJob(tables, queue, debounce!.id);
  if (job === undefined) return undefined;
  const at = Math.min(dueAt, job.extras.debounceUntil as number);
  const state = job.state === "blocked" ? "blocked" : stateAt(at, date);
  const merged: Job = {
    ...job,
    data,
    at,
    state,
    extras: withExtras(job.extras, { dataParts, buffers, trace, tags: tagsOf(input) }),
  };
  return tables.writeJob(execution.rules.prepaysJobs ? prepaid(merged) : merged).id;
}

/** For a job that is suspended or begins a backoff. Data that came during its attempt must not wait for a retry. */
export function cancelIfSuperseded(execution: Execution, job: Job): void {
  const { debounceId } = job.extras;
  if (!execution.rules.replacesInBackoff || debounceId === undefined || job.state !== "delayed") return;
  if (job.extras.suspension?.token !== undefined && !awaitsOnlyTries(execution.tables, job)) return;
  if (pendingJob(execution.tables, job.queue, debounceId) !== undefined) cancel(execution, job);
}

function pendingJob(tables: Tables, queue: string, debounceId: string): Job | undefined {
  return tables.queues.get(queue)?.debounced.get(debounceId);
}

function isLastOfKey(tables: Tables, job: Job): boolean {
  const key = keyOf(job)!;
  const next = tables.queueOf(job).keyed.firstJob({ key, order: job.order + 1 });
  return next === undefined || keyOf(next) !== key;
}

/** Whether a suspended job waits for nothing but the next tries of its steps. */
function awaitsOnlyTries(tables: Tables, job: Job): boolean {
  const open = job.extras.waits?.open ?? 0;
  return open > 0 && new Journal(tables, job).stepsInBackoff === open;
}

/** A job that has had an attempt is the first of its key. */
function jobInBackoff(tables: Tables, { queue, key, debounce }: AddInput): Job | undefined {
  if (!tables.rules.replacesInBackoff) return undefined;
  const job = tables.queues.get(queue)?.firstOfKey(keyOf({ key, extras: { debounceId: debounce!.id } }));
  if (job === undefined || job.extras.debounceId !== debounce!.id) return undefined;
  const isSuspended = (job.extras.suspension?.token ?? job.extras.awaits) !== undefined;
  if (job.holder !== undefined || isFinished(job.state) || isUndoing(job)) return undefined;
  return (isSuspended ? awaitsOnlyTries(tables, job) : job.attempt > 0) ? job : undefined;
}

/** The job with all its attempts. Other data is another request, so it also gets a new idempotency key. */
function unstarted({ tables, date }: Execution, stale: Job, debounce: Debounce): Job {
  const job = withoutDiagnostics(stale);
  const extras = withExtras(job.extras, { debounceUntil: debounceEnd(debounce, date), keyOrder: tables.nextOrder() });
  return { ...job, attempt: 0, extras };
}
