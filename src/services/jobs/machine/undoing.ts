/**
 * The row of a job that is being undone, or has been (docs/internals/jobs.md#undoing-a-job). The callers write these
 * rows.
 * @module
 */

import { utf8Length } from "../../../kernel/protocol/codec/bytes.ts";
import type { AttemptOutcome } from "./calls.ts";
import type { Execution, Reading } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { callOf, NOT_UNDONE } from "./journal/notes.ts";
import { hasStepsLeft, stepsLeft } from "./journal/steps-left.ts";
import { childOf } from "./journal/suspension.ts";
import { latestUndos, NO_UNDOS, nextUndo, noteUndo, remainsOf, reopenFailedUndos } from "./journal/undos.ts";
import {
  backoffOf,
  MAX_ERROR_LENGTH,
  postponementOf,
  SHORT_ERROR_LENGTH,
  SHOWN_ERROR_LENGTH,
  UNDO_ATTEMPTS_AT_QUOTA,
} from "./limits.ts";
import { cut } from "./state/encoded.ts";
import { defined, hasUndosLeft, isUndoing, type Job, type Undoing, type UndoTries, withExtras } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { FAULT_TEXTS, type JournalRecord } from "./workers/reports.ts";

/** The names of the calls that were not undone leave the rest of the job's error to its cause. */
const MAX_NAMES_LENGTH = 550;
const SHORT_NAMES_LENGTH = 56;

export function withUndoing(job: Job, changes: Partial<Undoing>): Job {
  return { ...job, extras: { ...job.extras, undoing: { ...job.extras.undoing!, ...changes } } };
}

/** For a job that a worker of this level takes. A worker below level 6 knows only the order of the notes. */
export function withUndoOrder({ rules }: Execution, job: Job, level: number = 0): Job {
  if (!rules.undoesByStep || !isUndoing(job)) return job;
  return withUndoing(job, { isByStep: level >= 6 || undefined });
}

/** Whether the row's tries are those of another undo, which a run in the other order has tried. */
function hasTriedOther(journal: Journal, { tries, isByStep }: Undoing, call: string): boolean {
  if (tries === undefined || tries.isByStep === isByStep) return false;
  const tried = nextUndo(journal, tries.isByStep);
  return tried !== undefined && callOf(tried) !== call;
}

/** Counts a failed try of the next undo. The row's `at` is when the job may go on. */
export function afterFailedTry(
  { tables, date, rules }: Execution,
  job: Job,
  outcome: Pick<AttemptOutcome, "error" | "next">,
): Job {
  const journal = new Journal(tables, job);
  const undoing = job.extras.undoing!;
  const { tries, isByStep } = undoing;
  const note = nextUndo(journal, isByStep);
  if (note === undefined) return job;
  const { next } = outcome;
  const [planned, backoffMs] = note.plan!;
  const attempts =
    next?.type === "crowded" && rules.endsSagasAtQuota ? Math.min(planned, UNDO_ATTEMPTS_AT_QUOTA) : planned;
  const own: Partial<UndoTries> | undefined = hasTriedOther(journal, undoing, callOf(note))
    ? { count: tries!.otherCount ?? 0, otherCount: tries!.count }
    : tries;
  const { count = 0, since = date, otherCount } = own ?? {};
  const error = fittedError(tables, cut(outcome.error ?? "it asked to be tried later", SHOWN_ERROR_LENGTH));
  if (count + 1 < attempts && next?.type !== "fail") {
    let ms = next?.type === "retry" ? Math.ceil(next.ms) : backoffOf({ backoffMs, attempt: count + 1 });
    if (next?.type === "retry" && rules.delaysRetries) ms = postponementOf(ms, backoffMs);
    const counted = { count: count + 1, since, error, ...defined({ isByStep, otherCount }) };
    return withUndoing({ ...job, at: date + ms }, { tries: counted });
  }
  const ended = endUndo(journal, job, callOf(note), { state: "failed", at: date, error });
  const unreported = NOT_UNDONE + describe(journal, { ...note, state: "failed", error });
  return journal.row({ ...ended, extras: withExtras(ended.extras, { unreported }) });
}

