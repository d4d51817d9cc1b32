/**
 * How an attempt begins and ends.
 * @module
 */

import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { AttemptOutcome, FailedAttempt } from "../calls.ts";
import type { AttemptRef } from "../control-calls.ts";
import { cancelIfSuperseded } from "../debouncing.ts";
import type { Execution } from "../execution.ts";
import { countGroupStart } from "../groups.ts";
import { noteCleanup } from "../journal/forgetting.ts";
import { Journal } from "../journal/journal.ts";
import { prepared, suspend } from "../journal/suspension.ts";
import { continueUndoing, fail, finish, releaseCancelled, stateAt } from "../lifecycle.ts";
import {
  APART_MS,
  KEPT_FAILURES,
  MAX_COMEBACKS,
  MAX_CROWDED_RUNS,
  MAX_ERROR_LENGTH,
  MAX_RESULT_BYTES,
  postponementOf,
  RECORD_COPY_COST,
  RESULT_NOT_STORED,
  RETRY_PARTS,
  TIME_LIMIT_EXCEEDED,
} from "../limits.ts";
import { failIfOutOfQuota } from "../quota/shortage.ts";
import { refusal } from "../refusals.ts";
import { attemptsOf, isLastAttempt, nextLimitOf, retryDelayOf } from "../retry-policy.ts";
import { isStaged } from "../staging.ts";
import { cut, encode, tryEncode } from "../state/encoded.ts";
import {
  defined,
  type Holder,
  holderOf,
  isStopping,
  isUndoing,
  type Job,
  jobKey,
  sessionOfWorker,
  usedAttempts,
  withExtras,
} from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { afterFailedTry, finalErrorOf } from "../undoing.ts";
import { suspended } from "../waits.ts";
import { wakeAll, wakeForJobs, wakeForLostAttempts } from "./waking.ts";

/** Why an attempt has ended without an outcome. */
export interface Loss extends Pick<FailedAttempt, "error" | "host"> {
  /** If the worker may have crashed: the number of attempts that its session held. */
  readonly suspects?: number | undefined;
}

export function beginAttempt(execution: Execution, job: Job, worker: string, token: bigint): Job {
  const { tables, date, rules } = execution;
  // The limit may have been lowered below this attempt. A step that renews the attempts must still give another one.
  const holder: Holder = rules.fixesAttempts
    ? {
        worker,
        token,
        dueAt: job.at,
        attempts: Math.max(nextLimitOf(tables, job), usedAttempts(job) + Number(!isUndoing(job))),
      }
    : { worker, token, dueAt: job.at };
  if (rules.rotatesGroups) tables.turns.set(jobKey(job.queue, job.extras.group ?? ""), tables.nextOrder());
  countGroupStart(execution, job);
  const extras = withExtras(prepared(execution, job).extras, { debounceUntil: undefined });
  const attempt = isUndoing(job) ? job.attempt : job.attempt + 1;
  return tables.writeJob({ ...job, state: "running", at: date, attempt, holder, extras });
}

/** The job of an attempt that the session runs. @throws {MachineError} `Fenced` if it has ended or was cancelled */
export function heldJob(tables: Tables, session: SessionId, attempt: AttemptRef): Job {
  const job = runningJob(tables, session, attempt);
  if (isUndoing(job)) throw refusal({ code: "Fenced", queue: job.queue, id: job.id });
  return job;
}

/** Like `heldJob`, but also for a job that is being undone. */
export function runningJob(tables: Tables, session: SessionId, { queue, id, token }: AttemptRef): Job {
  const job = tables.job(queue, id);
  const holder = job?.state === "running" ? job.holder : undefined;
  if (holder?.token === token && sessionOfWorker(holder.worker) === session) return job as Job;
  throw refusal({ code: "Fenced", queue, id });
}

/** Ends a `heldJob` as done, outside its worker's `work` call. Cannot fail. */
export function completeAttempt(
  execution: Execution,
  job: Job,
  outcome: Pick<AttemptOutcome, "result" | "parts" | "buffers">,
): void {
  succeed(execution, job, outcome);
  wakeForJobs(execution, job.queue);
  if (job.extras.maxLostTogether !== undefined) wakeForLostAttempts(execution, sessionOfWorker(holderOf(job).worker));
}

/** The worker has reported how the job's current attempt ended. Returns whether the job is done. */
export function endAttempt(execution: Execution, job: Job, outcome: AttemptOutcome, host: string | undefined): boolean {
  if (outcome.ok && job.state !== "cancelled" && !isUndoing(job)) return succeed(execution, job, outcome);
  endWithoutResult(execution, job, outcome, host);
  return false;
}

