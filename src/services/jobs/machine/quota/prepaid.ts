/**
 * What a job that version 7 has accepted counts towards the quota (docs/internals/jobs.md#prepaid-jobs). The primary
 * checks only the commands that store something, so each of those also pays for what may follow unchecked. To let a job
 * keep more, add a budget to `prepaid` or `withJournalPaid`, or let `withoutTexts` drop it.
 * @module
 */

import type { RecordInput } from "../journal/calls.ts";
import { MAX_STEP_NAME_LENGTH, OUT_OF_QUOTA, SHORT_ERROR_LENGTH } from "../limits.ts";
import type { JobsRules } from "../rules.ts";
import { lengthOf } from "../state/encoded.ts";
import { hasBegun, isChild, isDropped, isRetained, type Job, keepsPayload, NO_EXTRAS, sizeOf } from "../state/rows.ts";
import { isStockError } from "../store/extras.ts";
import { isPackable, MAX_PACKED_SIZE, pack } from "../store/packing.ts";
import { recordMemory } from "../store/records.ts";
import { textLength } from "../store/sort-fields.ts";
import { ENTRY_MEMORY } from "../store/sorted-handles.ts";
import {
  arrayBytes,
  CHARACTER_MEMORY,
  type Charge,
  type CostModel,
  followersMemory,
  groupMemory,
  hasGeneratedId,
  idRecordMemory,
  indexEntriesOf,
  isDisposable,
  memoryOf,
  objectMemory,
  recordsMemory,
  stepsMemory,
  undosMemory,
  wholeChargeOf,
} from "./costs.ts";
import { withLists } from "./lists.ts";
import { shortened, withoutTexts } from "./texts.ts";

/** What attempts, lost workers, the job's end and a retry add to a record: counters, two stock errors and a mask. */
const ENDING_BYTES = 18;
/** The same for a job that is held as an object. */
const ENDING_MEMORY = 400;
/** What `sizeOf` counts for all that. A job this close to the limit of packing may become an object. */
const ENDING_SIZE = 800;
/** What a failed job adds to hold its key, and a dropped one to keep its id. An order below 2^35 takes this. */
const ORDER_BYTES = 5;
/** The fields that describe a journal, its waits and the job's suspension; and those that describe its undoing. */
const RUN_MEMORY = { packed: 90, object: 700 } as const;
const UNDOING_MEMORY = { packed: 70, object: 250 } as const;
/** A follower's session in the record. */
const FOLLOWER_BYTES = 32;
/** The record that ends a wait or child, or the note of a forgotten step, without their texts. */
const END_RECORD_MEMORY = 100;
/** The most that `sequelMemory` gives for a wait or an undo. */
const MAX_SEQUEL_MEMORY = END_RECORD_MEMORY + 4 * CHARACTER_MEMORY * MAX_STEP_NAME_LENGTH;
/** No more is held for the notes of failed steps, or a job that polls would pay for each try. */
const MAX_NOTES_MEMORY = 1000;

/** Jobs that earlier versions stored keep their charge. */
export const PREPAID_COSTS: CostModel = {
  job: (job, packedLength) =>
    withLists((job.prepaid === undefined ? wholeChargeOf : prepaidChargeOf)(job, packedLength), job, keepsAll),
  group: groupMemory,
};

/** The job, charged for the most that it must keep if it stores nothing further. */
export function prepaid(job: Job): Job {
  const size = sizeOf(job);
  const asObject = size + ENDING_SIZE > MAX_PACKED_SIZE ? objectMemory(job) + ENDING_MEMORY : 0;
  if (size > MAX_PACKED_SIZE) return { ...job, prepaid: asObject };
  const orders = Number(job.key !== undefined) + Number(!hasGeneratedId(job));
  // The charge is a part of the record, and `size` has at least as many digits.
  const length = pack({ ...job, prepaid: size }).length + ENDING_BYTES + orders * ORDER_BYTES;
  return { ...job, prepaid: Math.max(asObject, recordMemory(length) + indexEntriesOf(job) * ENTRY_MEMORY) };
}