/** For the note of an undo, which has paid for a byte of each character. */
function fittedError({ rules, shortage }: Tables, error: string): string {
  const isTooLong = rules.prepaysJobs && shortage !== undefined && utf8Length(error) > SHOWN_ERROR_LENGTH;
  return isTooLong ? cut(error, Math.floor(SHOWN_ERROR_LENGTH / 3)) : error;
}

export function endUndo(
  journal: Journal,
  job: Job,
  call: string,
  end: Pick<JournalRecord, "state" | "at" | "ms" | "error">,
): Job {
  const { tries } = job.extras.undoing!;
  if (hasTriedOther(journal, job.extras.undoing!, call)) {
    const { otherCount, ...kept } = tries!;
    noteUndo(journal, call, { ...end, value: otherCount });
    return withUndoing(job, { tries: kept, hasUndone: true });
  }
  const earlier = tries && {
    ms: Math.max(0, end.at - tries.since),
    value: tries.count,
    error: end.error ?? tries.error,
  };
  noteUndo(journal, call, { ...end, ...earlier });
  return withUndoing(job, { tries: undefined, hasUndone: true });
}

/**
 * The error with which a job that has undos ends. Its failed undos were reported one by one, and need no other report.
 */
export function finalErrorOf(execution: Execution, job: Job): [error: string | undefined, needsReport: boolean] {
  const { failed, due } = job.extras.undos!;
  const [names, total] = notUndoneIn(execution, job);
  if (total === 0) return [job.extras.undoing?.error, false];
  return [cut(errorWith(names, total, job), MAX_ERROR_LENGTH), total > failed + due];
}

/** What `drop` leaves of an error. Names that would crowd out the cause are counted instead. */
export function shortErrorOf(execution: Reading, job: Job): string | undefined {
  const { error, extras } = job;
  const hasNames =
    execution.tables.rules.tracksStepsLeft && extras.undos !== undefined && error?.startsWith(NOT_UNDONE);
  const [names, total] = hasNames && error!.length > SHORT_ERROR_LENGTH ? notUndoneIn(execution, job) : [[], 0];
  while (names.join().length > SHORT_NAMES_LENGTH) names.pop();
  return error && cut(total === 0 ? error : errorWith(names, total, job), SHORT_ERROR_LENGTH);
}

function errorWith(names: readonly string[], total: number, { extras: { undoing } }: Job): string {
  const count = names.length === 0 ? `${total} of its steps` : `and ${total - names.length} more`;
  const list = names.concat(total > names.length ? count : []).join(", ");
  return `${NOT_UNDONE}${list}${undoing?.error === undefined ? "" : `; ${undoing.error}`}`;
}

function notUndoneIn(execution: Reading, job: Job): [names: string[], total: number] {
  const undos = job.extras.undos!;
  const journal = new Journal(execution.tables, job);
  const left = execution.tables.rules.tracksStepsLeft ? [...stepsLeft(execution, job, "firstUndo")].reverse() : [];
  const total = undos.started + undos.failed + undos.due + left.length;
  const names: string[] = [];
  for (const state of ["started", "failed", "due"] as const) {
    if (undos[state] === 0) continue;
    execution.budget -= journal.length;
    for (const note of latestUndos(journal, state)) {
      if (names.join().length > MAX_NAMES_LENGTH) break;
      names.push(describe(journal, note));
    }
  }
  for (const { name } of left) {
    if (names.join().length > MAX_NAMES_LENGTH) break;
    names.push(`${JSON.stringify(name)} (it has no undo)`);
  }
  return [names, total];
}

function describe(journal: Journal, note: JournalRecord): string {
  const name = callOf(note);
  if (note.fault !== undefined) return `${JSON.stringify(name)} (the child has undos left)`;
  const { fault } = journal.latest(name) ?? {};
  const doubt = fault === "unstorable" || fault === "full" ? FAULT_TEXTS.unstorable : "in doubt";
  const reasons: Partial<Record<JournalRecord["state"], string>> = {
    due: "its undo was skipped",
    failed: `its undo failed: ${note.error}`,
  };
  return `${JSON.stringify(name)} (${reasons[note.state] ?? doubt})`;
}

