/**
 * How a job with a journal is suspended on its open waits, and what wakes it.
 * @module
 */

import { utf8Length } from "../../../../kernel/protocol/codec/bytes.ts";
import type { JobRef } from "../calls.ts";
import type { Execution } from "../execution.ts";
import {
  FAN_OUT,
  MAX_FAN_OUT_DELAY_MS,
  MAX_GENERATIONS,
  MAX_QUOTA_RETRY_MS,
  MIN_FAN_OUT_DELAY_MS,
  MIN_QUOTA_RETRY_MS,
  OUT_OF_QUOTA,
  PROMPT_CHILDREN,
  RECHECK_MS,
  RESERVED_RESULT_BYTES,
} from "../limits.ts";
import { withValuePaid } from "../quota/prepaid.ts";
import { stockErrorFor } from "../quota/texts.ts";
import { hasQuotaForUndoable, isOutOfQuota, resumeAt } from "../quota/thresholds.ts";
import { decode, lengthOf } from "../state/encoded.ts";
import { defined, holderOf, isDropped, isFinished, isUndoing, type Job, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import type { JournalRecord, Suspend } from "../workers/reports.ts";
import { wake, wakeForJobs } from "../workers/waking.ts";
import { forget } from "./forgetting.ts";
import { Journal } from "./journal.ts";
import { endCall, noteUndo, undoOf } from "./undos.ts";

/** The parent, and the child's name in its journal. */
type ParentLink = JobRef & { readonly name: string };

/** `released` is the job without its attempt. */
export function suspend(
  execution: Execution,
  job: Job,
  released: Job,
  { seen, awaits, alsoAwaits: names, isUnsure, lacksRoom }: Suspend,
): Job {
  const { tables, date } = execution;
  const { journal, waits, suspension: previous } = job.extras;
  // A wait has ended while the report was on its way.
  const isBehind = (waits === undefined && lacksRoom !== true) || (journal?.length ?? 0) !== seen;
  // If the handler was in fact busy, and its process dies before it can say so, nothing else might wake the job.
  const recheckAt = isUnsure && previous?.seen !== seen ? date + RECHECK_MS : Infinity;
  const retryAt = lacksRoom === true ? date + quotaRetryMs(execution, job) : Infinity;
  const at = isBehind ? date : Math.min(waits?.dueAt ?? Infinity, recheckAt, retryAt);
  // Only a record pays for a suspension. A parent whose first child lacks quota has no wait that could wake it.
  if (journal === undefined && job.prepaid !== undefined) return tables.writeJob(dueAt(execution, released, at));
  const wasClosed = previous?.seen === seen ? previous.wasClosed : undefined;
  const alsoAwaits = names === "all" ? names : names?.flatMap((name) => tables.journals.find(journal, name) ?? []);
  const suspension = {
    seen,
    token: holderOf(job).token,
    ...defined({ awaits, wasClosed, alsoAwaits: awaits ? alsoAwaits : undefined }),
  };
  return tables.writeJob(dueAt(execution, { ...released, extras: withExtras(released.extras, { suspension }) }, at));
}

/** A job that is due again still awaits its messages, until its next run begins. */
export function awaitsMessage(tables: Tables, job: Job, prefix: string): boolean {
  const { awaits, alsoAwaits = [] } = job.extras.suspension ?? {};
  if (awaits === undefined) return job.extras.awaits?.startsWith(prefix) === true;
  const journal = new Journal(tables, job);
  const others = alsoAwaits === "all" ? [...journal.heads()] : alsoAwaits.map((index) => journal.head(index));
  return [awaits, ...others.map(({ name }) => name)].some((name) => {
    const record = name.startsWith(prefix) ? journal.latest(name) : undefined;
    return record?.kind === "wait" && record.state === "open";
  });
}

/** Only the primary knows whether there is free quota for a child, so the parent must run to ask. */
function quotaRetryMs({ tables, date }: Execution, job: Job): number {
  const journal = new Journal(tables, job);
  const since = journal.length === 0 ? job.addedAt : journal.head(journal.length - 1).at;
  return Math.min(MAX_QUOTA_RETRY_MS, Math.max(MIN_QUOTA_RETRY_MS, Math.ceil((date - since) / 4)));
}

/** The handler of a suspended run has moved on, so it was waiting for something other than its open waits. */
export function resume(execution: Execution, job: Job | undefined, token: bigint, patienceMs: number): void {
  if (job?.extras.suspension?.token !== token || isFinished(job.state)) return;
  const { suspension } = job.extras;
  const isClose = patienceMs === 0 && execution.rules.wakesAtClose;
  if (isClose && suspension.wasClosed) return;
  const extras = withExtras(job.extras, isClose ? { suspension: { ...suspension, wasClosed: true } } : { patienceMs });
  writeAndWake(execution, { ...job, extras });
}

/** Writes a job one of whose waits has ended. A job in the backoff of a failed attempt stays there. */
export function writeAndWake(execution: Execution, job: Job, delayMs: number = 0): void {
  const { tables, date } = execution;
  const isSuspended = job.state === "delayed" && job.extras.suspension?.token !== undefined;
  tables.writeJob(isSuspended ? dueAt(execution, job, Math.min(job.at, date + delayMs)) : job);
  const worker = job.holder && tables.workers.get(job.holder.worker);
  if (worker !== undefined) wake(execution, worker);
  else if (isSuspended) wakeForJobs(execution, job.queue);
}

/** Moves the next try of each step that is in its backoff, and returns the new row. Sleeps and waits stay. */
export function moveStepTries(execution: Execution, job: Job, at: number): Job | undefined {
  const { tables, date } = execution;
  // A run keeps its own timer, so it would miss any date but the present.
  if (isUndoing(job) || (job.holder !== undefined && at > date)) return undefined;
  const journal = new Journal(tables, job);
  if (!journal.moveTries(at)) return undefined;
  journal.expire(date);
  writeAndWake(execution, journal.row(job), at - date);
  return tables.job(job.queue, job.id);
}

/** The row with which a run begins: without the failures that ended the last attempt, and with its due waits ended. */
export function prepared(execution: Execution, job: Job): Job {
  const { tables, date } = execution;
  const { journal: ref, forgets = [], suspension } = job.extras;
  if (ref === undefined || isUndoing(job)) return job;
  const journal = new Journal(tables, job);
  // Repeating a child, or a step whose result could not be stored, is the operator's decision.
  const failures = forgets.map((index) => journal.head(index)).filter(({ fault }) => fault === undefined);
  forget(execution, journal, failures, job.extras.hasFailed === true);
  journal.expire(date);
  const changes = {
    forgets: undefined,
    hasFailed: undefined,
    patienceMs: undefined,
    suspension: suspension && { seen: suspension.seen, ...defined({ wasClosed: suspension.wasClosed }) },
  };
  return journal.row({ ...job, extras: withExtras(job.extras, changes) });
}

/**
 * For an operator's retry: forgets the failures that ended the job. A child that still exists keeps its own steps, so
 * the job waits for it again. The caller writes the row, and retries these children.
 */
export function forgiven(execution: Execution, job: Job, failedSteps: boolean): [row: Job, children: JobRef[]] {
  const { tables, date } = execution;
  const { forgets, unseenFrom } = job.extras;
  if ((forgets ?? unseenFrom) === undefined && !failedSteps) return [job, []];
  const journal = new Journal(tables, job);
  const failures = forgets?.map((index) => journal.head(index)) ?? [];
  for (const record of journal.heads(unseenFrom ?? journal.length))
    if (record.fault === "failed" || record.fault === "cancelled") failures.push(record);
  execution.budget -= journal.length;
  forget(execution, journal, failures.concat(failedSteps ? failedStepsOf(journal) : []), false);
  const children = failures.flatMap((failure) => {
    const { name, fault, child } = failure;
    if (childOf(tables, job, failure) === undefined || fault === "unstorable") return [];
    journal.append({ name, kind: "child", state: "open", at: date, child });
    if (undoOf(journal, name) !== undefined) noteUndo(journal, name, { state: "started", at: date, child });
    return [child!];
  });
  return [
    journal.row({ ...job, extras: withExtras(job.extras, { forgets: undefined, unseenFrom: undefined }) }),
    children,
  ];
}

function failedStepsOf(journal: Journal): JournalRecord[] {
  return [...journal.heads()].filter(
    ({ name, kind, state, fault }, index) =>
      kind === "step" && state === "failed" && fault === undefined && journal.indexOf(name) === index,
  );
}

/** The job that a record of the parent has added, unless it was deleted or dropped. Its id may have been reused. */
export function childOf(
  tables: Tables,
  parent: JobRef,
  { name, child }: Pick<JournalRecord, "name" | "child">,
): Job | undefined {
  const row = child && tables.job(child.queue, child.id);
  const link = row === undefined || isDropped(row) ? undefined : row.extras.parent;
  return link?.queue === parent.queue && link.id === parent.id && link.name === name ? row : undefined;
}

/** Whether an unfinished parent has an open record for the job. */
export function isAwaited(tables: Tables, child: Job): boolean {
  return awaitingParentOf(tables, child) !== undefined;
}

/** The job, and the ancestors that await it through open records, nearest first. */
export function awaitingLineOf(tables: Tables, job: Job): Job[] {
  const line: Job[] = [];
  for (let next: Job | undefined = job; next && line.length <= MAX_GENERATIONS; next = awaitingParentOf(tables, next))
    line.push(next);
  return line;
}

/** The parent, if it has an open record for the job, and is neither finished nor being undone. */
function awaitingParentOf(tables: Tables, child: Job): Job | undefined {
  const parent = child.extras.parent && openCallOf(tables, child.extras.parent, child)?.parent;
  return parent === undefined || isFinished(parent.state) || isUndoing(parent) ? undefined : parent;
}

/** The link of a job that ends. It notes a saga, because the parent's row may be gone before the child is retried. */
export function finalLinkOf(tables: Tables, child: Job): Job["extras"]["parent"] {
  const link = child.extras.parent;
  if (link === undefined || child.state === "done") return link;
  return openCallOf(tables, link, child)?.parent.extras.undos === undefined ? link : { ...link, isSaga: true };
}

function openCallOf(tables: Tables, link: ParentLink, child: JobRef): { parent: Job; open: JournalRecord } | undefined {
  const parent = tables.job(link.queue, link.id);
  if (parent === undefined || parent.state === "done") return undefined;
  const open = new Journal(tables, parent).latest(link.name);
  return open?.state === "open" && open.child?.id === child.id && open.child.queue === child.queue
    ? { parent, open }
    : undefined;
}

/** Copies the outcome of a finished job into its parent's journal, where the child's retention cannot reach it. */
export function reportToParent(execution: Execution, child: Job): void {
  if (child.extras.parent !== undefined) endChild(execution, child.extras.parent, child, child);
}

/** A child without a row counts as cancelled. */
export function endChild(execution: Execution, link: ParentLink, ref: JobRef, child: Job | undefined): void {
  const { tables, date, rules } = execution;
  const call = openCallOf(tables, link, ref);
  if (call === undefined) return;
  const { parent, open } = call;
  const journal = new Journal(tables, parent);
  journal.expire(date);
  // Reports of workers are never refused, so this is the only bound on the results that parents collect. The quota
  // has admitted a large one when it was staged.
  const bytes = lengthOf(child?.result);
  const hasUndo = undoOf(journal, link.name)?.child !== undefined;
  const smallBytes = rules.endsSagasAtQuota ? RESERVED_RESULT_BYTES : OUT_OF_QUOTA.length;
  const isTooLarge =
    child !== undefined &&
    (hasUndo
      ? !hasQuotaForUndoable(tables, parent.queue, bytes)
      : bytes > smallBytes && isOutOfQuota(tables, parent.queue));
  const ending = endingOf(
    child && { ...child, error: isTooLarge ? OUT_OF_QUOTA : errorForParent(tables, parent, child) },
    date,
  );
  if (ending.parts !== undefined) tables.largeValues.shareWith(ending.parts, parent.queue);
  journal.end(open, ending.fault === undefined ? ending : { ...ending, child: open.child });
  if (hasUndo) endCall(journal, link.name, date, child);
  let { extras } = withValuePaid(parent, (isTooLarge ? 0 : bytes) + utf8Length(ending.error ?? ""));
  // The handler has never seen this failure, so retrying the parent retries the child.
  if ((isFinished(parent.state) || isUndoing(parent)) && child?.state !== "done") {
    const index = journal.indexOf(link.name)!;
    const { forgets = [], unseenFrom = index } = extras;
    extras = withExtras(extras, rules.boundsEntries ? { unseenFrom } : { forgets: forgets.concat(index) });
  }
  // The next tick goes on with the undoing, so that the end of a child does not reach up through all its ancestors.
  if (hasUndo && isUndoing(parent) && parent.holder === undefined && journal.undos!.children === 0)
    return void tables.writeJob(journal.row({ ...parent, at: date, extras }));
  writeAndWake(execution, journal.row({ ...parent, extras }), wakeDelayOf(journal, date - open.at));
}

/**
 * The delay grows with the age of a fan-out, so the number of its replays grows only with the logarithm of its
 * duration.
 */
function wakeDelayOf({ waits }: Journal, ageMs: number): number {
  if (waits.children < FAN_OUT || waits.endedChildren <= PROMPT_CHILDREN) return 0;
  return Math.min(MAX_FAN_OUT_DELAY_MS, Math.max(MIN_FAN_OUT_DELAY_MS, Math.ceil(ageMs / 4)));
}

function errorForParent(tables: Tables, parent: Job, { error }: Job): string | undefined {
  return tables.rules.prepaysJobs && isOutOfQuota(tables, parent.queue) ? stockErrorFor(error) : error;
}

function endingOf(child: Job | undefined, at: number): Omit<JournalRecord, "name" | "kind"> {
  if (child === undefined || child.state === "cancelled") return { state: "failed", at, fault: "cancelled" };
  const { state, result, error, attempt, extras } = child;
  if (state === "failed") return { state, at, fault: "failed", error, value: attempt };
  if (error !== undefined) return { state: "failed", at, fault: "unstorable", error };
  return { state: "done", at, value: decode(result), parts: extras.resultParts, buffers: extras.resultBuffers };
}

function dueAt({ tables, date }: Execution, job: Job, at: number): Job {
  return at > date ? { ...job, state: "delayed", at } : { ...job, state: "waiting", at: resumeAt(tables, job, at) };
}
