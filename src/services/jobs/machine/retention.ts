/**
 * How long finished jobs stay, and what is known of them meanwhile.
 * @module
 */

import type { FinishedState, JobOutcome, JobRef } from "./calls.ts";
import type { Execution } from "./execution.ts";
import { keeperOf, keepOnlyId } from "./kept-ids.ts";
import { JOB_WRITE_COST, MAX_BATCH, RETAINED_BYTES, RETAINED_JOBS, RETAINED_MS } from "./limits.ts";
import { dropPayload } from "./quota/dropping.ts";
import { attemptsOf } from "./retry-policy.ts";
import { decode } from "./state/encoded.ts";
import { isDroppable, type JobQueue } from "./state/queue.ts";
import { type FoundOutcome, RECENT_MS } from "./state/recent.ts";
import { defined, type Extras, hasUndosLeft, isRetained, type Job, retainedSizeOf } from "./state/rows.ts";

/** Even without a budget, this many jobs give way to each that finishes, so an excess always shrinks. */
const MIN_TRIMMED = 2;
/** A cancelled job with undos left gets the longer of these two retentions, and is counted apart from both. */
const KEPT_STATES = ["failed", "cancelled"] as const;

const DROPPED = "it was dropped to make room";
const IS_LARGE = "it is too large for this client; upgrade the client";
const KEPT_OUTCOME_BYTES = 100;

/** Brings the finished jobs of a queue and state back within their bounds, after `newest` has joined them. */
export function trimFinished(execution: Execution, newest: Job): void {
  // A lowered count can leave any number of jobs to delete.
  const limit = execution.rules.deletesInBatches ? MAX_BATCH : Infinity;
  const queue = execution.tables.queueOf(newest);
  for (let count = 0; count < limit && (count < MIN_TRIMMED || execution.budget > 0); count++) {
    if (!deleteExcess(execution, queue, newest) && !dropExcess(execution, queue, newest)) return;
    execution.budget -= JOB_WRITE_COST;
  }
}

function deleteExcess(execution: Execution, queue: JobQueue, { state, extras }: Job): boolean {
  const isKept = state === "cancelled" && extras.isKept === true;
  const count = isKept ? keptCountOf(execution, queue) : queue.retainedCountOf(state as FinishedState);
  const keepsUntilExpiry = execution.rules.keepsUntilExpiry && count === undefined;
  if (keepsUntilExpiry && (state === "failed" || isKept)) return false;
  const kept = state === "cancelled" ? queue.keptCancelled : 0;
  const spared = state === "failed" ? queue.failedHolders.size : 0;
  const isOverBytes =
    !execution.rules.keepsFailedJobs && count === undefined && queue.retainedBytes[state] > RETAINED_BYTES;
  if ((isKept ? kept : queue.jobs[state].size - kept - spared) <= (count ?? RETAINED_JOBS) && !isOverBytes)
    return false;
  const oldest =
    kept > 0
      ? queue.oldestCancelled(isKept)
      : spared > 0
        ? queue.oldestFailed()
        : queue.jobs[state].firstJobs(1, isRetained)[0];
  if (oldest === undefined) return false;
  // The default bounds leave callers enough time, so a busy queue pays nothing for them.
  if (count !== undefined && count < RETAINED_JOBS) endRetention(execution, oldest);
  else if (keepsUntilExpiry) keepOnlyId(execution, oldest);
  else execution.tables.deleteJob(oldest);
  return true;
}

function dropExcess(execution: Execution, queue: JobQueue, { id, state }: Job): boolean {
  if (queue.payloadBytes[state] <= RETAINED_BYTES || queue.retainedCountOf(state as FinishedState) !== undefined)
    return false;
  if (state === "failed" && execution.rules.keepsUntilExpiry) return false;
  if (execution.rules.countsEveryDrop) execution.tables.dropped++;
  const newest = execution.tables.job(queue.name, id);
  // One huge job must not cost most of the others their data. But a caller may be about to fetch a result.
  const isHuge =
    state !== "done" && newest !== undefined && isDroppable(newest) && retainedSizeOf(newest) > RETAINED_BYTES / 2;
  dropPayload(execution, isHuge ? newest : queue.oldestDroppable(state));
  return true;
}

function keptCountOf({ rules }: Execution, queue: JobQueue): number | undefined {
  if (rules.keepsUntilExpiry && queue.retainedCountOf("failed") === undefined) return undefined;
  return Math.max(...KEPT_STATES.map((state) => queue.retainedCountOf(state) ?? RETAINED_JOBS));
}

/** How a job that ends now is retained. */
export function retentionOf({ tables, rules }: Execution, job: Job): Pick<Extras, "retainedMs" | "isKept"> {
  const msOf = (state: FinishedState): number | undefined =>
    tables.settings.get(job.queue)?.limits.retention?.[state]?.ms;
  if (job.state === "cancelled" && rules.keepsUndosLeft && hasUndosLeft(job))
    return { retainedMs: Math.max(...KEPT_STATES.map((state) => msOf(state) ?? RETAINED_MS[state])), isKept: true };
  return {
    retainedMs: msOf(job.state as FinishedState),
    isKept: (job.state === "failed" && rules.keepsFailedJobs) || undefined,
  };
}

/** Deletes a finished job. If it has only just finished, its outcome stays for the caller that added it. */
export function endRetention({ tables, date, rules }: Execution, job: Job): void {
  if (rules.remembersLastMinute && date < job.at + RECENT_MS)
    tables.recentOutcomes.keep(job, outcomeOf(job), attemptsOf(tables, job), rules);
  tables.deleteJob(job);
}

export function outcomeOf({ state, attempt, data, result, error, extras }: Job): JobOutcome {
  const outcome = { state: state as FinishedState, attempt, result: decode(result), error };
  if (data === undefined) return { ...outcome, error: error ?? DROPPED, isDropped: true };
  const { resultBuffers: buffers, resultParts: parts } = extras;
  if (parts !== undefined) return { ...outcome, error: IS_LARGE, parts, ...defined({ buffers }) };
  return buffers === undefined ? outcome : { ...outcome, buffers };
}

/** The outcome of a job whose row is gone. Only the state is known of one of which only the id is kept. */
export function outcomeOfDeleted(moment: Pick<Execution, "tables" | "date">, ref: JobRef): FoundOutcome | undefined {
  const recent = moment.tables.recentOutcomes.find(ref.queue, ref.id);
  const keeper = recent === undefined ? keeperOf(moment, ref) : undefined;
  if (keeper === undefined) return recent;
  const outcome = { state: keeper.state, attempt: 0, result: undefined, error: DROPPED, isDropped: true } as const;
  return { outcome, bytes: KEPT_OUTCOME_BYTES, at: keeper.ids.dateOf(ref.id)! };
}