function endWithoutResult(execution: Execution, job: Job, outcome: AttemptOutcome, host: string | undefined): void {
  const { error = "", detail } = outcome;
  const { ledger } = execution.tables;
  const { maxWaiting, groupMaxWaiting } = execution.tables.queueOf(job).settings?.limits ?? {};
  // Failing a job cannot free the quota that the ids of finished jobs take.
  const waitsForIds =
    execution.rules.admitsChildren &&
    (maxWaiting ?? groupMaxWaiting) === undefined &&
    ledger.idBytes > ledger.backlogBytes;
  const runs = outcome.next?.type === "crowded" && !waitsForIds ? (job.extras.crowdedRuns ?? 0) + 1 : undefined;
  const [next, crowdedRuns] = runs === MAX_CROWDED_RUNS ? [] : [outcome.next, runs];
  if (job.state === "cancelled") return releaseCancelled(execution, job);
  if (isUndoing(job)) {
    const extras = withExtras(job.extras, { maxLostTogether: undefined, apartMs: undefined });
    return endUndoRun(execution, { ...job, extras }, next?.type === "handBack" ? undefined : outcome);
  }
  if (next?.type === "handBack") return handBack(execution, job);
  const journal = new Journal(execution.tables, job);
  const forgets = outcome.forgets && failuresAmong(journal, outcome.forgets);
  if (outcome.cleanup !== undefined && forgets?.length) {
    noteCleanup(journal, forgets[0]!, outcome, execution.date);
    job = execution.tables.writeJob(journal.row(job));
  }
  // The handler has ended without taking its process down, so the job need not be isolated any longer.
  const extras = withExtras(job.extras, { maxLostTogether: undefined, apartMs: undefined, crowdedRuns, forgets });
  const ended = { ...job, holder: undefined, extras };
  if (next === undefined || next.type === "fail") {
    const at = execution.date + retryDelayOf(execution.tables, job);
    const state = next === undefined ? stateAt(at, execution.date) : "failed";
    const failed = error.startsWith(TIME_LIMIT_EXCEEDED) ? cutOff(execution, ended) : ended;
    return failAttempt(execution, job, { ...failed, state, at }, { error, detail, host });
  }
  if (next.type === "suspend")
    return cancelIfSuperseded(execution, suspend(execution, job, { ...ended, attempt: job.attempt - 1 }, next));
  if ("name" in next && failIfOutOfQuota(execution, job)) return;
  const wait =
    next.type === "retry" && execution.rules.delaysRetries
      ? { ...next, ms: postponementOf(next.ms, retryDelayOf(execution.tables, job, 1)) }
      : next;
  const later = suspended({ ...ended, attempt: job.attempt - 1 }, wait, execution.date);
  if (typeof later === "string") failAttempt(execution, job, { ...ended, state: "failed" }, { error: later, host });
  else execution.tables.writeJob(later);
}

/** The job returns to its position, as if the attempt had not begun. */
export function handBack(execution: Execution, job: Job): void {
  if (job.state === "cancelled") releaseCancelled(execution, job);
  else if (isUndoing(job)) endUndoRun(execution, job, undefined);
  else execution.tables.writeJob({ ...requeued(job), attempt: job.attempt - 1 });
}

/**
 * A large value has reached a running job. A worker below level 5 would take it for `undefined`.
 * @throws {MachineError} `Fenced` if the job is handed back
 */
export function handBackIfTooOld(execution: Execution, { queue, id }: AttemptRef): void {
  const job = execution.tables.job(queue, id)!;
  if ((execution.tables.workers.get(holderOf(job).worker)!.level ?? 0) >= 5) return;
  handBack(execution, job);
  wakeForJobs(execution, queue);
  if (job.extras.maxLostTogether !== undefined) wakeForLostAttempts(execution, sessionOfWorker(holderOf(job).worker));
  throw refusal({ code: "Fenced", queue, id });
}

/** The worker is gone. The job gets no backoff, because it has already waited for the worker's session to end. */
export function loseAttempt(execution: Execution, job: Job, { suspects, ...failure }: Loss): void {
  if (job.state === "cancelled") return releaseCancelled(execution, job);
  const lost = isolated(execution, job, suspects);
  if (isUndoing(job)) return endUndoRun(execution, lost, failure);
  const unreported =
    execution.rules.reportsLostAttempts && isLastAttempt(execution.tables, job) ? failure.error : undefined;
  if (unreported !== undefined) wakeAll(execution, execution.tables.queueOf(job));
  const extras = withExtras(cutOff(execution, lost).extras, { unreported });
  failAttempt(execution, job, { ...requeued(lost), extras }, failure);
}

/** A job that advances is probably healthy. The bound is for one that takes a step and then kills each worker. */
function cutOff({ rules }: Execution, job: Job): Job {
  if (!rules.renewsAfterCutOff || job.extras.comebacks === MAX_COMEBACKS) return job;
  return { ...job, extras: withExtras(job.extras, { wasCutOff: true }) };
}

function endUndoRun(execution: Execution, job: Job, failure: Pick<AttemptOutcome, "error" | "next"> | undefined): void {
  const next =
    failure === undefined || isStopping(job) ? requeued(job) : afterFailedTry(execution, requeued(job), failure);
  if (next.extras.unreported !== undefined) wakeAll(execution, execution.tables.queueOf(job));
  continueUndoing(execution, next);
}

