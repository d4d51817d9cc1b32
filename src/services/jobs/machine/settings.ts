/**
 * Configuring and pausing a queue.
 * @module
 */
import type { QueueLimits } from "./calls.ts";
import type { ConfigureInput } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { settleGroups } from "./groups.ts";
import { releaseHeldKeys } from "./lifecycle.ts";
import { checkQueueLimit } from "./refusals.ts";
import { defined, type Settings } from "./state/rows.ts";
import { recentStarts } from "./workers/rate.ts";
import { wakeForJobs } from "./workers/waking.ts";

export function configure(execution: Execution, { queue, ...changes }: ConfigureInput): QueueLimits {
  const old = execution.tables.settings.get(queue)?.limits;
  if (changes.onEnd) checkQueueLimit(execution.tables, changes.onEnd, Number(!execution.tables.queues.has(queue)));
  const merged = { ...old, ...defined(changes) };
  if (execution.rules.mergesRetention && changes.retention)
    merged.retention = { ...old?.retention, ...defined(changes.retention) };
  const limits = Object.fromEntries(Object.entries(merged).filter(([, limit]) => limit !== null));
  const { groupRate, failedHoldsKey }: QueueLimits = limits;
  const isNewRate = old?.groupRate?.limit !== groupRate?.limit || old?.groupRate?.perMs !== groupRate?.perMs;
  const unsettles = (old?.groupRate && isNewRate) || (old?.failedHoldsKey && !failedHoldsKey);
  if (old?.attempts !== limits["attempts"]) execution.tables.changes.noteAll();
  updateSettings(execution, queue, { limits, ...(unsettles && { settlesFrom: "" }) });
  if (unsettles) onSettingsTimer(execution, execution.tables.settings.get(queue)!);
  return limits;
}

/** The rate lets a job start again, or a change of the limits has yet to reach some rows. */
export function onSettingsTimer(execution: Execution, { queue, settlesFrom }: Settings): void {
  if (settlesFrom === undefined) return updateSettings(execution, queue, {});
  const hasKeysLeft = releaseHeldKeys(execution, queue);
  updateSettings(execution, queue, {
    settlesFrom: hasKeysLeft ? settlesFrom : settleGroups(execution, queue, settlesFrom),
  });
}

/** Returns whether that changes anything. */
export function setPaused(execution: Execution, queue: string, isPaused: boolean): boolean {
  if ((execution.tables.settings.get(queue)?.isPaused ?? false) === isPaused) return false;
  updateSettings(execution, queue, { isPaused });
  return true;
}

/** Also forgets the starts that have left the window of the rate. */
function updateSettings(execution: Execution, queue: string, changes: Partial<Settings>): void {
  const { tables, date } = execution;
  checkQueueLimit(tables, queue);
  const old: Settings = tables.settings.get(queue) ?? {
    queue,
    order: tables.nextOrder(),
    isPaused: false,
    limits: {},
    starts: [],
  };
  const settings = { ...old, ...changes };
  const isDefault =
    !settings.isPaused && settings.settlesFrom === undefined && Object.keys(settings.limits).length === 0;
  tables.writeSettings(queue, isDefault ? undefined : { ...settings, starts: recentStarts(settings, date) });
  wakeForJobs(execution, queue);
}
