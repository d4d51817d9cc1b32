/**
 * What sessions do and hold: workers with their attempts, and the jobs whose outcomes a client waits for.
 * @module
 */

import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { FollowAnswer, FollowInput, WorkInput, WorkReply } from "../calls.ts";
import type { ProgressReport } from "../control-calls.ts";
import type { Execution } from "../execution.ts";
import { nextToCancel } from "../journal/deferred.ts";
import { Journal } from "../journal/journal.ts";
import { resume } from "../journal/suspension.ts";
import { stepValuesOf } from "../legacy/checkpoints.ts";
import { cancel } from "../lifecycle.ts";
import {
  JOB_WRITE_COST,
  MAX_CONCURRENCY,
  MAX_FOLLOWERS_PER_JOB,
  MAX_FOLLOWS,
  MAX_FOLLOWS_PER_SESSION,
  MAX_NOTE_LENGTH,
  MAX_PROGRESS_BYTES,
  MAX_REPLY_BYTES,
  MAX_WORKERS_PER_SESSION,
  UNFOLLOW_COST,
} from "../limits.ts";
import { isHeldBack } from "../quota/thresholds.ts";
import { checkQueueLimit, refusal } from "../refusals.ts";
import { outcomeOf, outcomeOfDeleted } from "../retention.ts";
import { offerSchedules } from "../schedules.ts";
import { isStaged, unstageAll } from "../staging.ts";
import { decode, lengthOf, tryEncode } from "../state/encoded.ts";
import type { JobQueue } from "../state/queue.ts";
import {
  defined,
  holderOf,
  isFinished,
  isStopping,
  type Job,
  levelOf,
  NO_EXTRAS,
  type SessionEnd,
  sizeOf,
  type Worker,
  withExtras,
  workerKey,
} from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { withUndoOrder } from "../undoing.ts";
import { beginAttempt, endAttempt, handBack, type Loss, loseAttempt } from "./attempts.ts";
import { DETAIL_BYTES, detailsOf, takeUnreported, wantsDetails } from "./hand-over.ts";
import { freeKey, keepKeys, keptKeysOf } from "./kept-keys.ts";
import { withStarts } from "./rate.ts";
import { freeSlotsOf, nextJob } from "./starting.ts";
import { wakeForJobs, wakeForLostAttempts } from "./waking.ts";

/** As for locks, a token is the entry's seqno times 2^24, plus a number within the entry. */
const TOKEN_SHIFT = 24n;
const HELD_OUTCOME_BYTES = 200 + MAX_NOTE_LENGTH;

