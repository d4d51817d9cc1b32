/**
 * Decides which workers to wake. A job is never pushed to a worker: a dead worker's session lives on for a while, and
 * the job would wait that long and lose an attempt. A notice wakes the worker, and the worker takes the job with a
 * command.
 * @module
 */

import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { Execution } from "../execution.ts";
import { WAKE_TIMEOUT_MS } from "../limits.ts";
import { isHeldBack } from "../quota/thresholds.ts";
import { firstRows } from "../state/indexes.ts";
import type { JobQueue } from "../state/queue.ts";
import { type Worker, workerKey } from "../state/rows.ts";
import { freeSlotsOf, nextJob } from "./starting.ts";

/**
 * Wakes one idle worker for each job that may start, the longest idle first. Every log entry that may let a job start
 * calls this. So while an idle worker could take a job, its queue also has a woken worker with a timer.
 */
export function wakeForJobs(execution: Execution, name: string): void {
  if (execution.wakeUps === undefined) wakeQueue(execution, name);
  else (execution.wakeUps.queues ??= new Set()).add(name);
}

export function wakeAllQueues(execution: Execution): void {
  for (const [name] of execution.tables.queues) wakeForJobs(execution, name);
}

/** Makes the worker call `work`. */
export function wake(execution: Execution, worker: Worker): void {
  if (execution.wakeUps === undefined) wakeWorker(execution, worker);
  else (execution.wakeUps.workers ??= new Set()).add(workerKey(worker.session, worker.number));
}

/** Waking changes the rows of workers, so it waits until no function of the entry holds one. */
export function runWakeUps(execution: Execution): void {
  const { tables, wakeUps } = execution;
  if (wakeUps === undefined) return;
  for (const key of wakeUps.workers ?? []) {
    const worker = tables.workers.get(key);
    if (worker !== undefined) wakeWorker(execution, worker);
  }
  for (const name of wakeUps.queues ?? []) wakeQueue(execution, name);
}

/** The session has ended the retry of a lost attempt, so its workers of any queue may take the next. */
export function wakeForLostAttempts(execution: Execution, session: SessionId): void {
  const queues = Array.from(execution.tables.session(session).workers.values(), ({ queue }) => queue);
  for (const queue of new Set(queues.sort())) wakeForJobs(execution, queue);
}

export function wakeAll(execution: Execution, { workers }: JobQueue): void {
  for (const [, worker] of [...workers.idle, ...workers.woken, ...workers.busy]) wake(execution, worker);
}

function wakeQueue(execution: Execution, name: string): void {
  const { tables, date } = execution;
  const queue = tables.queues.get(name);
  queue?.ready.catchUp();
  if (queue === undefined || queue.workers.idle.size === 0) return;
  const count = Math.min(queue.ready.startable, freeSlotsOf(queue, date)) - queue.workers.woken.size;
  for (const worker of idleTakers(execution, queue, count)) wakeWorker(execution, worker);
  if (!isHeldBack(tables, queue)) return;
  // The reply to a worker's next call tells it why it gets no job.
  for (const worker of firstRows(queue.workers.idle, Infinity, ({ isWarned }) => !isWarned))
    wakeWorker(execution, worker);
}

function idleTakers({ tables }: Execution, queue: JobQueue, count: number): Worker[] {
  return firstRows(queue.workers.idle, count, (worker) => nextJob(tables, queue, worker) !== undefined);
}

function wakeWorker({ tables, date, notify }: Execution, worker: Worker): void {
  notify(worker.session, { type: "wake", worker: worker.number });
  if (worker.state === "idle") tables.writeWorker(worker, { ...worker, state: "woken", at: date + WAKE_TIMEOUT_MS });
}

/**
 * A woken worker has not called. If it is only slow, it will still call, because it has the notice or gets a `resync`.
 */
export function onWakeTimeout(execution: Execution, worker: Worker): void {
  execution.tables.writeWorker(worker, { ...worker, state: "busy" });
  const queue = execution.tables.queueOf(worker);
  if (freeSlotsOf(queue, execution.date) > 0)
    for (const idle of idleTakers(execution, queue, Infinity)) wake(execution, idle);
}