/**
 * Any of the suspects may have crashed the process. Retrying a thousand of them one by one would stall their queue
 * after each kill, so they are split into parts at first. After a second loss, or before its last attempt, a job runs
 * alone, until it is well past the point at which it was lost.
 */
function isolated({ tables, date }: Execution, job: Job, suspects: number | undefined): Job {
  if (suspects === undefined) return job;
  const wasCutOffBefore = (job.extras.apartMs ?? job.extras.comebacks) !== undefined;
  const runsAlone = wasCutOffBefore || usedAttempts(job) + 1 >= nextLimitOf(tables, job);
  const maxLostTogether = runsAlone ? 1 : Math.ceil(suspects / RETRY_PARTS);
  const apartMs = Math.max(APART_MS, runsAlone ? 2 * (date - job.at) : 0);
  return { ...job, extras: withExtras(job.extras, { maxLostTogether, apartMs }) };
}

/** A retry must not hold up the others for good: it may run for days, or wait for the result of one of them. */
export function stopKeepingApart(execution: Execution, job: Job): void {
  execution.tables.writeJob({ ...job, extras: withExtras(job.extras, { maxLostTogether: undefined }) });
  wakeForLostAttempts(execution, sessionOfWorker(holderOf(job).worker));
}

function failuresAmong(journal: Journal, indexes: readonly number[]): number[] {
  return [...new Set(indexes)].filter((index) => {
    const record = index < journal.length ? journal.head(index) : undefined;
    return record?.state === "failed" && journal.indexOf(record.name) === index;
  });
}

function withClosedJournal(execution: Execution, job: Job): Job {
  if (job.extras.journal === undefined) return job;
  const journal = new Journal(execution.tables, job);
  journal.close();
  // Without a budget the values stay, until retention drops them.
  if (execution.budget > 0) execution.budget -= RECORD_COPY_COST * journal.dropLargeValues();
  return journal.row(job);
}

function requeued(job: Job): Job {
  return { ...job, state: "waiting", at: holderOf(job).dueAt, holder: undefined };
}

/** Returns whether the job is done. */
function succeed(
  execution: Execution,
  job: Job,
  outcome: Pick<AttemptOutcome, "result" | "parts" | "buffers" | "error">,
): boolean {
  const { parts } = outcome;
  const isMissing =
    parts !== undefined && (outcome.result !== undefined || !isStaged(execution.tables, job.queue, parts));
  const encoded = isMissing ? undefined : tryEncode(outcome.result);
  const result = encoded !== undefined && encoded.length <= MAX_RESULT_BYTES ? encoded : undefined;
  const problem = isMissing ? "its parts are missing" : "the result is too large or nested too deeply";
  const error = result === undefined ? problem : outcome.error;
  if (error !== undefined && execution.rules.failsWithoutResult && (job.extras.journal ?? job.extras.steps)) {
    failWithSteps(execution, job, error);
    return false;
  }
  // A done job never runs again, so it needs only the names of its steps.
  const steps = job.extras.steps?.map(({ name, at }) => ({ name, at }));
  const extras = withExtras(withClosedJournal(execution, job).extras, {
    resultBuffers: outcome.buffers,
    resultParts: error === undefined ? parts : undefined,
    steps,
    messages: undefined,
  });
  finish(execution, { ...job, state: "done", holder: undefined, result, error, extras });
  return true;
}

/** The handler's work has succeeded, so none of it is undone, and a retry replays it. */
function failWithSteps(execution: Execution, job: Job, reason: string): void {
  const [notUndone] = job.extras.undos === undefined ? [] : finalErrorOf(execution, job);
  const error = cut(`${notUndone ? `${notUndone}; ` : ""}${RESULT_NOT_STORED}${reason}`, MAX_ERROR_LENGTH);
  const extras = withExtras(job.extras, { maxLostTogether: undefined, apartMs: undefined });
  finish(execution, { ...job, state: "failed", holder: undefined, error, extras });
}

/**
 * `held` is the row during the attempt, and `job` the one after it. A job that will be retried keeps its `order`, so
 * the later jobs of its key stay blocked.
 */
function failAttempt(execution: Execution, held: Job, job: Job, failure: Omit<FailedAttempt, "attempt" | "at">): void {
  const { tables, date, rules } = execution;
  const failed = { ...job, error: failure.error };
  if (rules.keepsFailedAttempts) {
    const record = encode(defined({ attempt: job.attempt, at: date, ...failure }));
    const failures = [...(job.extras.failures ?? []), record].slice(-KEPT_FAILURES);
    const hasFailed = rules.renewsAttempts && job.extras.forgets !== undefined ? true : undefined;
    failed.extras = withExtras(job.extras, { failures, hasFailed });
    tables.failedAttempts.set(job.queue, (tables.failedAttempts.get(job.queue) ?? 0) + 1);
  }
  if (job.state === "failed" || usedAttempts(job) >= attemptsOf(tables, held)) fail(execution, failed);
  else cancelIfSuperseded(execution, tables.writeJob(failed));
}