/** A stored job without steps becomes prepaid when it fails, which costs less than its error would. */
export function withFailurePaid({ prepaysJobs }: JobsRules, job: Job): Job {
  if (job.state !== "failed" || job.prepaid !== undefined || !prepaysJobs || hasBegun(job)) return job;
  return { ...job, prepaid: prepaid(withoutTexts(job)).prepaid };
}

/**
 * `job` is `old` with records whose quota was checked. The records that the machine will append by itself, such as the
 * end of a sleep, then take the place of what is paid here.
 */
export function withJournalPaid(old: Job, job: Job, records: readonly RecordInput[]): Job {
  if (job.prepaid === undefined || records.every(({ state }) => state === "done")) return job;
  const { journal, journalCharge, waits, undos } = job.extras;
  const open = (waits?.open ?? 0) + (undos === undefined ? 0 : undos.started + undos.due);
  const unspent = Math.max(0, journalChargeOf(old) - journalMemory(old) - undosMemory(old));
  const wanted = records.reduce((sum, record) => sum + sequelMemory(record), unspent);
  const ahead = Math.min(wanted, MAX_NOTES_MEMORY + open * MAX_SEQUEL_MEMORY) + undosMemory(job);
  if (ahead === 0 && journalCharge === undefined) return job;
  return { ...job, extras: { ...job.extras, journalCharge: journal!.memory + ahead } };
}

/** For a child's result or error, whose quota the machine has checked itself. */
export function withValuePaid(job: Job, bytes: number): Job {
  const { journalCharge } = job.extras;
  if (journalCharge === undefined) return job;
  return { ...job, extras: { ...job.extras, journalCharge: journalCharge + lengthMemory(bytes) } };
}

/** A record has its name twice, and a suspension may have it once. `undosMemory` has the rest of an undo's notes. */
function sequelMemory({ kind, name, error, waitMs, job, undo }: RecordInput): number {
  const notes = undo === undefined ? 0 : lengthMemory(4 * textLength(name));
  if (kind === "undo" || (kind === "step" && (error ?? waitMs) === undefined)) return notes;
  const child = job === undefined ? 0 : textLength(job.queue) + textLength(job.id ?? "");
  return notes + END_RECORD_MEMORY + lengthMemory(3 * textLength(name) + child);
}

/** A job that was failed in order to free its steps loses those, so that the other begun jobs can end. */
export function keepsAll(job: Job): boolean {
  if (isDropped(job)) return false;
  if (!isRetained(job) || keepsPayload(job)) return true;
  const { journal, steps } = job.extras;
  return job.state === "failed" && ((journal ?? steps) === undefined || !job.error?.includes(OUT_OF_QUOTA));
}

function prepaidChargeOf(job: Job, packedLength: number | undefined): Charge {
  const own = rowMemory(job, packedLength);
  if (!keepsAll(job)) return remainderChargeOf(job, own, packedLength);
  const rest = withoutTexts(job);
  const restMemory = rest === job ? own : rowMemory(rest, isPackable(rest) ? pack(rest).length : undefined);
  const awaited = awaitedMemory(job);
  const keptRow = Math.max(paidRowMemory(job) + awaited, restMemory);
  const droppable = own > keptRow ? own + ENTRY_MEMORY - keptRow : 0;
  const journal = journalChargeOf(job) - awaited;
  const bytes = keptRow + droppable + journal;
  return {
    bytes,
    outside: outsideMemory(job, bytes, journal, packedLength),
    droppable,
    // A failed child still counts, or parents could fill any memory with children that fail, one at a time.
    begun: isChild(job)
      ? bytes - droppable
      : stepsMemory(job) + journalChargeOf(job) - journalMemory(job) + runMemory(job),
    isWhole: isRetained(job),
    isLastResort: droppable > 0 && shortened(job) === job,
  };
}

