/**
 * Configuring and pausing a queue.
 * @module
 */
import type { QueueLimits } from "./calls.ts";
import type { ConfigureInput } from "./control-calls.ts";
import { recentStarts } from "./rate.ts";
import { checkRoomForQueue } from "./refusals.ts";
import { defined, type Settings } from "./rows.ts";
import type { Step } from "./step.ts";
import { wakeForJobs } from "./waking.ts";

export function configure(step: Step, { queue, ...changes }: ConfigureInput): QueueLimits {
  const merged = { ...step.tables.settings.get(queue)?.limits, ...defined(changes) };
  const limits = Object.fromEntries(Object.entries(merged).filter(([, limit]) => limit !== null));
  updateSettings(step, queue, { limits });
  return limits;
}

/** Returns whether that changes anything. */
export function setPaused(step: Step, queue: string, isPaused: boolean): boolean {
  if ((step.tables.settings.get(queue)?.isPaused ?? false) === isPaused) return false;
  updateSettings(step, queue, { isPaused });
  return true;
}

/** Also forgets the starts that have left the window of the rate. */
export function updateSettings(step: Step, queue: string, changes: Partial<Settings>): void {
  const { tables, date } = step;
  checkRoomForQueue(tables, queue);
  const old = tables.settings.get(queue) ?? {
    queue,
    order: tables.nextOrder(),
    isPaused: false,
    limits: {},
    starts: [],
  };
  const settings = { ...old, ...changes };
  const isDefault = !settings.isPaused && Object.keys(settings.limits).length === 0;
  tables.writeSettings(queue, isDefault ? undefined : { ...settings, starts: recentStarts(settings, date) });
  wakeForJobs(step, queue);
}
