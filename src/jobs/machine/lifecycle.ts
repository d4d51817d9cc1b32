/**
 * How a job moves between its states, from `add` to its deletion.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type {
  Added,
  AddInput,
  AttemptOutcome,
  FinishedState,
  JobOutcome,
  JobRef,
  PruneInput,
  RunOptions,
} from "./calls.ts";
import {
  DEFAULT_ATTEMPTS,
  DEFAULT_BACKOFF_MS,
  MAX_BATCH,
  MAX_DOUBLED_BACKOFF_MS,
  MAX_NOTICE_RESULT_BYTES,
  MAX_RESULT_BYTES,
  RETAINED_BYTES,
  RETAINED_JOBS,
} from "./limits.ts";
import { checkData, checkRoomForQueue, storedSize } from "./refusals.ts";
import { type Holder, isFinished, type Job } from "./rows.ts";
import type { Step } from "./step.ts";
import type { JobQueue, Tables } from "./tables.ts";
import { wake, wakeForJobs } from "./waking.ts";

/** What differs between new jobs. */
export interface NewJob extends JobRef, RunOptions {
  readonly data?: unknown;
  readonly dataBytes: number;
  readonly at: number;
  readonly slot: number | undefined;
}

const NO_FOLLOWERS: readonly SessionId[] = [];

export function add(step: Step, input: AddInput): Added {
  const { queue, data, key, attempts, backoffMs, id = `@${step.seqno}`, delayMs = 0 } = input;
  const dataBytes = checkData(data);
  checkRoomForQueue(step.tables, queue);
  const at = Math.max(step.date, Math.ceil(input.at ?? step.date + delayMs));
  const added = insert(step, { queue, id, data, dataBytes, key, attempts, backoffMs, at, slot: undefined });
  wakeForJobs(step, queue);
  return { id, added };
}

/** Returns false if the id is taken. */
export function insert(step: Step, fields: NewJob): boolean {
  const { tables, date } = step;
  const { queue, id, key, at } = fields;
  if (tables.job(queue, id) !== undefined) return false;
  tables.writeJob(undefined, {
    at,
    order: tables.nextOrder(),
    queue,
    id,
    state: isKeyTaken(tables, queue, key) ? "blocked" : stateAt(at, date),
    data: fields.data,
    dataBytes: fields.dataBytes,
    key,
    attempt: 0,
    attempts: fields.attempts ?? DEFAULT_ATTEMPTS,
    backoffMs: Math.ceil(fields.backoffMs ?? DEFAULT_BACKOFF_MS),
    addedAt: date,
    slot: fields.slot,
    holder: undefined,
    result: undefined,
    resultBytes: 0,
    error: undefined,
    followers: NO_FOLLOWERS,
  });
  return true;
}

export function beginAttempt({ tables, date }: Step, job: Job, worker: string, token: bigint): Job {
  const holder: Holder = { worker, token, dueAt: job.at };
  return tables.writeJob(job, { ...job, state: "running", at: date, attempt: job.attempt + 1, holder });
}

/** The worker has reported how the job's current attempt ended. */
export function endAttempt(step: Step, job: Job, { ok, result, error }: AttemptOutcome): void {
  if (job.state === "cancelled") return releaseCancelled(step, job);
  if (!ok) {
    const at = step.date + backoffOf(job);
    return failAttempt(step, job, error ?? "", { state: stateAt(at, step.date), at });
  }
  const resultBytes = storedSize(result) ?? Infinity;
  const stored =
    resultBytes <= MAX_RESULT_BYTES
      ? { result, resultBytes, error }
      : { error: "the result is too large or nested too deeply" };
  finish(step, job, { ...job, ...stored, state: "done", holder: undefined });
}

/** The worker is gone. The job gets no backoff, because it has already waited for the worker's session to end. */
export function loseAttempt(step: Step, job: Job, reason: string): void {
  if (job.state === "cancelled") releaseCancelled(step, job);
  else failAttempt(step, job, reason, { state: "waiting", at: (job.holder as Holder).dueAt });
}

export function cancel(step: Step, { queue, id }: JobRef): boolean {
  const job = step.tables.job(queue, id);
  if (job === undefined || isFinished(job.state)) return false;
  finish(step, job, { ...job, state: "cancelled" });
  const worker = job.holder && step.tables.workers.get(job.holder.worker);
  if (worker !== undefined) wake(step, worker);
  wakeForJobs(step, queue);
  return true;
}

