/**
 * Why a job waits, and who runs it.
 * @module
 */
import type { HeldBy, JobInfo } from "./calls.ts";
import { awaitingLineOf } from "./journal/suspension.ts";
import { holdsBackAllJobs, holdsBackFreshJobs, runsTooMany } from "./quota/thresholds.ts";
import { defined, hasBegun, holdsKeyAfterFailure, isChild, type Job, keyOf, levelNeededBy } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { throttledUntil } from "./workers/rate.ts";

type Explanation = Pick<JobInfo, "heldBy" | "heldByAncestor" | "host" | "holdsKey">;

export function explanationOf(tables: Tables, job: Job): Explanation {
  const heldBy = obstacleOf(tables, job);
  return defined({
    heldBy,
    heldByAncestor: ancestorInSlotOf(tables, job, heldBy)?.id,
    host: job.holder && tables.workers.get(job.holder.worker)?.host,
    holdsKey: (tables.rules.explainsWaits && job.state === "failed" && holdsKeyAfterFailure(job)) || undefined,
  });
}

/** Only workers know what a step awaits. But while a job without children has one of the slots, there is no cycle. */
function ancestorInSlotOf(tables: Tables, job: Job, heldBy: HeldBy | undefined): Job | undefined {
  if (!tables.rules.explainsCycles || job.state !== "waiting" || !isChild(job)) return undefined;
  const queue = tables.queueOf(job);
  const group = heldBy === "groupConcurrency" ? job.extras.group : undefined;
  const lacksSlot = group !== undefined || heldBy === "concurrency" || (heldBy === undefined && !queue.hasFreeWorker);
  const held = group === undefined ? queue.ready.held : queue.ready.heldIn(group);
  if (!lacksSlot || held === 0 || tables.runningParents.countIn(job.queue, group) < held) return undefined;
  return awaitingLineOf(tables, job).find(
    (one) => one.state === "running" && one.queue === job.queue && (group === undefined || one.extras.group === group),
  );
}

/** Those that need an operator come before those that end by themselves. */
export function obstacleOf(tables: Tables, job: Job): HeldBy | undefined {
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
