/**
 * Schedules. A schedule is one row with its next slot, so no job has to succeed for the next to be added.
 *
 * Time zones differ between engines, so the machine cannot evaluate a cron expression. When a slot comes, the machine
 * tells a worker of the queue (in version 1, all of them). That computes the following slots and calls `fire`, and the
 * first call for a revision wins.
 *
 * An outage may delay `fire`. So the machine chooses among the slots by the date at which the command executes, and one
 * outage never adds two jobs. The next slot only moves forward, so nothing repeats if the date steps back.
 * @module
 */
import { encodeShortLived } from "../../../kernel/protocol/codec/values.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import { insert } from "./adding.ts";
import type { Added, DueSchedule, FireInput, ScheduleInput, ScheduleRef, Timing } from "./calls.ts";
import type { Execution } from "./execution.ts";
import { FIRE_TIMEOUT_MS, MAX_SCHEDULES, MISSED_AFTER_MS, WAKE_TIMEOUT_MS } from "./limits.ts";
import { SCHEDULE_FIELDS } from "./options.ts";
import { checkData, checkQueueLimit, refusal } from "./refusals.ts";
import { decode } from "./state/encoded.ts";
import { firstOf, firstRows } from "./state/indexes.ts";
import { defined, isRetained, type Schedule, tagsOf } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { wake, wakeAll, wakeForJobs } from "./workers/waking.ts";

/** This many schedules fit into a reply beside a full batch of jobs. */
const MAX_DUE_PER_REPLY = 16;

/** Returns the next slot. */
export function schedule(execution: Execution, input: ScheduleInput): number {
  const { tables, date } = execution;
  const { name, queue, cron, timeZone, everyMs, missed = "once", key, attempts, backoffMs } = input;
  const { priority, group, timeLimitMs, maxBackoffMs, jitter, overlap, buffers } = input;
  const data = checkData(input.data);
  const dataBytes = data.length;
  const old = tables.schedules.get(name);
  // The rights and the quota were checked against the input's description of the old row, so that description must be
  // true.
  const isAsExpected = old?.queue === input.replaces && (input.fits !== true || dataBytes <= (old?.dataBytes ?? -1));
  const isStale = input.ifFingerprint !== undefined && input.ifFingerprint !== (old && declarationFingerprintOf(old));
  if (!isAsExpected || isStale) throw refusal({ code: "ScheduleChanged" });
  if (old === undefined && tables.schedules.size >= MAX_SCHEDULES)
    throw refusal({ code: "TooManySchedules", max: MAX_SCHEDULES });
  checkQueueLimit(tables, queue);

  const keepsSlot = old !== undefined && isSameTiming(old, input);
  const firstSlot = everyMs === undefined ? (input.nextAt as number) : multipleUpTo(date, everyMs) + everyMs;
  const carriesSlot = !keepsSlot && execution.rules.tracksSchedules && old !== undefined && isOwed(old, missed, date);
  const nextAt = keepsSlot || carriesSlot ? old.nextAt : firstSlot;
  const resumeAt = keepsSlot ? old.resumeAt : carriesSlot ? firstSlot : undefined;
  // A call that does not say what made it changes nothing about that.
  const madeBy = input.madeBy ?? (old?.queue === queue ? old.madeBy : undefined);
  tables.writeSchedule(name, {
    ...{ name, queue, data, dataBytes, cron, timeZone, everyMs, missed, key, attempts, backoffMs, nextAt },
    lastSlot: old?.lastSlot,
    order: keepsSlot ? old.order : tables.nextOrder(),
    // An offered slot comes again by its timer, which wakes a worker.
    isDue: !execution.rules.offersSlots && keepsSlot && old.isDue && old.queue === queue,
    ...defined({
      priority,
      group,
      timeLimitMs,
      maxBackoffMs,
      jitter,
      tags: tagsOf(input),
      overlap,
      buffers,
      lastJob: old?.lastJob,
      resumeAt,
      madeBy,
    }),
  });
  return nextAt;
}

export function declarationFingerprintOf(row: Schedule): string {
  const declared: Readonly<Record<string, unknown>> = { ...row, data: undefined };
  const options = encodeShortLived([row.buffers, ...SCHEDULE_FIELDS.map((field) => declared[field])]);
  return `${fingerprintOf(options)}.${fingerprintOf(encodeShortLived(decode(row.data)))}`;
}

/** A slot that is skipped anyway would make the next one count as missed too. */
function isOwed({ isDue, nextAt }: Schedule, missed: Schedule["missed"], date: number): boolean {
  return (isDue || nextAt <= date) && (missed !== "skip" || date - nextAt <= MISSED_AFTER_MS);
}

/** The slots that have come and have no job yet. */
export function dueSlotsOf(tables: Tables, name: string, date: number): number {
  const queue = tables.queues.get(name);
  if (queue === undefined) return 0;
  // After a start, a query can come before the tick that marks the slots.
  if ((tables.deadline ?? Infinity) > date) return queue.dueSchedules.size + queue.offeredSchedules.size;
  let due = 0;
  for (const [, row] of tables.schedules) if (row.queue === name && (row.isDue || row.nextAt <= date)) due++;
  return due;
}