export function work(execution: Execution, session: SessionId, input: WorkInput): WorkReply {
  const { tables, date } = execution;
  const { queue, worker: number, leave = false, host, level } = input;
  const key = workerKey(session, number);
  const old = tables.workers.get(key);
  if (old === undefined && !leave) checkWorkerLimits(tables, session, queue);
  // The caller's rights were checked against `queue` only, so we refuse a worker of another queue.
  if (old !== undefined && old.queue !== queue) throw refusal({ code: "WorkerOfOtherQueue" });

  if (tables.openCancels.size > 0 && (tables.openCancels.get(queue) ?? date) < date) tables.openCancels.delete(queue);
  const retriedLost = tables.sessions.get(session)?.retriedLost.size ?? 0;
  const kept = input.keeps && keepKeys(execution, session, input);
  const refused = record(execution, key, input);
  if (leave) {
    if (old !== undefined) removeWorker(execution, old, { error: "the worker closed before the attempt ended" });
    if (retriedLost > 0) wakeForLostAttempts(execution, session);
    const version = execution.rules.namesOvertakenOutcomes && { version: execution.rules.version };
    return { jobs: [], isIdle: false, ...refused, cancelled: [], due: [], date, ...(kept && { kept }), ...version };
  }
  enrol(execution, session);
  if (input.salt !== undefined) tables.salt ??= { text: input.salt, afterOrder: tables.lastOrder };
  if (input.running !== undefined) {
    const running = new Set(input.running);
    for (const job of eachHeld(tables, key))
      if (!running.has(tokenOf(job))) loseAttempt(execution, job, { error: "the worker never received the job", host });
  }

  const held = tables.heldBy(key);
  const indexes = tables.queues.get(queue);
  const failed = indexes && wantsDetails(input) ? takeUnreported(execution, indexes, input) : undefined;
  // The failures may fill the reply. The worker is then not idle, and so calls again.
  const wanted = failed === undefined ? Math.min(input.take, MAX_CONCURRENCY - held.length) : 0;
  const jobs = indexes
    ? take(execution, session, input, indexes, Math.min(wanted, shareOf(execution, indexes, old)))
    : [];
  const hasMore = (): boolean =>
    indexes !== undefined &&
    freeSlotsOf(indexes, date) > 0 &&
    nextJob(tables, indexes, { session, host, level }) !== undefined;
  const isIdle = jobs.length < wanted && !hasMore();
  const state = isIdle ? "idle" : "busy";
  const warns = old?.isWarned === undefined && indexes !== undefined && isHeldBack(tables, indexes);
  const isWarned = warns || (tables.shortage && old?.isWarned);
  if (state !== old?.state || host !== old.host || level !== old.level || isWarned !== old.isWarned)
    tables.writeWorker(old, {
      session,
      number,
      queue,
      state,
      at: 0,
      order: tables.nextOrder(),
      ...defined({ host, level, isWarned }),
    });
  if (retriedLost > 0) wakeForLostAttempts(execution, session);
  else wakeForJobs(execution, queue);
  const cancelled = inOrder(held.filter(isStopping)).map(tokenOf);
  const reply = { jobs, isIdle, ...refused, cancelled, due: offerSchedules(execution, queue), date };
  if (!execution.rules.announcesVersion) return reply;
  const journals = inOrder(held.filter(({ extras }) => extras.journal !== undefined)).map(
    (job) => [tokenOf(job), job.extras.journal!.length] as const,
  );
  return {
    ...reply,
    version: execution.rules.version,
    ...(journals.length > 0 && { journals }),
    ...(failed && { failed }),
    ...(warns && { isHeldBack: true }),
  };
}

/** Records a worker's progress and outcomes. */
function record(
  execution: Execution,
  key: string,
  { queue, progress = [], outcomes, host }: WorkInput,
): Pick<WorkReply, "stale" | "notDone"> {
  const { tables } = execution;
  const jobOf = ({ id, token }: ProgressReport): Job | undefined => {
    const job = tables.job(queue, id);
    return job?.holder?.token === token && job.holder.worker === key ? job : undefined;
  };
  for (const report of progress) {
    const job = jobOf(report);
    const value = tryEncode(report.value);
    if (job !== undefined && value !== undefined && value.length <= MAX_PROGRESS_BYTES)
      tables.writeJob({ ...job, extras: withExtras(job.extras, { progress: value }) });
  }
  const stale: bigint[] = [];
  const notDone: bigint[] = [];
  for (const outcome of outcomes) {
    const job = jobOf(outcome);
    if (outcome.next?.type === "resume")
      resume(execution, tables.job(queue, outcome.id), outcome.token, outcome.next.ms);
    else if (job === undefined) stale.push(outcome.token);
    else if (!endAttempt(execution, job, outcome, host) && outcome.ok) notDone.push(outcome.token);
    // A worker does not learn whether its result was used.
    if (outcome.parts !== undefined && isStaged(tables, queue, outcome.parts))
      tables.largeValues.unstage(outcome.parts.id);
  }
  return notDone.length > 0 && execution.rules.namesOvertakenOutcomes ? { stale, notDone } : { stale };
}

/** The first worker to call must leave a part of a burst to the others that were woken for it. */
function shareOf({ rules }: Execution, { ready, workers }: JobQueue, caller: Worker | undefined): number {
  const takers = workers.woken.size + (caller?.state === "woken" ? 0 : 1);
  return rules.sharesBursts ? Math.ceil(ready.unstopped / takers) : Infinity;
}

