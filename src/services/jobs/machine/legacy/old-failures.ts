/**
 * Until version 5, the data of failed jobs filled whatever quota was free, and gave way to live data. Version 6 keeps
 * it all, which can leave no quota. So version 7 lets the data of those failures give way again.
 * @module
 */
import { firstEntry } from "../../../../kernel/util/versioned-map.ts";
import type { Execution } from "../execution.ts";
import { MAX_BATCH } from "../limits.ts";
import { isDropped, type OldFailures, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { wakeForJobs } from "../workers/waking.ts";

/**
 * No job says in which version it failed. But a queue counts its failures from version 6 on, so any failed jobs beyond
 * that count are older, and so is every failed job with a lower order. If version 6 has retried or deleted some of its
 * own failures, this finds too few, and never too many.
 */
export function findOldFailures({ queues, finished, store }: Tables): OldFailures | undefined {
  let through = 0;
  for (const [name, { jobs }] of queues) {
    const count = jobs.failed.size - (finished.get(name)?.failed ?? 0);
    if (count > 0) through = Math.max(through, store.fieldsOf(jobs.failed.toArray()[count - 1]!).order);
  }
  return through === 0 ? undefined : { through, queue: firstEntry(queues)![0], order: 0 };
}

/** Marks one batch of them. */
export function markOldFailures(execution: Execution, { through, queue, order }: OldFailures): void {
  const { tables } = execution;
  const found = tables.queues.get(queue)?.jobs.failed.firstJobs(MAX_BATCH, () => true, { at: 0, order }) ?? [];
  const old = found.filter((job) => job.order <= through);
  for (const job of old)
    if (!isDropped(job)) tables.writeJob({ ...job, extras: withExtras(job.extras, { mayGiveWay: true }) });
  // Their steps may have held the queue back.
  if (old.length > 0) wakeForJobs(execution, queue);
  tables.oldFailures =
    old.length === MAX_BATCH ? { through, queue, order: old.at(-1)!.order + 1 } : inNextQueue(tables, queue, through);
}

function inNextQueue({ queues, store }: Tables, after: string, through: number): OldFailures | undefined {
  for (const [queue, { jobs }] of queues.entries(after)) {
    const oldest = jobs.failed.first();
    if (queue !== after && oldest !== undefined && store.fieldsOf(oldest).order <= through)
      return { through, queue, order: 0 };
  }
  return undefined;
}