export function unschedule({ tables }: Execution, { name, queue }: ScheduleRef): boolean {
  const old = tables.schedules.get(name);
  if (old?.queue !== queue) return false;
  tables.writeSchedule(name, undefined);
  return true;
}

/**
 * A slot has come, or no worker has fired it in time. `reminded` has the queues whose workers this tick has all woken.
 */
export function onSlotTimer(execution: Execution, row: Schedule, reminded: Set<string>): void {
  const { tables, date, rules } = execution;
  const queue = tables.queueOf(row);
  if (!rules.offersSlots) {
    tables.writeSchedule(row.name, { ...row, isDue: true });
    wakeAll(execution, queue);
  } else if (row.isDue) {
    tables.writeSchedule(row.name, { ...row, isOffered: false, remindAt: undefined });
    if (!reminded.has(row.queue)) wakeAll(execution, queue);
    reminded.add(row.queue);
  } else {
    const { idle, woken, busy } = queue.workers;
    const worker = firstOf(woken) ?? firstOf(idle) ?? firstOf(busy);
    tables.writeSchedule(row.name, {
      ...row,
      isDue: true,
      isOffered: false,
      remindAt: worker && date + WAKE_TIMEOUT_MS,
    });
    // A worker keeps calling until no schedule is due.
    if (worker !== undefined && queue.dueSchedules.size === 1) wake(execution, worker);
  }
}

/** The schedules that the calling worker should fire. */
export function offerSchedules({ tables, date, rules }: Execution, queue: string): DueSchedule[] {
  return firstRows(tables.queues.get(queue)?.dueSchedules, MAX_DUE_PER_REPLY, () => true).map((row) => {
    if (rules.offersSlots)
      tables.writeSchedule(row.name, { ...row, isOffered: true, remindAt: date + FIRE_TIMEOUT_MS });
    const { name, cron, timeZone, everyMs, order, nextAt } = row;
    return { name, cron, timeZone, everyMs, revision: order, nextAt };
  });
}

/** Adds a job outside the slots. With `overlap: "skip"`, returns the previous job instead while that is unfinished. */
export function runSchedule(execution: Execution, { name, queue }: ScheduleRef): Added | undefined {
  const { tables, date, seqno } = execution;
  const row = tables.schedules.get(name);
  if (row?.queue !== queue) return undefined;
  if (wouldOverlap(tables, row)) return { id: row.lastJob as string, added: false };
  const id = `@${seqno}`;
  insert(execution, row, { id, data: row.data, at: date, slot: undefined });
  tables.writeSchedule(row.name, { ...row, lastJob: id });
  wakeForJobs(execution, queue);
  return { id, added: true };
}

function wouldOverlap(tables: Tables, { overlap, name, queue, lastSlot, lastJob }: Schedule): boolean {
  // Version 1 has recorded only the slot, so we derive the job's id from that.
  const previous = overlap === "skip" ? tables.job(queue, lastJob ?? `${name}@${lastSlot}`) : undefined;
  return previous !== undefined && !isRetained(previous);
}

/**
 * Adds the job of the latest slot that has come, and moves the schedule to the slot after it. Returns false, and
 * changes nothing, if another worker was first or the given slots are all in the past.
 */
export function fire(execution: Execution, { name, queue, revision, slots }: FireInput): boolean {
  const { tables } = execution;
  const row = tables.schedules.get(name);
  if (row?.queue !== queue || row.order !== revision || !row.isDue) return false;
  const dueAt = row.nextAt;
  // The date may have stepped back since the slot came.
  const date = Math.max(execution.date, dueAt);
  const { resumeAt = 0, ...fired } = row;
  const { everyMs } = row;
  // A slot that has survived an edit need not be a multiple.
  const slot =
    everyMs === undefined ? slots.findLast((one) => one <= date) : Math.max(dueAt, multipleUpTo(date, everyMs));
  if (slot === undefined || slot < dueAt) return false;
  const following = everyMs === undefined ? slots.find((one) => one > date) : multipleUpTo(date, everyMs) + everyMs;
  // The worker may take the new timing's first slot for the surviving one, as other time zone data would place it.
  const next = resumeAt > date ? resumeAt : following;
  if (next === undefined) return false;

  const isAfterGap = slot > dueAt || date - dueAt > MISSED_AFTER_MS;
  // The first slot of a new timing may be one that the old timing has already fired, so only a later slot gives a job.
  const givesJob = !(isAfterGap && row.missed === "skip") && slot > (row.lastSlot ?? -1) && !wouldOverlap(tables, row);
  const id = `${name}@${slot}`;
  if (givesJob) insert(execution, row, { id, data: row.data, at: execution.date, slot });
  const last = givesJob && { lastSlot: slot, ...(execution.rules.recordsLastJob && { lastJob: id }) };
  tables.writeSchedule(row.name, { ...fired, ...last, nextAt: next, order: tables.nextOrder(), isDue: false });
  wakeForJobs(execution, queue);
  return true;
}

function isSameTiming(a: Timing, b: Timing): boolean {
  return a.cron === b.cron && a.everyMs === b.everyMs && (a.timeZone ?? "UTC") === (b.timeZone ?? "UTC");
}

function multipleUpTo(date: number, everyMs: number): number {
  return date - (date % everyMs);
}
