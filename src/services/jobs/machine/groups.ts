/**
 * The pauses and rates of groups. A group that may not start a job leaves the ready jobs' index, so it costs the other
 * groups nothing.
 * @module
 */
import type { GroupRef } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { SETTLED_PER_ENTRY } from "./limits.ts";
import { mayRatesGrow } from "./quota/thresholds.ts";
import { checkQueueLimit } from "./refusals.ts";
import { type GroupState, type Job, jobKey } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { type RateWindow, recentStarts, throttledUntil, withStarts } from "./workers/rate.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** Idle groups are forgotten at multiples of this, so that they cause few ticks. */
const FORGET_STEP_MS = 1000;

type Changes = Partial<Pick<GroupState, "isPaused" | "starts">>;

/** Returns whether that changes anything. */
export function setGroupPaused(execution: Execution, ref: GroupRef, isPaused: boolean): boolean {
  if ((execution.tables.group(ref)?.isPaused ?? false) === isPaused) return false;
  checkQueueLimit(execution.tables, ref.queue);
  updateGroup(execution, ref, { isPaused });
  return true;
}

export function hasGroupRate({ queues }: Tables, queue: string): boolean {
  return Boolean(queues.get(queue)?.settings?.limits.groupRate);
}

export function countGroupStart(execution: Execution, { queue, extras: { group } }: Job): void {
  const { tables, date } = execution;
  if (group === undefined || !hasGroupRate(tables, queue)) return;
  const window = windowOf(tables, queue, tables.group({ queue, group })?.starts ?? []);
  updateGroup(execution, { queue, group }, { starts: withStarts(window, date, 1, mayRatesGrow(tables, queue)).starts });
}

/** Also applies the queue's present `groupRate`, and forgets the starts that have left its window. */
export function updateGroup(execution: Execution, { queue, group }: GroupRef, changes: Changes = {}): void {
  const { tables, date } = execution;
  const old = tables.group({ queue, group });
  const { isPaused = old?.isPaused ?? false, starts: all = old?.starts ?? [] } = changes;
  const starts = recentStarts(windowOf(tables, queue, all), date);
  const window = windowOf(tables, queue, starts);
  const until = throttledUntil(window);
  const emptyAt = starts.length === 0 ? undefined : starts.at(-1)![0] + window.limits.rate!.perMs;
  const reviewAt = until ?? (emptyAt && Math.ceil(emptyAt / FORGET_STEP_MS) * FORGET_STEP_MS);
  const order = old?.order ?? tables.nextOrder();
  const row = { queue, group, order, isPaused, starts, isThrottled: until !== undefined, reviewAt };
  tables.writeGroup({ queue, group }, isPaused || starts.length > 0 ? row : undefined);
  wakeForJobs(execution, queue);
}

/** Applies a new `groupRate` to one batch of groups, and returns the first that is left. */
export function settleGroups(execution: Execution, queue: string, from: string): string | undefined {
  const rows: GroupState[] = [];
  for (const [, row] of execution.tables.groups.entries(jobKey(queue, from)))
    if (row.queue !== queue || rows.push(row) > SETTLED_PER_ENTRY) break;
  for (const row of rows.slice(0, SETTLED_PER_ENTRY)) updateGroup(execution, row);
  return rows[SETTLED_PER_ENTRY]?.group;
}

function windowOf({ queues }: Tables, queue: string, starts: GroupState["starts"]): RateWindow {
  return { limits: { rate: queues.get(queue)?.settings?.limits.groupRate }, starts };
}