function take(
  execution: Execution,
  session: SessionId,
  input: WorkInput,
  queue: JobQueue,
  wanted: number,
): WorkReply["jobs"] {
  const { tables, date } = execution;
  const { host, level, maxBytes = MAX_REPLY_BYTES } = input;
  const worker = workerKey(session, input.worker);
  const count = Math.min(wanted, freeSlotsOf(queue, date));
  const taken: WorkReply["jobs"][number][] = [];
  for (let bytes = 0; taken.length < count;) {
    const job = nextJob(tables, queue, { session, host, level });
    if (job === undefined) break;
    const cancelled = nextToCancel(tables, job);
    if (cancelled !== undefined) {
      // The worker is then not idle, and so calls again.
      if (execution.budget <= 0) break;
      execution.budget -= 2 * JOB_WRITE_COST;
      cancel(execution, cancelled);
      continue;
    }
    bytes += sizeOf(job) + (wantsDetails(input) ? DETAIL_BYTES : 0);
    if (bytes > maxBytes && taken.length > 0) break;
    const token = (BigInt(execution.seqno) << TOKEN_SHIFT) + BigInt(taken.length);
    const running = beginAttempt(execution, withUndoOrder(execution, job, level), worker, token);
    const { id, data, key, attempt, slot, extras } = running;
    const [journal, journalBytes = 0] = extras.journal
      ? new Journal(tables, running).page(0, maxBytes - bytes, date)
      : [];
    bytes += journalBytes;
    const plain = { id, data: decode(data), key, attempt, token, slot };
    if (wantsDetails(input)) Object.assign(plain, detailsOf(tables, running));
    const { group, timeLimitMs, buffers, trace } = extras;
    if (extras === NO_EXTRAS) taken.push(plain);
    else
      taken.push({
        ...plain,
        ...defined({
          group,
          timeLimitMs,
          buffers,
          parts: extras.dataParts,
          trace,
          steps: stepValuesOf(job),
          journal,
          patienceMs: job.extras.patienceMs,
        }),
      });
  }
  if (queue.settings?.limits.rate && taken.length > 0)
    tables.writeSettings(input.queue, withStarts(queue.settings, date, taken.length));
  if (!wantsDetails(input) || queue.ready.unstopped === 0) return taken;
  return taken.map((job) => (job.patienceMs === undefined ? job : { ...job, hasBacklog: true }));
}

/** Answers for the first ids, as many as fit into the reply. */
export function follow(execution: Execution, session: SessionId, input: FollowInput): FollowAnswer[] {
  const { tables } = execution;
  const answers: FollowAnswer[] = [];
  let bytes = 0;
  for (const id of input.ids) {
    const job = tables.job(input.queue, id);
    if (job !== undefined && !isFinished(job.state)) {
      answers.push(addFollower(execution, job, session) ? "followed" : "tooManyFollowers");
      continue;
    }
    const ref = { queue: input.queue, id };
    const held = tables.heldResults.find(ref, session);
    const found = held
      ? { outcome: held, bytes: HELD_OUTCOME_BYTES }
      : job
        ? { outcome: outcomeOf(job), bytes: sizeOf(job) - lengthOf(job.data) }
        : outcomeOfDeleted(execution, ref);
    bytes += found?.bytes ?? 0;
    if (found !== undefined && bytes > (input.maxBytes ?? MAX_REPLY_BYTES) && answers.length > 0) break;
    answers.push(found?.outcome ?? "missing");
    if (found?.outcome.parts !== undefined && held === undefined)
      tables.heldResults.hold(ref, found.outcome, [session], tables.nextOrder(), execution.date);
  }
  return answers;
}

/** The caller of `follow` learns nothing before its job ends, so the call can share the commit of a worker's call. */
export function followCanWait(tables: Tables, input: unknown): boolean {
  const { queue, ids } = Object(input) as Readonly<Record<string, unknown>>;
  if (typeof queue !== "string" || !Array.isArray(ids) || ids.length !== 1 || typeof ids[0] !== "string") return false;
  const job = tables.job(queue, ids[0]);
  return job !== undefined && !isFinished(job.state);
}