/** For a retained job whose steps may be dropped. A failed job keeps its data, and any other at most its id. */
function remainderChargeOf(job: Job, own: number, packedLength: number | undefined): Charge {
  const isFailed = job.state === "failed";
  const kept = isDisposable(job) ? 0 : isDropped(job) ? own : remainderMemory(job);
  const all = own + journalMemory(job);
  const bytes = all > kept ? all + ENTRY_MEMORY : kept;
  const outside = outsideMemory(job, bytes, journalMemory(job), packedLength);
  const begun = isFailed && isChild(job) ? kept : 0;
  return { bytes, outside, droppable: bytes - kept, begun, isWhole: isFailed };
}

/** An upper bound on what `dropPayload` leaves. The start of a saga's errors takes the place of its journal. */
function remainderMemory(job: Job): number {
  const { error, extras } = job;
  const row = job.state === "failed" ? paidRowMemory(job) : Math.min(job.prepaid!, idRecordMemory(job));
  if (extras.undos === undefined) return row;
  const characters = [error, extras.unreported].reduce(
    (sum, text) => sum + Math.min(lengthOf(text), SHORT_ERROR_LENGTH),
    0,
  );
  return row + Math.min(journalChargeOf(job), Math.ceil(CHARACTER_MEMORY * characters));
}

/** What the row has been charged by `add`, `send`, `follow` and its first record. */
function paidRowMemory(job: Job): number {
  const { followers, extras } = job;
  const followed = followersMemory(job) + followers.length * FOLLOWER_BYTES;
  if (extras === NO_EXTRAS) return job.prepaid! + followed;
  const checkpoints = lengthMemory(recordsMemory(extras.steps) + recordsMemory(extras.messages));
  return job.prepaid! + followed + checkpoints + runMemory(job);
}

/** What a suspension holds of its waits. Their records have paid for that, so it moves from the journal to the row. */
function awaitedMemory(job: Job): number {
  const { awaits, alsoAwaits = [] } = job.extras.suspension ?? {};
  if (awaits === undefined) return 0;
  return Math.min(journalChargeOf(job) - journalMemory(job), 16 + 4 * (awaits.length + 3 * alsoAwaits.length));
}

function runMemory({ prepaid, extras: { journal, undos } }: Job): number {
  const form = prepaid! > MAX_PACKED_SIZE / 2 ? "object" : "packed";
  return (journal === undefined ? 0 : RUN_MEMORY[form]) + (undos === undefined ? 0 : UNDOING_MEMORY[form]);
}

/** Without the journal, and without the entry in an index of what can be dropped. */
function rowMemory(job: Job, packedLength: number | undefined): number {
  if (packedLength === undefined) return objectMemory(job) - journalMemory(job) - stockErrorsMemory(job);
  return recordMemory(packedLength) + indexEntriesOf(job) * ENTRY_MEMORY + followersMemory(job);
}

/** What `objectMemory` counts for the texts that all jobs share. */
function stockErrorsMemory({ error, extras: { unreported, undoing } }: Job): number {
  const memory = (text: string | undefined): number => (text !== undefined && isStockError(text) ? memoryOf(text) : 0);
  const own = error !== undefined && isStockError(error) ? 2 * error.length : 0;
  return own + memory(unreported) + memory(undoing?.error) + memory(undoing?.tries?.error);
}

function outsideMemory(job: Job, bytes: number, journal: number, packedLength: number | undefined): number {
  return packedLength === undefined
    ? journal + arrayBytes(job.data) + arrayBytes(job.result)
    : bytes - followersMemory(job);
}

function journalMemory({ extras }: Job): number {
  return extras.journal?.memory ?? 0;
}

function journalChargeOf(job: Job): number {
  return Math.max(job.extras.journalCharge ?? 0, journalMemory(job));
}

/** What more bytes add to a record. */
function lengthMemory(bytes: number): number {
  return Math.ceil((bytes * 9) / 8);
}
