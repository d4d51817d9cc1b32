/**
 * How a job finishes, is undone, is retried or moved by hand, and is deleted.
 * @module
 */

import type { FinishedState, JobRef, PruneInput } from "./calls.ts";
import type { BulkInput, CancelInput, RescheduleInput, RetryInput } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { hasStepsLeft } from "./journal/steps-left.ts";
import { finalLinkOf, forgiven, isAwaited, moveStepTries, reportToParent } from "./journal/suspension.ts";
import { freeId, freeKeptIds } from "./kept-ids.ts";
import {
  END_RETRIES_PER_ENTRY,
  ENTRY_BUDGET,
  MAX_BATCH,
  MAX_DATE,
  MAX_NOTICE_RESULT_BYTES,
  SETTLED_PER_ENTRY,
} from "./limits.ts";
import { withFailurePaid } from "./quota/prepaid.ts";
import { checkDate, refusal } from "./refusals.ts";
import { outcomeOf, retentionOf, trimFinished } from "./retention.ts";
import { lengthOf } from "./state/encoded.ts";
import { countFinish } from "./state/recent.ts";
import {
  type Cascade,
  hasUndosLeft,
  holdsKeyAfterFailure,
  isDropped,
  isFinished,
  isRetained,
  isUndoing,
  type Job,
  keyOf,
  NO_FOLLOWERS,
  type Undoing,
  withExtras,
} from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import {
  finalErrorOf,
  isPartlyUndone,
  isRetriedInBulk,
  markAncestors,
  restarted,
  withUndoing,
  withUndosReopened,
  wouldStartAfresh,
} from "./undoing.ts";
import { wake, wakeAll, wakeForJobs } from "./workers/waking.ts";

export const NONE_FINISHED: Readonly<Record<FinishedState, number>> = { done: 0, failed: 0, cancelled: 0 };

export function cancel(execution: Execution, { queue, id, undo = true }: CancelInput): boolean {
  const job = execution.tables.job(queue, id);
  if (job === undefined || isFinished(job.state) || (undo && isUndoing(job))) return false;
  const children = execution.rules.boundsEntries ? [] : new Journal(execution.tables, job).openChildren();
  beginCascade(execution, job, "cancel");
  if (job.extras.undos === undefined) finish(execution, { ...job, state: "cancelled" });
  else if (undo) beginUndoing(execution, { ...job, error: undefined }, "cancelled");
  else finish(execution, { ...job, state: "cancelled", error: finalErrorOf(execution, job)[0] });
  for (const child of children) cancel(execution, child);
  const worker = job.holder && execution.tables.workers.get(job.holder.worker);
  if (worker !== undefined) wake(execution, worker);
  wakeForJobs(execution, queue);
  return true;
}

/** Fails a job for good, with its `error`. Only a job with undos may still have its holder. */
export function fail(execution: Execution, job: Job): void {
  if (job.extras.undos === undefined) return finish(execution, { ...job, state: "failed" });
  if (job.extras.undos.children > 0) beginCascade(execution, job, "undo");
  beginUndoing(execution, job, "failed");
}

function beginUndoing(execution: Execution, job: Job, outcome: Undoing["outcome"]): void {
  const { token, seen } = job.extras.suspension ?? {};
  const suspended = execution.rules.doubtsPlaceholders && token !== undefined && { suspendedAt: seen! };
  const undoing = { outcome, error: job.error, stopping: job.holder?.token, ...suspended };
  const extras = withExtras(job.extras, {
    undoing,
    suspension: undefined,
    awaits: undefined,
    patienceMs: undefined,
  });
  if (job.holder === undefined) continueUndoing(execution, { ...job, at: execution.date, extras });
  else execution.tables.writeJob({ ...job, extras });
}

/** For a job without a holder. It waits for its children, runs its next undo at its `at`, or ends. */
export function continueUndoing(execution: Execution, job: Job): void {
  const { tables, date } = execution;
  const { children, due, started, failed } = job.extras.undos!;
  const { outcome, isRetried } = job.extras.undoing!;
  const at = children > 0 ? MAX_DATE : job.at;
  const isBlocked = job.state === "blocked";
  if (children + due > 0) tables.writeJob({ ...job, at, state: isBlocked ? "blocked" : stateAt(at, date) });
  else if (isRetried && started + failed === 0 && isAwaited(tables, job) && !isPartlyUndone(execution, job))
    restart(execution, { ...job, state: isBlocked ? "blocked" : "waiting" });
  else {
    const [error, needsReport] = finalErrorOf(execution, job);
    // A cancelled job raises no alert, so a call in doubt would go unnoticed.
    const mayReplace = job.extras.unreported === undefined || execution.rules.tracksStepsLeft;
    const unreported = needsReport && mayReplace ? error : job.extras.unreported;
    if (needsReport) wakeAll(execution, tables.queueOf(job));
    finish(execution, { ...job, state: outcome, error, extras: withExtras(job.extras, { unreported }) });
  }
  wakeForJobs(execution, job.queue);
}

