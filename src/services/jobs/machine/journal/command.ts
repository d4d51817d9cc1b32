/**
 * The command with which a worker appends to the journal of a job that it runs, and reads it.
 * @module
 */

import type { SessionId } from "../../../../kernel/protocol/session.ts";
import { insert } from "../adding.ts";
import type { AddInput } from "../calls.ts";
import type { Execution } from "../execution.ts";
import { isIdTaken } from "../kept-ids.ts";
import { fail, inheritKey } from "../lifecycle.ts";
import {
  FAN_OUT,
  MAX_GENERATIONS,
  MAX_QUEUES,
  MAX_RECORDS,
  MAX_REPLY_BYTES,
  MAX_STEP_RESULT_BYTES,
  OUT_OF_QUOTA,
  RESERVED_RESULT_BYTES,
} from "../limits.ts";
import { withJournalPaid } from "../quota/prepaid.ts";
import { failIfOutOfQuota } from "../quota/shortage.ts";
import { hasQuotaForOther, hasQuotaForUndoable, isOutOfQuota } from "../quota/thresholds.ts";
import { checkData, checkDate, refusal } from "../refusals.ts";
import { checkParts } from "../staging.ts";
import { decode, encode } from "../state/encoded.ts";
import { isChild, isStopping, isUndoing, type Job, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { endUndo } from "../undoing.ts";
import { handBackIfTooOld, runningJob } from "../workers/attempts.ts";
import type { JournalPage, JournalRecord } from "../workers/reports.ts";
import { wakeForJobs } from "../workers/waking.ts";
import { type JournalInput, type RecordInput, recordOf } from "./calls.ts";
import { freeReplacedId, inheritedPlace, lineageOf, sagaRunsFor } from "./descendants.ts";
import { historyOf } from "./forgetting.ts";
import { Journal } from "./journal.ts";
import { IN_DOUBT } from "./notes.ts";
import { checkStreamed, withStreamEnded } from "./streamed.ts";
import { endCall, endTry, moveStart, noteUndo, startUndo, undoOf } from "./undos.ts";

/** Returns no page if that would only repeat the caller's own steps. */
export function writeJournal(execution: Execution, input: JournalInput, session: SessionId): JournalPage | undefined {
  const { tables, date } = execution;
  const { from, maxBytes = MAX_REPLY_BYTES } = input;
  let job = admitted(execution, runningJob(tables, session, input), input);
  const records = input.records.filter((record) => isExpected(job, record));
  const childQueue = records[0]?.job?.queue;
  const journal = new Journal(tables, job);
  const ownFrom = journal.length;
  if (!isUndoing(job) || isStopping(job)) journal.expire(date);
  if (childQueue !== undefined && (records.length >= FAN_OUT || journal.waits.children === 0)) journal.beginFanOut();
  let isEcho = records.length > 0 && from === journal.length;
  for (const record of records) {
    const { name, kind, waitMs, error } = record;
    if (kind === "step" ? error === undefined : record.state === "due") moveStart(journal, name, job.attempt, date);
    const fits = kind === "undo" || append(execution, journal, job, record);
    if (kind === "undo" && record.state !== "started") job = updateUndo(execution, journal, job, record);
    else if (record.undo !== undefined) startUndo(journal, record, job.attempt, date);
    else if (kind === "step" && fits && (waitMs ?? error) === undefined) job = renewed(journal, job, name);
    isEcho &&= fits && kind === "step" && (waitMs ?? record.parts ?? journal.undos) === undefined;
  }
  job = withStreamEnded(tables, journal, job, records);
  if (journal.length > ownFrom)
    tables.growJob(withJournalPaid(job, journal.row(withMessagesRead(execution, journal, job, records)), records));
  if (childQueue !== undefined) wakeForJobs(execution, childQueue);
  if (isEcho) return undefined;
  const [page] = journal.page(from, maxBytes, date, ownFrom);
  if (page.records.some(({ parts }) => parts !== undefined)) handBackIfTooOld(execution, input);
  return isStopping(job) ? { ...page, stop: { error: job.extras.undoing!.error } } : page;
}

/** A job with undos is not refused at a limit. It begins to be undone, and its running steps can still be recorded. */
export function admitted(execution: Execution, job: Job, { records, waitsForRoom }: JournalInput): Job {
  const { tables } = execution;
  const journal = new Journal(tables, job);
  const childQueue = records[0]?.job?.queue;
  check(execution, job.queue, journal, records);
  checkStreamed(tables, job, records);
  if (records.length === 0 || isUndoing(job)) return job;
  if (waitsForRoom && childQueue !== undefined && mustWaitForQuota(tables, job, childQueue))
    throw refusal({ code: "NoRoomForChild", queue: childQueue });
  const charged = tables.shortage === undefined ? [] : needingQuota(tables, job, journal, records);
  if (journal.undos === undefined) {
    if (charged.length > 0 && failIfOutOfQuota(execution, job, childQueue))
      throw refusal({ code: "JobOutOfRoom", queue: job.queue, id: job.id });
    return job;
  }
  const lacksQuota = charged.some(
    ({ name, value }) =>
      undoOf(journal, name)?.state !== "started" && isOutOfQuota(tables, childQueue ?? job.queue, encode(value).length),
  );
  if (!lacksQuota && journal.length + records.length <= MAX_RECORDS) return job;
  const guide = tables.rules.linksWorkflows ? "workflows" : "job-versions";
  const tooMany = `the job has reached ${MAX_RECORDS} records; continue in another job (docs/guides/${guide}.md#continue-in-a-new-job)`;
  fail(execution, { ...job, error: lacksQuota ? OUT_OF_QUOTA : tooMany });
  return tables.job(job.queue, job.id)!;
}

/**
 * A small result may be its job's last. Beyond the second reserve it must not follow another step, which bounds loops.
 */
function needingQuota(tables: Tables, job: Job, journal: Journal, records: readonly RecordInput[]): RecordInput[] {
  const followsStep = journal.length > 0 && journal.head(journal.length - 1).kind === "step";
  const free = hasQuotaForUndoable(tables, job.queue, Infinity) ? Infinity : Number(!followsStep);
  return records.filter((record, index) => !(tables.rules.endsSagasAtQuota && index < free && isSmallResult(record)));
}

function isSmallResult({ kind, value, error, waitMs }: RecordInput): boolean {
  return kind === "step" && (error ?? waitMs) === undefined && encode(value).length <= RESERVED_RESULT_BYTES;
}

/** Other records are ignored and not refused, because they may share a command with the result of a step. */
function isExpected(job: Job, { kind, state }: RecordInput): boolean {
  if (!isUndoing(job)) return state !== "done";
  return isStopping(job) ? kind === "step" || state === "void" || state === "due" : state === "done";
}

/** Returns whether the record's value has fitted. */
function append(execution: Execution, journal: Journal, job: Job, record: RecordInput): boolean {
  const { tables, date } = execution;
  const { name } = record;
  if (record.job !== undefined) return journal.append(addChild(execution, job, name, record.job));
  if (journal.undos === undefined) return journal.append(recordOf(record, date));
  const bytes = encode(record.value).length;
  // While a call with an undo runs, this step may be a part of it.
  const mayServeUndo = journal.undos.started > 0 || undoOf(journal, name) !== undefined;
  if (!(mayServeUndo ? hasQuotaForUndoable : hasQuotaForOther)(tables, job.queue, bytes)) {
    journal.append({ ...journal.lost(recordOf(record, date), "unstorable"), error: OUT_OF_QUOTA });
    return false;
  }
  const isReserved =
    bytes <= RESERVED_RESULT_BYTES &&
    (record.error ?? record.parts) === undefined &&
    undoOf(journal, name) !== undefined;
  const fits = journal.append(recordOf(record, date), isReserved);
  endCall(journal, name, date);
  return fits;
}

function updateUndo({ tables, date, rules }: Execution, journal: Journal, job: Job, record: RecordInput): Job {
  const { name, state, ms, value } = record;
  if (state === "done") {
    if (undoOf(journal, name)?.state !== "due") return job;
    const ended = endUndo(journal, job, name, { state, at: date, ms });
    if (value === IN_DOUBT && rules.doubtsPlaceholders) noteUndo(journal, name, { state: "started", at: date, value });
    return ended;
  }
  // The quota has admitted a large value when it was staged.
  const bytes = encode(value).length;
  const size = record.parts?.bytes ?? bytes;
  if (size <= RESERVED_RESULT_BYTES || (journal.hasRoomFor(size) && hasQuotaForUndoable(tables, job.queue, bytes)))
    endTry(journal, record, date);
  return job;
}

/**
 * After the success of a step. If its error, a lost worker or a time limit has ended an attempt, the running attempt
 * now counts as the first.
 */
export function renewed(journal: Journal, job: Job, step: string): Job {
  const { wasCutOff, comebacks = 0 } = job.extras;
  if (job.attempt === 1 || !(wasCutOff || historyOf(journal, step).renews)) return job;
  const comeback = wasCutOff && { wasCutOff: undefined, comebacks: comebacks + 1 };
  return { ...job, extras: withExtras(job.extras, { renewed: job.attempt - 1, ...comeback }) };
}

/**
 * When the reserve is used up, a parent waits for its own children to free some, or for those of its queue. A job that
 * is itself a child cannot count on the latter, because they may all be waiting too.
 */
function mustWaitForQuota(tables: Tables, parent: Job, queue: string): boolean {
  if (!isOutOfQuota(tables, queue)) return false;
  return (parent.extras.waits?.children ?? 0) > 0 || (!isChild(parent) && tables.ledger.childBytes.has(parent.queue));
}

function check({ tables, date }: Execution, queue: string, journal: Journal, records: readonly RecordInput[]): void {
  const max = journal.undos === undefined ? MAX_RECORDS : 2 * MAX_RECORDS;
  if (journal.length + records.length > max && records.some(({ state }) => state !== "done"))
    throw refusal({ code: "TooManyRecords", max: MAX_RECORDS });
  const names = records.length > 1 ? new Set<string>() : undefined;
  let used: Set<number> | undefined;
  for (const { name, kind, value, parts, error, waitMs, job } of records) {
    // The record of a failed try may be removed, so it must not have parts.
    if (parts !== undefined) checkParts(tables, queue, parts, value ?? error ?? waitMs, (used ??= new Set()));
    if (job?.parts !== undefined) checkParts(tables, job.queue, job.parts, job.data, (used ??= new Set()));
    if (kind !== "undo") {
      if (!journal.isFree(name) || names?.has(name)) throw refusal({ code: "StepRecorded", name });
      names?.add(name);
    }
    checkData(value, MAX_STEP_RESULT_BYTES);
    if (job === undefined) continue;
    checkData(job.data);
    checkDate(tables, job.at, date);
  }
}

/**
 * A child is part of work that was accepted, so `maxWaiting` does not apply: waiting parents could fill that for good.
 */
function addChild(execution: Execution, parent: Job, name: string, input: AddInput): JournalRecord {
  const { tables, date, seqno } = execution;
  const { queue, id = `@${seqno}.${tables.lastOrder + 1}`, delayMs = 0 } = input;
  const generation = (parent.extras.parent?.generation ?? 0) + 1;
  const place = inheritedPlace(tables, parent, input);
  freeReplacedId(execution, parent, name, { queue, id });
  const fault = generation > MAX_GENERATIONS ? "tooDeep" : obstacleTo(execution, parent, { ...input, id });
  if (fault !== undefined) return { name, kind: "child", state: "failed", at: date, fault };
  const at = Math.max(date, Math.ceil(input.at ?? date + delayMs));
  const link = { queue: parent.queue, id: parent.id, name, generation };
  // The schema of version 6 has no `null`, so an explicit `undefined` means no group, before and after the switch.
  const group = "group" in input || !execution.rules.groupsChildren ? input.group : parent.extras.group;
  insert(
    execution,
    { ...input, group, parent: link, sagaRuns: sagaRunsFor(tables, parent, input) },
    { id, data: encode(input.data), at, slot: undefined },
  );
  if (place !== undefined) inheritKey(execution, tables.job(queue, id)!, place);
  return { name, kind: "child", state: "open", at: date, child: { queue, id } };
}

function obstacleTo(
  execution: Execution,
  parent: Job,
  child: AddInput & { readonly id: string },
): JournalRecord["fault"] {
  const { tables } = execution;
  if (isIdTaken(execution, child)) return "idTaken";
  if (tables.queues.size >= MAX_QUEUES && !tables.queues.has(child.queue)) return "noQueue";
  if (child.key === undefined) return undefined;
  const holdsKey = ({ queue, key, state }: Job): boolean =>
    queue === child.queue && key === child.key && state !== "done";
  return lineageOf(tables, parent).some(holdsKey) ? "keyHeld" : undefined;
}

/** Ends the new waits whose messages came early, in the order in which those came. */
function withMessagesRead(
  { rules, date: at }: Execution,
  journal: Journal,
  job: Job,
  records: readonly RecordInput[],
): Job {
  const { messages } = job.extras;
  if (messages === undefined) return job;
  const awaited = new Set(records.filter(({ kind }) => kind === "wait").map(({ name }) => name));
  for (const { name, value, parts, buffers } of messages) {
    if (!awaited.has(name)) continue;
    // An unread message counts towards the job's size already.
    const ending = { state: "done", at, value: decode(value), parts, buffers } as const;
    journal.end(journal.latest(name)!, ending, rules.holdsLargeValues);
  }
  return { ...job, extras: withExtras(job.extras, { messages: messages.filter(({ name }) => !awaited.has(name)) }) };
}
