/**
 * What sessions do and hold: workers with their attempts, and the jobs whose outcomes a client waits for.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { FollowAnswer, FollowInput, TakenJob, WorkInput, WorkReply } from "./calls.ts";
import { beginAttempt, endAttempt, loseAttempt, outcomeOf } from "./lifecycle.ts";
import {
  MAX_CONCURRENCY,
  MAX_FOLLOWERS_PER_JOB,
  MAX_FOLLOWS,
  MAX_FOLLOWS_PER_SESSION,
  MAX_REPLY_BYTES,
  MAX_WORKERS_PER_SESSION,
} from "./limits.ts";
import { checkRoomForQueue, refusal } from "./refusals.ts";
import { type Holder, isFinished, type Job, sizeOf, type Worker, workerKey } from "./rows.ts";
import { dueSchedules } from "./schedules.ts";
import type { Step } from "./step.ts";
import { firstOf, type Tables } from "./tables.ts";
import { wakeForJobs } from "./waking.ts";

/** As for locks, a token is the entry's seqno times 2^24, plus a number within the entry. */
const TOKEN_SHIFT = 24n;

export function work(step: Step, session: SessionId, input: WorkInput): WorkReply {
  const { tables, date } = step;
  const { queue, worker: number, leave = false } = input;
  const key = workerKey(session, number);
  const old = tables.workers.get(key);
  if (old === undefined && !leave) checkRoomForWorker(tables, session, queue);
  // The caller's rights were checked against `queue` only.
  if (old !== undefined && old.queue !== queue) throw refusal({ code: "WorkerOfOtherQueue" });

  const stale: bigint[] = [];
  for (const outcome of input.outcomes) {
    const job = tables.job(queue, outcome.id);
    if (job?.holder?.token === outcome.token && job.holder.worker === key) endAttempt(step, job, outcome);
    else stale.push(outcome.token);
  }
  if (leave) {
    if (old !== undefined) removeWorker(step, old, "the worker closed before the attempt ended");
    return { jobs: [], isIdle: false, stale, cancelled: [], due: [], date };
  }
  enrol(step, session);
  if (input.running !== undefined) loseAttempts(step, key, "the worker never received the job", new Set(input.running));

  const held = tables.heldBy(key);
  const wanted = Math.min(input.take, MAX_CONCURRENCY - held.length);
  const jobs = take(step, key, queue, wanted, input.maxBytes ?? MAX_REPLY_BYTES);
  const isIdle = jobs.length < wanted && (tables.queues.get(queue)?.jobs.waiting.size ?? 0) === 0;
  const state = isIdle ? "idle" : "busy";
  if (state !== old?.state)
    tables.writeWorker(old, { session, number, queue, state, at: 0, order: tables.nextOrder() });
  wakeForJobs(step, queue);
  const cancelled = inOrder(held.filter((job) => job.state === "cancelled")).map(tokenOf);
  return { jobs, isIdle, stale, cancelled, due: dueSchedules(tables, queue), date };
}

function take(step: Step, worker: string, queue: string, wanted: number, maxBytes: number): TakenJob[] {
  const waiting = step.tables.queues.get(queue)?.jobs.waiting;
  const taken: TakenJob[] = [];
  for (let bytes = 0; waiting !== undefined && taken.length < wanted; ) {
    const job = firstOf(waiting);
    if (job === undefined) break;
    bytes += sizeOf(job);
    if (bytes > maxBytes && taken.length > 0) break;
    const token = (BigInt(step.seqno) << TOKEN_SHIFT) + BigInt(taken.length);
    const { id, data, key, attempt, slot } = beginAttempt(step, job, worker, token);
    taken.push({ id, data, key, attempt, token, slot });
  }
  return taken;
}

/** Answers for the first ids, as many as fit into the reply. */
export function follow(step: Step, session: SessionId, input: FollowInput): FollowAnswer[] {
  const { tables } = step;
  const answers: FollowAnswer[] = [];
  let bytes = 0;
  for (const id of input.ids) {
    const job = tables.job(input.queue, id);
    if (job === undefined) answers.push("missing");
    else if (!isFinished(job.state)) answers.push(addFollower(step, job, session) ? "followed" : "tooManyFollowers");
    else {
      bytes += sizeOf(job) - job.dataBytes;
      if (bytes > (input.maxBytes ?? MAX_REPLY_BYTES) && answers.length > 0) break;
      answers.push(outcomeOf(job));
    }
  }
  return answers;
}

/** From now on `notices` lists a `resync` for the session. Whatever enters that list must also be sent once. */
function enrol({ tables, notify }: Step, session: SessionId): void {
  if (tables.sessions.has(session)) return;
  tables.session(session);
  notify(session, { type: "resync" });
}

function addFollower(step: Step, job: Job, session: SessionId): boolean {
  const { tables } = step;
  if (job.followers.includes(session)) return true;
  enrol(step, session);
  const hasRoom =
    job.followers.length < MAX_FOLLOWERS_PER_JOB &&
    tables.follows < MAX_FOLLOWS &&
    tables.session(session).followed.size < MAX_FOLLOWS_PER_SESSION;
  if (hasRoom) tables.writeJob(job, { ...job, followers: [...job.followers, session] });
  return hasRoom;
}

export function endSession(step: Step, session: SessionId, isLost: boolean): void {
  const { tables } = step;
  const index = tables.sessions.get(session);
  if (index === undefined) return;
  // The order does not matter here, because each write touches only its own job.
  for (const key of [...index.followed]) {
    const job = tables.jobs.get(key) as Job;
    tables.writeJob(job, { ...job, followers: job.followers.filter((follower) => follower !== session) });
  }
  const reason = isLost ? "the worker's session expired" : "the worker's client closed before the attempt ended";
  for (const number of [...index.workers.keys()].sort((a, b) => a - b))
    removeWorker(step, index.workers.get(number) as Worker, reason);
  tables.sessions.delete(session);
}

function removeWorker(step: Step, worker: Worker, reason: string): void {
  step.tables.writeWorker(worker, undefined);
  loseAttempts(step, workerKey(worker.session, worker.number), reason);
  wakeForJobs(step, worker.queue);
}

function loseAttempts(step: Step, worker: string, reason: string, except?: ReadonlySet<bigint>): void {
  for (const job of inOrder(step.tables.heldBy(worker))) if (!except?.has(tokenOf(job))) loseAttempt(step, job, reason);
}

function checkRoomForWorker(tables: Tables, session: SessionId, queue: string): void {
  checkRoomForQueue(tables, queue);
  if ((tables.sessions.get(session)?.workers.size ?? 0) >= MAX_WORKERS_PER_SESSION)
    throw refusal({ code: "TooManyWorkers", max: MAX_WORKERS_PER_SESSION });
}

function inOrder(jobs: Job[]): Job[] {
  return jobs.sort((a, b) => a.order - b.order);
}

function tokenOf(job: Job): bigint {
  return (job.holder as Holder).token;
}