/** The time of a suspended job belongs to its waits, of which only the backoffs of steps can be moved. */
export function reschedule(execution: Execution, { queue, id, at: wanted, delayMs }: RescheduleInput): boolean {
  const { tables, date } = execution;
  checkDate(tables, wanted, date);
  const found = tables.job(queue, id);
  if (found === undefined || isFinished(found.state)) return false;
  const at = Math.max(date, Math.ceil(wanted ?? date + delayMs!));
  const moved = execution.rules.reschedulesSteps ? moveStepTries(execution, found, at) : undefined;
  const job = moved ?? found;
  const { suspension, awaits, undos } = job.extras;
  if ((job.holder ?? suspension?.token ?? awaits) !== undefined) return moved !== undefined;
  if (isUndoing(job) && undos!.children > 0) return false;
  tables.writeJob({ ...job, at, state: job.state === "blocked" ? "blocked" : stateAt(at, date) });
  wakeForJobs(execution, queue);
  return true;
}

/**
 * Gives a failed or cancelled job a new set of attempts. It follows the other jobs of its key, unless it has held that.
 * Its steps stay, unless they are undone.
 */
export function retry(execution: Execution, { queue, id, failedSteps }: RetryInput): boolean {
  const { tables } = execution;
  const job = tables.job(queue, id);
  if ((job?.state !== "failed" && job?.state !== "cancelled") || job.holder !== undefined) return false;
  if (isDropped(job)) throw refusal({ code: "DataDropped", queue, id });
  // A parent that has passed on its retry would wait for ever.
  if (wouldOrphanChildren(job) && !isAwaited(tables, job)) return false;
  if (tables.ledger.endQueueOf(queue) !== undefined) execution.budget -= ENTRY_BUDGET / END_RETRIES_PER_ENTRY;
  const { placeInKey } = job.extras;
  const state = placeInKey === undefined && isKeyTaken(tables, queue, keyOf(job)) ? "blocked" : "waiting";
  restart(execution, { ...job, state, order: placeInKey ?? tables.nextOrder() }, failedSteps);
  return true;
}

/** A fresh start would add each unfinished child a second time. */
function wouldOrphanChildren(job: Job): boolean {
  return wouldStartAfresh(job) && (job.extras.waits?.children ?? 0) > 0;
}

function restart(execution: Execution, ended: Job, failedSteps: boolean = false): void {
  const { tables, date, rules } = execution;
  const extras = withExtras(ended.extras, {
    isKept: undefined,
    mayGiveWay: undefined,
    placeInKey: undefined,
    renewed: undefined,
    wasCutOff: undefined,
    comebacks: undefined,
    hasFailed: undefined,
    unreported: undefined,
  });
  const job = { ...ended, at: date, extras };
  if (hasUndosLeft(job)) {
    const reopened = withUndosReopened(execution, job);
    if (extras.undos!.stuck > 0) beginCascade(execution, reopened, "retry");
    return continueUndoing(execution, reopened);
  }
  if (rules.keepsUntilExpiry && wouldStartAfresh(job)) freeIdsOfChildren(execution, job);
  const [row, children] = forgiven(execution, restarted(execution, job), failedSteps);
  tables.writeJob({ ...row, attempt: 0, extras: withExtras(row.extras, { hasDoubtBelow: undefined }) });
  beginCascade(execution, row, "retry");
  for (const child of rules.boundsEntries ? [] : children) {
    // A child may have been retried by itself, and be done by now.
    const unretried = retry(execution, child) ? undefined : tables.job(child.queue, child.id);
    if (unretried !== undefined && isFinished(unretried.state)) reportToParent(execution, unretried);
  }
  wakeForJobs(execution, job.queue);
}

/**
 * Frees the ids of a job's earlier children, so that its fresh start can add them again. The ids come from the job's
 * journal, because neither the hash of a kept id nor a dropped row records its parent.
 */
