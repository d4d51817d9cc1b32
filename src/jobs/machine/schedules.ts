/**
 * Schedules. A schedule is one row with its next slot, so no job has to succeed for the next to be added.
 *
 * Time zones differ between engines, so the machine cannot evaluate a cron expression. When a slot comes, the machine wakes the
 * queue's workers. Each computes the following slots and calls `fire`, and the first call for a revision wins.
 * @module
 */
import type { DueSchedule, FireInput, ScheduleInput, ScheduleRef, Timing } from "./calls.ts";
import { insert } from "./lifecycle.ts";
import { MAX_SCHEDULES, MISSED_AFTER_MS } from "./limits.ts";
import { checkData, checkRoomForQueue, refusal } from "./refusals.ts";
import type { Schedule } from "./rows.ts";
import type { Step } from "./step.ts";
import type { JobQueue, Tables } from "./tables.ts";
import { wakeAll, wakeForJobs } from "./waking.ts";

/** This many schedules fit into a reply beside a full batch of jobs. */
const MAX_DUE_PER_REPLY = 16;

/** Returns the next slot. */
export function schedule(step: Step, input: ScheduleInput): number {
  const { tables, date } = step;
  const { name, queue, data, cron, timeZone, everyMs, missed = "once", key, attempts, backoffMs } = input;
  const dataBytes = checkData(data);
  const old = tables.schedules.get(name);
  // The rights and the quota were checked against the input's description of the old row, so that description must be
  // true.
  const isAsExpected = old?.queue === input.replaces && (input.fits !== true || dataBytes <= (old?.dataBytes ?? -1));
  if (!isAsExpected) throw refusal({ code: "ScheduleChanged" });
  if (old === undefined && tables.schedules.size >= MAX_SCHEDULES)
    throw refusal({ code: "TooManySchedules", max: MAX_SCHEDULES });
  checkRoomForQueue(tables, queue);

  const keepsSlot = old !== undefined && isSameTiming(old, input);
  const firstSlot = everyMs === undefined ? (input.nextAt as number) : multipleUpTo(date, everyMs) + everyMs;
  const nextAt = keepsSlot ? old.nextAt : firstSlot;
  tables.writeSchedule(old, {
    ...{ name, queue, data, dataBytes, cron, timeZone, everyMs, missed, key, attempts, backoffMs, nextAt },
    lastSlot: old?.lastSlot,
    order: keepsSlot ? old.order : tables.nextOrder(),
    isDue: keepsSlot && old.isDue && old.queue === queue,
  });
  return nextAt;
}

export function unschedule({ tables }: Step, { name, queue }: ScheduleRef): boolean {
  const old = tables.schedules.get(name);
  if (old?.queue !== queue) return false;
  tables.writeSchedule(old, undefined);
  return true;
}

export function onSlotTimer(step: Step, row: Schedule): void {
  step.tables.writeSchedule(row, { ...row, isDue: true });
  wakeAll(step, step.tables.queues.get(row.queue) as JobQueue, ["idle", "woken", "busy"]);
}

export function dueSchedules(tables: Tables, queue: string): DueSchedule[] {
  const due: DueSchedule[] = [];
  for (const [{ at, order }, { name, cron, timeZone, everyMs }] of tables.queues.get(queue)?.dueSchedules ?? [])
    if (due.push({ name, cron, timeZone, everyMs, revision: order, nextAt: at }) === MAX_DUE_PER_REPLY) break;
  return due;
}

/**
 * Adds the job of the latest slot that has come, and moves the schedule to the slot after it. Returns false, and changes
 * nothing, if another worker was first or the given slots are all in the past.
 */
export function fire(step: Step, { name, queue, revision, slots }: FireInput): boolean {
  const { tables } = step;
  const row = tables.schedules.get(name);
  if (row?.queue !== queue || row.order !== revision || !row.isDue) return false;
  const dueAt = row.nextAt;
  // The date may have stepped back since the slot came.
  const date = Math.max(step.date, dueAt);
  const { everyMs } = row;
  const slot = everyMs === undefined ? slots.findLast((one) => one <= date) : multipleUpTo(date, everyMs);
  if (slot === undefined || slot < dueAt) return false;
  const next = everyMs === undefined ? slots.find((one) => one > date) : slot + everyMs;
  if (next === undefined) return false;

  const isAfterGap = slot > dueAt || date - dueAt > MISSED_AFTER_MS;
  // The first slot of a new timing may be one that the old timing has already fired.
  const givesJob = !(isAfterGap && row.missed === "skip") && slot > (row.lastSlot ?? -1);
  if (givesJob) insert(step, { ...row, id: `${name}@${slot}`, at: step.date, slot });
  const lastSlot = givesJob ? slot : row.lastSlot;
  tables.writeSchedule(row, { ...row, nextAt: next, lastSlot, order: tables.nextOrder(), isDue: false });
  wakeForJobs(step, queue);
  return true;
}

function isSameTiming(a: Timing, b: Timing): boolean {
  return a.cron === b.cron && a.everyMs === b.everyMs && (a.timeZone ?? "UTC") === (b.timeZone ?? "UTC");
}

function multipleUpTo(date: number, everyMs: number): number {
  return date - (date % everyMs);
}