/** From now on `notices` lists a `resync` for the session. Whatever enters that list must also be sent once. */
function enrol({ tables, notify }: Execution, session: SessionId): void {
  if (tables.sessions.has(session)) return;
  tables.session(session);
  notify(session, { type: "resync" });
}

function addFollower(execution: Execution, job: Job, session: SessionId): boolean {
  const { tables } = execution;
  if (job.followers.includes(session)) return true;
  enrol(execution, session);
  const hasCapacity =
    job.followers.length < MAX_FOLLOWERS_PER_JOB &&
    tables.follows < MAX_FOLLOWS &&
    tables.session(session).followed.size < MAX_FOLLOWS_PER_SESSION;
  if (hasCapacity) tables.growJob({ ...job, followers: job.followers.concat(session) });
  return hasCapacity;
}

export function endSession(execution: Execution, session: SessionId, isLost: boolean): void {
  const { tables } = execution;
  unstageAll(execution, session);
  tables.heldResults.releaseAll(session);
  const index = tables.sessions.get(session);
  if (index === undefined) return;
  const held = [...index.workers.keys()].reduce(
    (sum, number) => sum + tables.heldBy(workerKey(session, number)).length,
    0,
  );
  clearSession(execution, session, { isLost, held });
}

/** Frees what an ended session has, and leaves to the ticks what exceeds the budget. */
export function clearSession(execution: Execution, session: SessionId, end: SessionEnd): void {
  const { tables } = execution;
  const index = tables.session(session);
  const followed = [...index.followed];
  // Each write touches only its own job, so the order matters only if some must wait.
  if (followed.length * UNFOLLOW_COST > execution.budget) followed.sort();
  for (const key of followed) {
    if (execution.budget <= 0) return void tables.endedSessions.set(session, end);
    execution.budget -= UNFOLLOW_COST;
    const job = tables.jobByKey(key) as Job;
    tables.writeJob({ ...job, followers: job.followers.filter((follower) => follower !== session) });
  }
  for (const row of keptKeysOf(tables, session)) {
    if (execution.budget <= 0) return void tables.endedSessions.set(session, end);
    execution.budget -= JOB_WRITE_COST;
    freeKey(execution, row);
  }
  const error = end.isLost ? "the worker's session expired" : "the worker's client closed before the attempt ended";
  const suspects = end.isLost && execution.rules.isolatesLostAttempts ? end.held : undefined;
  for (const number of [...index.workers.keys()].sort((a, b) => a - b)) {
    if (execution.budget <= 0) return void tables.endedSessions.set(session, end);
    execution.budget -= JOB_WRITE_COST * tables.heldBy(workerKey(session, number)).length;
    removeWorker(execution, index.workers.get(number) as Worker, { error, suspects });
  }
  tables.sessions.delete(session);
  tables.endedSessions.delete(session);
}

/** Programs with a worker of version 1 were promised that an attempt counts even if the worker closes in good order. */
function removeWorker(execution: Execution, worker: Worker, loss: Loss): void {
  const { session, number, host, queue } = worker;
  execution.tables.writeWorker(worker, undefined);
  for (const job of eachHeld(execution.tables, workerKey(session, number))) {
    if (levelOf(worker) > 1 && loss.suspects === undefined) handBack(execution, job);
    else loseAttempt(execution, job, { ...loss, host });
  }
  wakeForJobs(execution, queue);
}

function checkWorkerLimits(tables: Tables, session: SessionId, queue: string): void {
  checkQueueLimit(tables, queue);
  if ((tables.sessions.get(session)?.workers.size ?? 0) >= MAX_WORKERS_PER_SESSION)
    throw refusal({ code: "TooManyWorkers", max: MAX_WORKERS_PER_SESSION });
}

/** Reads each row when its turn comes, because the end of a child changes its parent. */
function* eachHeld(tables: Tables, worker: string): Generator<Job> {
  for (const { queue, id } of inOrder(tables.heldBy(worker))) yield tables.job(queue, id)!;
}

function inOrder(jobs: Job[]): Job[] {
  return jobs.sort((a, b) => a.order - b.order);
}

function tokenOf(job: Job): bigint {
  return holderOf(job).token;
}
