/**
 * A saga that starts afresh adds its descendants again. Each takes over the id and the key of the finished job that it
 * replaces.
 *
 * Nothing is freed before the new job takes over, so no other job of the key gets ahead. A finished job that has undos
 * left is not replaced.
 * @module
 */
import type { AddInput, JobRef } from "../calls.ts";
import type { Execution } from "../execution.ts";
import { freeId, wasKeptFor } from "../kept-ids.ts";
import { deleteRetained } from "../lifecycle.ts";
import { MAX_GENERATIONS } from "../limits.ts";
import { hasUndosLeft, isChild, isRetained, type Job } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { childOf } from "./suspension.ts";

/** How many of a saga's earlier runs are searched for a descendant. */
const MAX_FORMER_RUNS = 32;

/** The job and its ancestors. Ids can be reused, so the links may form a cycle. */
export function lineageOf(tables: Tables, job: Job): Job[] {
  const jobs: Job[] = [];
  for (let next: Job | undefined = job; next !== undefined && jobs.length < MAX_GENERATIONS;) {
    jobs.push(next);
    const link: Job["extras"]["parent"] = next.extras.parent;
    next = link && tables.job(link.queue, link.id);
  }
  return jobs;
}

/**
 * The present runs of the nearest and the outermost saga above a new child's parent. The child keeps them, because the
 * jobs in between may be gone when such a saga is retried.
 */
export function sagaRunsFor(tables: Tables, parent: Job, { id, key }: AddInput): string[] | undefined {
  if (!tables.rules.replacesDescendants || (id ?? key) === undefined || !isChild(parent)) return undefined;
  const sagas = lineageOf(tables, parent).filter(({ extras }, index) => index > 0 && extras.undos !== undefined);
  if (sagas.length === 0) return undefined;
  return [...new Set([sagas[0]!, sagas.at(-1)!])].map(({ order, extras: { keyOrder = order, freshStarts } }) =>
    runName(freshStarts?.firstOrder ?? keyOrder, freshStarts?.count ?? 0),
  );
}

/** Frees the id of the parent's new child, if a job that a fresh start has replaced still takes it. */
export function freeReplacedId(execution: Execution, parent: Job, name: string, child: JobRef): void {
  const { tables, rules } = execution;
  const earlier = tables.job(child.queue, child.id);
  if (earlier === undefined) {
    if (rules.replacesDescendants && wasKeptFor(execution, child, () => formerRunsAbove(tables, parent)))
      freeId(execution, child);
    return;
  }
  if (!isRetained(earlier) || hasUndosLeft(earlier)) return;
  // An older child belongs to another job with the parent's id, unless the parent has itself replaced that job.
  const isOwnChild =
    parent.extras.undos !== undefined &&
    childOf(tables, parent, { name, child }) !== undefined &&
    (earlier.addedAt >= parent.addedAt || isChild(parent));
  if (isOwnChild || (rules.replacesDescendants && isReplaced(tables, earlier, parent)))
    deleteRetained(execution, earlier);
}

/**
 * The place of the failed job that holds the child's key, if a fresh start has replaced it. That start was the failed
 * job's retry, so the child must not wait for another.
 */
export function inheritedPlace(tables: Tables, parent: Job, { queue, key }: AddInput): number | undefined {
  const failed = tables.queues.get(queue)?.firstOfKey(key);
  if (failed?.extras.placeInKey === undefined) return undefined;
  if (tables.rules.replacesDescendants && hasUndosLeft(failed)) return undefined;
  return isReplaced(tables, failed, parent) ? failed.extras.placeInKey : undefined;
}

/** Whether a saga above a finished job, which is `parent` or above that too, has started afresh since adding it. */
function isReplaced(tables: Tables, earlier: Job, parent: Job): boolean {
  const { sagaRuns, keyOrder: earlierOrder = earlier.order } = earlier.extras;
  if (sagaRuns !== undefined && formerRunsAbove(tables, parent).some((run) => sagaRuns.includes(run))) return true;
  // The links serve for a job of an earlier version, and for a saga whose first undo came after it.
  const above = lineageOf(tables, earlier);
  const hasReplaced = ({ queue, id, addedAt, extras: { keyOrder = 0, undos } }: Job): boolean =>
    undos !== undefined &&
    addedAt <= earlier.addedAt &&
    keyOrder > earlierOrder &&
    above.some((job) => job.queue === queue && job.id === id);
  return lineageOf(tables, parent).some(hasReplaced);
}

function formerRunsAbove(tables: Tables, parent: Job): string[] {
  return lineageOf(tables, parent).flatMap(({ extras: { freshStarts } }) => {
    const { count = 0, firstOrder = 0 } = freshStarts ?? {};
    return Array.from({ length: Math.min(count, MAX_FORMER_RUNS) }, (_, age) => runName(firstOrder, count - 1 - age));
  });
}

function runName(firstOrder: number, freshStarts: number): string {
  return `${firstOrder.toString(36)}.${freshStarts}`;
}
