/**
 * How a job finishes, is retried by hand, and is deleted.
 * @module
 */

import type { FinishedState, JobOutcome, JobRef, PruneInput } from "./calls.ts";
import type { BulkInput } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { forgiven, reportToParent } from "./journal/suspension.ts";
import { MAX_BATCH, MAX_NOTICE_RESULT_BYTES, RETAINED_BYTES, RETAINED_JOBS } from "./limits.ts";
import { refusal } from "./refusals.ts";
import { decode, lengthOf } from "./state/encoded.ts";
import { countFinish, RECENT_MS } from "./state/recent.ts";
import { isFinished, isRetained, type Job, keyOf, NO_FOLLOWERS, withExtras } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { wake, wakeForJobs } from "./workers/waking.ts";

export function cancel(execution: Execution, { queue, id }: JobRef): boolean {
  const job = execution.tables.job(queue, id);
  if (job === undefined || isFinished(job.state)) return false;
  const children = job.extras.waits === undefined ? [] : new Journal(execution.tables, job).openChildren();
  finish(execution, { ...job, state: "cancelled" });
  for (const child of children) cancel(execution, child);
  const worker = job.holder && execution.tables.workers.get(job.holder.worker);
  if (worker !== undefined) wake(execution, worker);
  wakeForJobs(execution, queue);
  return true;
}

/** Gives a failed or cancelled job a new set of attempts, after the other jobs of its key. Its steps stay. */
export function retry(execution: Execution, { queue, id }: JobRef): boolean {
  const { tables, date } = execution;
  const job = tables.job(queue, id);
  if ((job?.state !== "failed" && job?.state !== "cancelled") || job.holder !== undefined) return false;
  if (job.data === undefined) throw refusal({ code: "DataDropped", queue, id });
  const state = isKeyTaken(tables, queue, keyOf(job)) ? "blocked" : "waiting";
  const [row, children] = forgiven(execution, job);
  tables.writeJob({ ...row, state, at: date, order: tables.nextOrder(), attempt: 0 });
  for (const child of children) {
    // A child may have been retried by itself, and be done by now.
    const unretried = retry(execution, child) ? undefined : tables.job(child.queue, child.id);
    if (unretried !== undefined && isFinished(unretried.state)) reportToParent(execution, unretried);
  }
  wakeForJobs(execution, queue);
  return true;
}

/** Deletes a finished job, which frees its id. */
export function remove({ tables }: Execution, { queue, id }: JobRef): boolean {
  const job = tables.job(queue, id);
  if (job === undefined || !isFinished(job.state) || job.holder !== undefined) return false;
  tables.deleteJob(job);
  return true;
}

/** Deletes the oldest finished jobs of a state, up to one batch, and returns how many. */
export function prune({ tables }: Execution, { queue, state }: PruneInput): number {
  const jobs = tables.queues.get(queue)?.jobs[state].firstJobs(MAX_BATCH, isRetained) ?? [];
  for (const job of jobs) tables.deleteJob(job);
  return jobs.length;
}

/** Passes over the jobs whose data was dropped. */
export function retryAll(execution: Execution, { queue, state, limit = MAX_BATCH }: BulkInput): number {
  const canRun = (job: Job): boolean => isRetained(job) && job.data !== undefined;
  const jobs = execution.tables.queues.get(queue)?.jobs[state].firstJobs(limit, canRun) ?? [];
  return jobs.filter((job) => retry(execution, job)).length;
}

export function cancelAll(execution: Execution, { queue, state, limit = MAX_BATCH }: BulkInput): number {
  const jobs = execution.tables.queues.get(queue)?.jobs[state].firstJobs(limit, () => true) ?? [];
  return jobs.filter((job) => cancel(execution, job)).length;
}

export function outcomeOf({ state, attempt, data, result, error, extras }: Job): JobOutcome {
  const outcome = { state: state as FinishedState, attempt, result: decode(result), error };
  if (data === undefined) return { ...outcome, error: error ?? "it was dropped to make room", isDropped: true };
  return extras.resultBuffers === undefined ? outcome : { ...outcome, buffers: extras.resultBuffers };
}

export function finish(execution: Execution, ended: Job): void {
  const { tables, date } = execution;
  const order = ended.holder === undefined ? tables.nextOrder() : ended.order;
  const retainedMs = tables.settings.get(ended.queue)?.limits.retention?.[ended.state as FinishedState]?.ms;
  const extras = withExtras(ended.extras, {
    retainedMs,
    debounceUntil: undefined,
    awaits: undefined,
    suspension: undefined,
  });
  const job = tables.writeJob({ ...ended, at: date, order, followers: NO_FOLLOWERS, extras });
  const isSent = ended.followers.length > 0 && lengthOf(job.result) <= MAX_NOTICE_RESULT_BYTES;
  const outcome = isSent ? outcomeOf(job) : undefined;
  for (const session of ended.followers)
    execution.notify(session, { type: "finished", queue: job.queue, id: job.id, outcome });
  if (execution.rules.remembersLastMinute) countFinish(tables.finishCounts, date);
  // An earlier job may have had this id.
  tables.recentOutcomes.forget(job);
  reportToParent(execution, job);
  afterRelease(execution, job);
}

export function releaseCancelled(execution: Execution, job: Job): void {
  afterRelease(
    execution,
    execution.tables.writeJob({ ...job, order: execution.tables.nextOrder(), holder: undefined }),
  );
}

/** Unblocks the next job of a finished job's key, and deletes the finished jobs that exceed the queue's bounds. */
function afterRelease(execution: Execution, job: Job): void {
  const { tables, date, rules } = execution;
  const queue = tables.queueOf(job);
  const next = queue.firstOfKey(keyOf(job));
  // A job that was added without a delay is due, even if the date has stepped back since.
  if (next?.state === "blocked") tables.writeJob({ ...next, state: stateAt(next.at, Math.max(date, next.addedAt)) });
  const finished = queue.jobs[job.state];
  const count = queue.settings?.limits.retention?.[job.state as FinishedState]?.count;
  const isOver = (): boolean =>
    count === undefined
      ? finished.size > RETAINED_JOBS || queue.retainedBytes[job.state] > RETAINED_BYTES
      : finished.size > count;
  // A lowered count can leave any number of jobs to delete.
  for (let left = rules.deletesInBatches ? MAX_BATCH : Infinity; left > 0 && isOver(); left--) {
    const [oldest] = finished.firstJobs(1, isRetained);
    if (oldest === undefined) return;
    // The default bounds leave callers enough time, so a busy queue pays nothing for them.
    if (count !== undefined && count < RETAINED_JOBS) endRetention(execution, oldest);
    else tables.deleteJob(oldest);
  }
}

/** Deletes a finished job. If it has only just finished, its outcome stays for the caller that added it. */
export function endRetention({ tables, date, rules }: Execution, job: Job): void {
  if (rules.remembersLastMinute && date < job.at + RECENT_MS) tables.recentOutcomes.keep(job, outcomeOf(job), rules);
  tables.deleteJob(job);
}

export function isKeyTaken(tables: Tables, queue: string, key: string | undefined): boolean {
  return key !== undefined && tables.queues.get(queue)?.firstOfKey(key) !== undefined;
}

export function stateAt(dueAt: number, date: number): "waiting" | "delayed" {
  return dueAt <= date ? "waiting" : "delayed";
}