/** Gives a failed or cancelled job a new set of attempts, after the other jobs of its key. */
export function retry(step: Step, { queue, id }: JobRef): boolean {
  const { tables, date } = step;
  const job = tables.job(queue, id);
  if ((job?.state !== "failed" && job?.state !== "cancelled") || job.holder !== undefined) return false;
  const state = isKeyTaken(tables, queue, job.key) ? "blocked" : "waiting";
  tables.writeJob(job, { ...job, state, at: date, order: tables.nextOrder(), attempt: 0 });
  wakeForJobs(step, queue);
  return true;
}

/** Deletes a finished job, which frees its id. */
export function remove({ tables }: Step, { queue, id }: JobRef): boolean {
  const job = tables.job(queue, id);
  if (job === undefined || !isFinished(job.state) || job.holder !== undefined) return false;
  tables.writeJob(job, undefined);
  return true;
}

/** Deletes the oldest finished jobs of a state, up to one batch, and returns how many. */
export function prune({ tables }: Step, { queue, state }: PruneInput): number {
  const jobs: Job[] = [];
  for (const [, job] of tables.queues.get(queue)?.jobs[state] ?? [])
    if (job.holder === undefined && jobs.push(job) === MAX_BATCH) break;
  for (const job of jobs) tables.writeJob(job, undefined);
  return jobs.length;
}

/** A delayed job has become due, or a finished job has been retained long enough. */
export function onJobTimer(step: Step, job: Job): void {
  step.tables.writeJob(job, job.state === "delayed" ? { ...job, state: "waiting" } : undefined);
  wakeForJobs(step, job.queue);
}

export function outcomeOf({ state, attempt, result, error }: Job): JobOutcome {
  return { state: state as FinishedState, attempt, result, error };
}

/** A job that will be retried keeps its `order`, so the later jobs of its key stay blocked. */
function failAttempt(step: Step, job: Job, error: string, next: Pick<Job, "state" | "at">): void {
  if (job.attempt >= job.attempts) return finish(step, job, { ...job, state: "failed", holder: undefined, error });
  step.tables.writeJob(job, { ...job, ...next, holder: undefined, error });
}

function finish(step: Step, old: Job, ended: Job): void {
  const order = ended.holder === undefined ? step.tables.nextOrder() : old.order;
  const job = step.tables.writeJob(old, { ...ended, at: step.date, order, followers: NO_FOLLOWERS });
  for (const session of old.followers) {
    const outcome = job.resultBytes <= MAX_NOTICE_RESULT_BYTES ? outcomeOf(job) : undefined;
    step.notify(session, { type: "finished", queue: job.queue, id: job.id, outcome });
  }
  afterRelease(step, job);
}

function releaseCancelled(step: Step, job: Job): void {
  afterRelease(step, step.tables.writeJob(job, { ...job, order: step.tables.nextOrder(), holder: undefined }));
}

/** Unblocks the next job of a finished job's key, and deletes the finished jobs that exceed the queue's bounds. */
function afterRelease({ tables, date }: Step, job: Job): void {
  const queue = tables.queues.get(job.queue) as JobQueue;
  const next = job.key === undefined ? undefined : queue.firstOfKey(job.key);
  // A job that was added without a delay is due, even if the date has stepped back since.
  if (next?.state === "blocked")
    tables.writeJob(next, { ...next, state: stateAt(next.at, Math.max(date, next.addedAt)) });
  const finished = queue.jobs[job.state];
  while (finished.size > RETAINED_JOBS || queue.bytes[job.state] > RETAINED_BYTES) {
    const oldest = firstUnheld(finished);
    if (oldest === undefined) return;
    tables.writeJob(oldest, undefined);
  }
}

function firstUnheld(jobs: Iterable<[unknown, Job]>): Job | undefined {
  for (const [, job] of jobs) if (job.holder === undefined) return job;
  return undefined;
}

function isKeyTaken(tables: Tables, queue: string, key: string | undefined): boolean {
  return key !== undefined && tables.queues.get(queue)?.firstOfKey(key) !== undefined;
}

function stateAt(dueAt: number, date: number): "waiting" | "delayed" {
  return dueAt <= date ? "waiting" : "delayed";
}

function backoffOf({ backoffMs, attempt }: Job): number {
  const doubled = backoffMs * (1 << Math.min(attempt - 1, 30));
  return Math.max(backoffMs, Math.min(doubled, MAX_DOUBLED_BACKOFF_MS));
}