/** The caller passes the retry on to the children that have undos left. */
export function withUndosReopened(execution: Execution, job: Job): Job {
  const journal = new Journal(execution.tables, job);
  execution.budget -= journal.length;
  reopenFailedUndos(journal);
  const at = execution.date;
  for (const name of [...latestUndos(journal, "started")].filter(({ fault }) => fault).map(callOf)) {
    const { child } = journal.latest(name) ?? {};
    const row = childOf(execution.tables, job, { name, child });
    const isRetried = row !== undefined && row.holder === undefined && hasUndosLeft(row);
    if (isRetried)
      for (const state of ["forgotten", "open"] as const) journal.append({ name, kind: "child", state, at, child });
    noteUndo(journal, name, isRetried ? { state: "started", at, child } : { ...remainsOf(row), at });
  }
  return journal.row(withUndoing(job, { tries: undefined, hasUndone: true, wasReopened: true }));
}

export function wouldStartAfresh(job: Job): boolean {
  return job.extras.undoing?.hasUndone === true && !hasUndosLeft(job);
}

/**
 * False if a retry could repeat an effect, which an operator must decide for each job: a saga's retry replaces its
 * children, a call in doubt or without an undo would get a new key, and an earlier bulk retry may have meant only the
 * undos.
 */
export function isRetriedInBulk(execution: Execution, job: Job): boolean {
  const { parent, undoing, hasDoubtBelow } = job.extras;
  return (
    hasUndosLeft(job) || !(parent?.isSaga || hasDoubtBelow || undoing?.wasReopened || isPartlyUndone(execution, job))
  );
}

export function isPartlyUndone(execution: Execution, job: Job): boolean {
  const { undos, undoing } = job.extras;
  if (undoing?.hasUndone !== true) return false;
  return undos!.started > undos!.stuck || (undoing.hasStepsLeft ?? hasStepsLeft(execution, job));
}

/**
 * Call when a job has ended. Cancelled ancestors may have ended before it, so they cannot pass the mark on themselves.
 */
export function markAncestors(execution: Execution, ended: Job): void {
  const { tables } = execution;
  if (ended.state === "done" || ended.extras.parent === undefined) return;
  if (isPartlyUndone(execution, ended)) mark(tables, ended, "hasDoubtBelow");
  const namesSteps = tables.rules.tracksStepsLeft && ended.error?.startsWith(NOT_UNDONE);
  if (namesSteps || hasStepsLeft(execution, ended)) mark(tables, ended, "hasStepsBelow");
}

function mark(tables: Tables, ended: Job, flag: "hasDoubtBelow" | "hasStepsBelow"): void {
  for (let link = ended.extras.parent; link !== undefined;) {
    const parent = tables.job(link.queue, link.id);
    if (parent?.extras.journal === undefined || parent.state === "done" || parent.extras[flag]) return;
    tables.writeJob({ ...parent, extras: withExtras(parent.extras, { [flag]: true }) });
    // The parent may still end done, and be undone as a whole. Otherwise its own end passes this mark on.
    if (flag === "hasStepsBelow") return;
    link = parent.extras.parent;
  }
}

/** An undone job as it was added, with a new idempotency key. If no undo has run, its steps and its key still hold. */
export function restarted({ tables }: Execution, job: Job): Job {
  if (job.extras.undoing?.hasUndone !== true) return { ...job, extras: withExtras(job.extras, { undoing: undefined }) };
  const records = {
    journal: undefined,
    journalCharge: undefined,
    stream: undefined,
    waits: undefined,
    steps: undefined,
    messages: undefined,
    forgets: undefined,
    hasStepsBelow: undefined,
    unseenFrom: undefined,
  };
  const { count = 0, firstOrder = job.extras.keyOrder ?? job.order } = job.extras.freshStarts ?? {};
  const freshStarts = tables.rules.replacesDescendants ? { count: count + 1, firstOrder } : undefined;
  const changes = { undos: NO_UNDOS, undoing: undefined, progress: undefined, keyOrder: tables.nextOrder() };
  return { ...job, error: undefined, extras: withExtras(job.extras, { ...records, ...changes, freshStarts }) };
}
