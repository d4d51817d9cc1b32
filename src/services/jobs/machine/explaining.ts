/**
 * Why a job waits, and who runs it.
 * @module
 */
import type { HeldBy, JobInfo } from "./calls.ts";
import { holdsBackAllJobs, holdsBackFreshJobs, runsTooMany } from "./quota/thresholds.ts";
import { defined, hasBegun, holdsKeyAfterFailure, type Job, keyOf, levelNeededBy } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { throttledUntil } from "./workers/rate.ts";

export function explanationOf(tables: Tables, job: Job): Pick<JobInfo, "heldBy" | "host" | "holdsKey"> {
  return defined({
    heldBy: obstacleOf(tables, job),
    host: job.holder && tables.workers.get(job.holder.worker)?.host,
    holdsKey: (tables.rules.explainsWaits && job.state === "failed" && holdsKeyAfterFailure(job)) || undefined,
  });
}

/** Those that need an operator come before those that end by themselves. */
function obstacleOf(tables: Tables, job: Job): HeldBy | undefined {
  const queue = tables.queueOf(job);
  if (job.state === "blocked") {
    const { id } = queue.firstOfKey(keyOf(job))!;
    return {
      key: job.key ?? job.extras.debounceId!,
      id: id === job.id ? (queue.keeperOf(keyOf(job))?.jobId ?? id) : id,
    };
  }
  if (job.state !== "waiting") return undefined;
  const { settings, ready, workersByLevel } = queue;
  const { group } = job.extras;
  const groupState = group === undefined ? undefined : tables.group({ queue: job.queue, group });
  if (settings?.isPaused) return "paused";
  if (groupState?.isPaused) return "groupPaused";
  if (workersByLevel.findLastIndex((count) => count > 0) < levelNeededBy(job)) return "noWorker";
  if (holdsBackAllJobs(tables, queue) || (!hasBegun(job) && holdsBackFreshJobs(tables, queue))) return "memory";
  if (runsTooMany(tables, queue, hasBegun(job) ? "begun" : "fresh")) return "memory";
  if (settings === undefined) return undefined;
  const { concurrency, groupConcurrency } = settings.limits;
  if (groupState?.isThrottled) return "groupRate";
  if (group !== undefined && ready.heldIn(group) >= (groupConcurrency ?? Infinity)) return "groupConcurrency";
  if (throttledUntil(settings) !== undefined) return "rate";
  return ready.held >= (concurrency ?? Infinity) ? "concurrency" : undefined;
}
