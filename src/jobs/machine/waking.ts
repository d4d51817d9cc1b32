/**
 * Decides which workers to wake. A job is never pushed to a worker: a dead worker's session lives on for a while, and the job
 * would wait that long and lose an attempt. A notice wakes the worker, and the worker takes the job with a command.
 * @module
 */
import { WAKE_TIMEOUT_MS } from "./limits.ts";
import type { Worker } from "./rows.ts";
import type { Step } from "./step.ts";
import { firstOf, type JobQueue } from "./tables.ts";

/**
 * Wakes one idle worker for each waiting job, the longest idle first. Every step that may leave a job waiting calls this last.
 * So while a queue has a waiting job and an idle worker, it also has a woken worker with a timer.
 */
export function wakeForJobs(step: Step, name: string): void {
  const queue = step.tables.queues.get(name);
  if (queue === undefined) return;
  const { idle, woken } = queue.workers;
  while (idle.size > 0 && woken.size < queue.jobs.waiting.size) wake(step, firstOf(idle) as Worker);
}

export function wakeAll(step: Step, { workers }: JobQueue, states: readonly Worker["state"][]): void {
  for (const [, worker] of states.flatMap((state) => [...workers[state]])) wake(step, worker);
}

/** Makes the worker call `work`. */
export function wake({ tables, date, notify }: Step, worker: Worker): void {
  notify(worker.session, { type: "wake", worker: worker.number });
  if (worker.state === "idle") tables.writeWorker(worker, { ...worker, state: "woken", at: date + WAKE_TIMEOUT_MS });
}

/** A woken worker has not called. If it is only slow, it will still call, because it has the notice or gets a `resync`. */
export function onWakeTimeout(step: Step, worker: Worker): void {
  step.tables.writeWorker(worker, { ...worker, state: "busy" });
  const queue = step.tables.queues.get(worker.queue) as JobQueue;
  if (queue.jobs.waiting.size > 0) wakeAll(step, queue, ["idle"]);
}
