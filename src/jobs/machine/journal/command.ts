/**
 * The command with which a worker appends to the journal of a job that it runs, and reads it.
 * @module
 */

import type { SessionId } from "../../../protocol/session.ts";
import { insert } from "../adding.ts";
import type { AddInput } from "../calls.ts";
import type { Execution } from "../execution.ts";
import {
  FAN_OUT,
  MAX_GENERATIONS,
  MAX_QUEUES,
  MAX_RECORDS,
  MAX_REPLY_BYTES,
  MAX_STEP_RESULT_BYTES,
} from "../limits.ts";
import { failIfOutOfRoom } from "../quota/shortage.ts";
import { isOutOfRoom } from "../quota/thresholds.ts";
import { checkData, refusal } from "../refusals.ts";
import { decode, encode } from "../state/encoded.ts";
import { isChild, type Job, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { heldJob } from "../workers/attempts.ts";
import type { JournalPage, JournalRecord } from "../workers/reports.ts";
import { wakeForJobs } from "../workers/waking.ts";
import { type JournalInput, type RecordInput, recordOf } from "./calls.ts";
import { Journal } from "./journal.ts";

/** Returns no page if that would only repeat the caller's own steps. */
export function writeJournal(execution: Execution, input: JournalInput, session: SessionId): JournalPage | undefined {
  const { tables, date } = execution;
  const { from, records, maxBytes = MAX_REPLY_BYTES } = input;
  const job = heldJob(tables, session, input);
  const journal = new Journal(tables, job);
  check(journal, records);
  const childQueue = records[0]?.job?.queue;
  if (input.waitsForRoom && childQueue !== undefined && mustWaitForRoom(tables, job, childQueue))
    throw refusal({ code: "NoRoomForChild", queue: childQueue });
  if (records.length > 0 && failIfOutOfRoom(execution, job, childQueue))
    throw refusal({ code: "JobOutOfRoom", queue: job.queue, id: job.id });
  const ownFrom = journal.length;
  journal.expire(date);
  if (childQueue !== undefined && (records.length >= FAN_OUT || journal.waits.children === 0)) journal.beginFanOut();
  let isEcho = records.length > 0 && from === journal.length;
  for (const record of records) {
    const fits = journal.append(
      record.job ? addChild(execution, job, record.name, record.job) : recordOf(record, date),
    );
    isEcho &&= fits && record.kind === "step" && record.waitMs === undefined;
  }
  if (journal.length > ownFrom) tables.writeJob(journal.row(withMessagesRead(journal, job, records, date)));
  if (childQueue !== undefined) wakeForJobs(execution, childQueue);
  return isEcho ? undefined : journal.page(from, maxBytes, date, ownFrom)[0];
}

/**
 * When the reserve is used up, a parent waits for its own children to free some, or for those of its queue. A job that is
 * itself a child cannot count on the latter, because they may all be waiting too.
 */
function mustWaitForRoom(tables: Tables, parent: Job, queue: string): boolean {
  if (!isOutOfRoom(tables, queue)) return false;
  return (parent.extras.waits?.children ?? 0) > 0 || (!isChild(parent) && tables.ledger.childBytes.has(parent.queue));
}

function check(journal: Journal, records: readonly RecordInput[]): void {
  if (records.length > 0 && journal.length + records.length > MAX_RECORDS)
    throw refusal({ code: "TooManyRecords", max: MAX_RECORDS });
  const names = new Set<string>();
  for (const { name, value, job } of records) {
    const { state = "due" } = journal.latest(name) ?? {};
    if (state !== "due" || names.has(name)) throw refusal({ code: "StepRecorded", name });
    names.add(name);
    checkData(value, MAX_STEP_RESULT_BYTES);
    if (job !== undefined) checkData(job.data);
  }
}

/** A child is part of work that was accepted, so `maxWaiting` does not apply: waiting parents could fill that for good. */
function addChild(execution: Execution, parent: Job, name: string, input: AddInput): JournalRecord {
  const { tables, date, seqno } = execution;
  const { queue, id = `@${seqno}.${tables.lastOrder + 1}`, delayMs = 0 } = input;
  const generation = (parent.extras.parent?.generation ?? 0) + 1;
  const fault = generation > MAX_GENERATIONS ? "tooDeep" : obstacleTo(tables, parent, { ...input, id });
  if (fault !== undefined) return { name, kind: "child", state: "failed", at: date, fault };
  const at = Math.max(date, Math.ceil(input.at ?? date + delayMs));
  const link = { queue: parent.queue, id: parent.id, name, generation };
  insert(execution, { ...input, parent: link }, { id, data: encode(input.data), at, slot: undefined });
  return { name, kind: "child", state: "open", at: date, child: { queue, id } };
}

function obstacleTo(tables: Tables, parent: Job, child: AddInput & { readonly id: string }): JournalRecord["fault"] {
  if (tables.job(child.queue, child.id) !== undefined) return "idTaken";
  if (tables.queues.size >= MAX_QUEUES && !tables.queues.has(child.queue)) return "noQueue";
  let ancestor = child.key === undefined ? undefined : parent;
  // Ids can be reused, so the links may form a cycle.
  for (let count = 0; count < MAX_GENERATIONS && ancestor !== undefined; count++) {
    if (ancestor.queue === child.queue && ancestor.key === child.key && ancestor.state !== "done") return "keyHeld";
    const link = ancestor.extras.parent;
    ancestor = link && tables.job(link.queue, link.id);
  }
  return undefined;
}

/** Ends the new waits whose messages came early, in the order in which those came. */
function withMessagesRead(journal: Journal, job: Job, records: readonly RecordInput[], at: number): Job {
  const { messages } = job.extras;
  if (messages === undefined) return job;
  const awaited = new Set(records.filter(({ kind }) => kind === "wait").map(({ name }) => name));
  for (const { name, value, buffers } of messages)
    if (awaited.has(name)) journal.end(journal.latest(name)!, { state: "done", at, value: decode(value), buffers });
  return { ...job, extras: withExtras(job.extras, { messages: messages.filter(({ name }) => !awaited.has(name)) }) };
}
