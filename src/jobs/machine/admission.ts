/**
 * Tells the primary which calls that pass the quota would store something that cannot be dropped (`Hints.accumulates`).
 * The first few of each kind are exempt, so that a cluster far above its quota can still run its jobs.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { WorkInput } from "./calls.ts";
import { workerKey } from "./rows.ts";
import type { Tables } from "./tables.ts";

const EXEMPT_WORKERS_PER_QUEUE = 4;
const EXEMPT_STEPS_PER_JOB = 4;
const EXEMPT_FOLLOWS = 1024;

export function workAccumulates(tables: Tables, input: unknown, session: SessionId): boolean {
  const { queue: name, worker, outcomes, leave } = input as WorkInput;
  if (leave === true) return false;
  const queue = tables.queues.get(name);
  if (queue === undefined) return true;
  const { idle, woken, busy } = queue.workers;
  if (!tables.workers.has(workerKey(session, worker)))
    return idle.size + woken.size + busy.size >= EXEMPT_WORKERS_PER_QUEUE;
  // A sleep or a wait is recorded as a step.
  return outcomes.some(
    ({ id, next }) =>
      next !== undefined && "name" in next && (tables.job(name, id)?.extras.steps?.length ?? 0) >= EXEMPT_STEPS_PER_JOB,
  );
}

export function followAccumulates({ follows }: Tables): boolean {
  return follows >= EXEMPT_FOLLOWS;
}

/** For `configure` and `pause`. */
export function createsQueue({ queues }: Tables, input: unknown): boolean {
  return !queues.has(typeof input === "string" ? input : (input as { readonly queue: string }).queue);
}
