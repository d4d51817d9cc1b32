/**
 * What a queue may start. Taking jobs and waking workers both ask here, so a worker is woken only for a job that it can
 * take.
 * @module
 */

import { holdsBackAllJobs, holdsBackFreshJobs, runsTooMany } from "../quota/thresholds.ts";
import type { JobQueue } from "../state/queue.ts";
import { type Job, levelOf, type Worker } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { startsWithinRate } from "./rate.ts";

/** How many more attempts the limits of the whole queue allow now. */
export function freeSlotsOf({ settings, ready }: JobQueue, date: number): number {
  if (settings === undefined) return Infinity;
  if (settings.isPaused) return 0;
  // Some groups may be above their new rate, and not be stopped yet.
  if (settings.settlesFrom !== undefined) return 0;
  return Math.min((settings.limits.concurrency ?? Infinity) - ready.held, startsWithinRate(settings, date));
}

/** The job that the worker would take next, if the queue has a free slot. */
export function nextJob(
  tables: Tables,
  queue: JobQueue,
  worker: Pick<Worker, "session" | "host" | "level">,
): Job | undefined {
  if (queue.jobs.waiting.size === 0 || holdsBackAllJobs(tables, queue)) return undefined;
  if (runsTooMany(tables, queue, "begun")) return undefined;
  const { retriedLost } = tables.session(worker.session);
  let lostAttempts = retriedLost.size + 1;
  for (const { extras } of retriedLost) if (lostAttempts > (extras.maxLostTogether as number)) lostAttempts = Infinity;
  const level = levelOf(worker);
  if (runsTooMany(tables, queue, "fresh")) return queue.ready.next({ level, lostAttempts, onlyBegun: true });
  const begun = tables.shortage && queue.ready.next({ level, lostAttempts, onlyBegun: true });
  if (begun !== undefined || holdsBackFreshJobs(tables, queue)) return begun;
  return queue.ready.next({ level, lostAttempts, onlyBegun: false });
}