function freeIdsOfChildren(execution: Execution, job: Job): void {
  const { tables, rules } = execution;
  const journal = new Journal(tables, job);
  execution.budget -= journal.length;
  for (const { child, at } of journal.heads()) {
    if (child === undefined || freeId(execution, child) || !rules.replacesDescendants || child.id[0] === "@") continue;
    const row = tables.job(child.queue, child.id);
    // A failed job may hold its key, which its successor inherits.
    if (row?.addedAt === at && isDropped(row) && !row.extras.isKept) tables.deleteJob(row);
  }
}

/**
 * Replaces the job's earlier cascade, if that is still under way. Older versions reach all children at once instead.
 */
function beginCascade({ tables, rules }: Execution, { queue, id, extras }: Job, action: Cascade["action"]): void {
  if (rules.boundsEntries && extras.waits !== undefined && extras.waits.children > 0)
    tables.cascades.set(extras.journal!.id, { queue, id, action, next: 0 });
}

/** Deletes a finished job, which frees its id. */
export function remove(execution: Execution, { queue, id }: JobRef): boolean {
  const job = execution.tables.job(queue, id);
  if (job === undefined) return freeId(execution, { queue, id });
  if (!isFinished(job.state) || job.holder !== undefined) return false;
  deleteFinished(execution, queue, [job]);
  return true;
}

/** Deletes the oldest finished jobs of a state, up to one batch, and returns how many. It frees all kept ids too. */
export function prune(execution: Execution, { queue, state }: PruneInput): number {
  const { tables } = execution;
  freeKeptIds(tables, queue, state);
  const jobs = tables.queues.get(queue)?.jobs[state].firstJobs(MAX_BATCH, isRetained) ?? [];
  deleteFinished(execution, queue, jobs);
  return jobs.length;
}

/** Deletes a retained job, which may hold its key. */
export function deleteRetained(execution: Execution, job: Job): void {
  execution.tables.deleteJob(job);
  if (holdsKeyAfterFailure(job)) unblockNext(execution, job.queue, job.key);
}

/** Frees one batch of the keys that failed jobs hold, unless the queue wants that. Returns whether more remain. */
export function releaseHeldKeys(execution: Execution, name: string): boolean {
  const queue = execution.tables.queueOf({ queue: name });
  if (queue.settings?.limits.failedHoldsKey) return false;
  for (const job of queue.failedHolders.firstJobs(SETTLED_PER_ENTRY, () => true))
    unblockNext(execution, name, releaseKey(execution, job).key);
  return queue.failedHolders.size > 0;
}

/** The failed job's retention begins only now, or an old one would vanish at once. */
function releaseKey({ tables, date }: Execution, job: Job): Job {
  const retainedMs = Math.max(0, date - job.at) + tables.queueOf(job).retainedMsOf("failed");
  const extras = withExtras(job.extras, { placeInKey: undefined, retainedMs });
  return tables.writeJob({ ...job, order: tables.nextOrder(), extras });
}

/** Gives a new job the place of the failed one that held its key when this entry began. */
export function inheritKey(execution: Execution, heir: Job, place: number): void {
  const { tables, date } = execution;
  const first = tables.queueOf(heir).firstOfKey(heir.key)!;
  if (holdsKeyAfterFailure(first)) releaseKey(execution, first);
  // The failed job has just been deleted, which has unblocked this one.
  else tables.writeJob({ ...first, state: "blocked" });
  // The idempotency key must differ from the failed job's.
  const extras = withExtras(heir.extras, { keyOrder: heir.order });
  const state = tables.queueOf(heir).keeperOf(heir.key) === undefined ? stateAt(heir.at, date) : "blocked";
  tables.writeJob({ ...heir, state, order: place, extras });
}

export function deleteFinished(execution: Execution, queue: string, jobs: readonly Job[]): void {
  for (const job of jobs) deleteRetained(execution, job);
  // The steps of failed jobs may have held the queue back.
  if (execution.rules.keepsUntilExpiry) wakeForJobs(execution, queue);
}

/** Passes over the jobs whose data was dropped. After jobs with long journals it stops before `limit`. */
export function retryAll(execution: Execution, { queue, state, limit = MAX_BATCH }: BulkInput): number {
  const jobs = execution.tables.queues.get(queue)?.withPayloads(state, limit, bulkRetryTest(execution)) ?? [];
  return jobs.filter((job) => execution.budget > 0 && retry(execution, job)).length;
}

/** Whether a job that has its data may be retried along with others. */
export function bulkRetryTest(execution: Execution): (job: Job) => boolean {
  // Only the journals of jobs that ended in version 4 are read. That must not keep the jobs behind them from their
  // retry.
  const reading = { ...execution };
  return (job) => isRetriedInBulk(reading, job) && !wouldOrphanChildren(job);
}

