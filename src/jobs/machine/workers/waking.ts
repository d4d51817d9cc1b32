/**
 * Decides which workers to wake. A job is never pushed to a worker: a dead worker's session lives on for a while, and the job
 * would wait that long and lose an attempt. A notice wakes the worker, and the worker takes the job with a command.
 * @module
 */
import type { SessionId } from "../../../protocol/session.ts";
import type { Execution } from "../execution.ts";
import { WAKE_TIMEOUT_MS } from "../limits.ts";
import { firstRows } from "../state/indexes.ts";
import type { JobQueue } from "../state/queue.ts";
import type { Worker } from "../state/rows.ts";
import { nextJob, roomOf } from "./starting.ts";

/**
 * Wakes one idle worker for each job that may start, the longest idle first. Every log entry that may let a job start calls this
 * last. So while an idle worker could take a job, its queue also has a woken worker with a timer.
 */
export function wakeForJobs(execution: Execution, name: string): void {
  const queue = execution.tables.queues.get(name);
  if (queue === undefined || queue.workers.idle.size === 0) return;
  wakeIdle(execution, queue, Math.min(queue.ready.startable, roomOf(queue, execution.date)) - queue.workers.woken.size);
}

/** The session has ended the retry of a lost attempt, so its workers of any queue may take the next. */
export function wakeForLostAttempts(execution: Execution, session: SessionId): void {
  const queues = Array.from(execution.tables.session(session).workers.values(), ({ queue }) => queue);
  for (const queue of new Set(queues.sort())) wakeForJobs(execution, queue);
}

export function wakeAll(execution: Execution, { workers }: JobQueue): void {
  for (const [, worker] of [...workers.idle, ...workers.woken, ...workers.busy]) wake(execution, worker);
}

function wakeIdle(execution: Execution, queue: JobQueue, count: number): void {
  const canTake = (worker: Worker): boolean => nextJob(execution.tables, queue, worker) !== undefined;
  for (const worker of firstRows(queue.workers.idle, count, canTake)) wake(execution, worker);
}

/** Makes the worker call `work`. */
export function wake({ tables, date, notify }: Execution, worker: Worker): void {
  notify(worker.session, { type: "wake", worker: worker.number });
  if (worker.state === "idle") tables.writeWorker(worker, { ...worker, state: "woken", at: date + WAKE_TIMEOUT_MS });
}

/** A woken worker has not called. If it is only slow, it will still call, because it has the notice or gets a `resync`. */
export function onWakeTimeout(execution: Execution, worker: Worker): void {
  execution.tables.writeWorker(worker, { ...worker, state: "busy" });
  const queue = execution.tables.queueOf(worker);
  if (roomOf(queue, execution.date) > 0) wakeIdle(execution, queue, Infinity);
}