export function cancelAll(execution: Execution, { queue, state, limit = MAX_BATCH }: BulkInput): number {
  const jobs = execution.tables.queues.get(queue)?.jobs[state].firstJobs(limit, (job) => !isUndoing(job)) ?? [];
  return jobs.filter((job) => cancel(execution, job)).length;
}

export function finish(execution: Execution, ended: Job): void {
  const { tables, date } = execution;
  const order = ended.holder === undefined ? tables.nextOrder() : ended.order;
  const { retainedMs, isKept } = retentionOf(execution, ended);
  if (execution.rules.tracksStepsLeft && ended.extras.undoing !== undefined)
    ended = withUndoing(ended, { hasStepsLeft: hasStepsLeft(execution, ended) });
  const extras = withExtras(ended.extras, {
    retainedMs,
    parent: finalLinkOf(tables, ended),
    isKept,
    placeInKey: keepsKey(tables, ended) ? ended.order : undefined,
    keyOrder:
      execution.rules.hasIdempotencyKeys && ended.state !== "done" ? (ended.extras.keyOrder ?? ended.order) : undefined,
    debounceUntil: undefined,
    awaits: undefined,
    suspension: undefined,
    wasCutOff: undefined,
    comebacks: undefined,
  });
  const job = tables.writeJob(
    withFailurePaid(execution.rules, { ...ended, at: date, order, followers: NO_FOLLOWERS, extras }),
  );
  const isSent = ended.followers.length > 0 && lengthOf(job.result) <= MAX_NOTICE_RESULT_BYTES;
  const outcome = isSent ? outcomeOf(job) : undefined;
  for (const session of ended.followers)
    execution.notify(session, { type: "finished", queue: job.queue, id: job.id, outcome });
  if (execution.rules.remembersLastMinute) countFinish(tables.finishCounts, date);
  if (execution.rules.countsFinished) {
    const counts = tables.finished.get(job.queue) ?? NONE_FINISHED;
    tables.finished.set(job.queue, { ...counts, [job.state]: counts[job.state as FinishedState] + 1 });
  }
  // An earlier job may have had this id.
  tables.recentOutcomes.forget(job);
  tables.heldResults.forget(job);
  if (outcome?.parts !== undefined) tables.heldResults.hold(job, outcome, ended.followers, tables.nextOrder(), date);
  if (tables.ledger.hasEndQueues) execution.ended.push(job);
  reportToParent(execution, job);
  markAncestors(execution, job);
  afterRelease(execution, job);
}

/** A saga that was retried for its undos can end while it is blocked, and then has no key to keep. */
function keepsKey(tables: Tables, job: Job): boolean {
  const queue = tables.queueOf(job);
  const mayHold = job.state === "failed" && queue.settings?.limits.failedHoldsKey === true;
  return mayHold && queue.firstOfKey(job.key)?.id === job.id;
}

export function releaseCancelled(execution: Execution, job: Job): void {
  const { tables, rules } = execution;
  const released = { ...job, holder: undefined };
  // Its parent was retried meanwhile. The job has held its key all along, so it keeps its order.
  if (rules.boundsEntries && isAwaited(tables, job)) return restart(execution, { ...released, state: "waiting" });
  const row = tables.writeJob({ ...released, order: tables.nextOrder() });
  // A parent that was retried and has failed again still has an open record.
  if (rules.boundsEntries) reportToParent(execution, job);
  afterRelease(execution, row);
}

/** Unblocks the next job of a finished job's key, and applies the queue's retention. */
function afterRelease(execution: Execution, job: Job): void {
  unblockNext(execution, job.queue, keyOf(job));
  trimFinished(execution, job);
}

export function unblockNext({ tables, date }: Execution, name: string, key: string | undefined): void {
  const queue = tables.queues.get(name);
  const next = queue?.keeperOf(key) === undefined ? queue?.firstOfKey(key) : undefined;
  // A job that was added without a delay is due, even if the date has stepped back since.
  if (next?.state === "blocked") tables.writeJob({ ...next, state: stateAt(next.at, Math.max(date, next.addedAt)) });
}

export function isKeyTaken(tables: Tables, name: string, key: string | undefined): boolean {
  const queue = key === undefined ? undefined : tables.queues.get(name);
  return (queue?.keeperOf(key) ?? queue?.firstOfKey(key)) !== undefined;
}

export function stateAt(dueAt: number, date: number): "waiting" | "delayed" {
  return dueAt <= date ? "waiting" : "delayed";
}
