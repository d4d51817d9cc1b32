/**
 * The queries and gauges of the jobs machine.
 * @module
 */

import type { Gauge, QueryContext } from "../../../kernel/machine/definitions/definition.ts";
import { encodeShortLived } from "../../../kernel/protocol/codec/values.ts";
import type { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import type {
  FoundSchedule,
  JobCounts,
  JobInfo,
  JobPage,
  JobRef,
  ListInput,
  NamePage,
  NamePageInput,
  QueueInfo,
  ScheduleInfo,
  WorkerInfo,
} from "./calls.ts";
import type { QueuePageInput, Watched } from "./control-calls.ts";
import { wholeDateOf } from "./execution.ts";
import { explanationOf } from "./explaining.ts";
import { journalInfoOf, withTimeline } from "./journal/timeline.ts";
import { projectedIdBytes } from "./kept-ids.ts";
import { NONE_FINISHED } from "./lifecycle.ts";
import {
  DEFAULT_PAGE_JOBS,
  JOB_STATES,
  MAX_NAME_LENGTH,
  MAX_QUEUES,
  MAX_REPLY_BYTES,
  MAX_SCHEDULES,
  MAX_SEARCHED_JOBS,
  SHOWN_STEPS,
} from "./limits.ts";
import { inspect, matches, mayAwait, searchCostOf } from "./matching.ts";
import { isHeldBack } from "./quota/thresholds.ts";
import { outcomeOfDeleted } from "./retention.ts";
import { attemptsOf } from "./retry-policy.ts";
import { declarationFingerprintOf, dueSlotsOf } from "./schedules.ts";
import { decode } from "./state/encoded.ts";
import { firstOf } from "./state/indexes.ts";
import { type JobQueue, positionOf } from "./state/queue.ts";
import { finishedRecently } from "./state/recent.ts";
import { byState, defined, isDropped, type Job, type Schedule, sizeOf, tagsSize } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";

/** An upper bound on the encoded size of a queue, or of a schedule without its data. */
const QUEUE_BYTES = 3 * MAX_NAME_LENGTH + 200;
/** What a paused group takes in a reply, without its name. It also keeps the page short. */
const NAME_BYTES = 64;
const SCHEDULE_BYTES = 5 * QUEUE_BYTES;

export function findJob(
  tables: Tables,
  { queue, id }: JobRef,
  { maxReplyBytes = Infinity }: QueryContext,
): JobInfo | undefined {
  const job = tables.job(queue, id);
  if (job === undefined) return undefined;
  const { dataParts, resultParts } = job.extras;
  const info = { ...infoOf(tables, job), ...journalInfoOf(tables, job), ...defined({ dataParts, resultParts }) };
  return withTimeline(tables, job, info, maxReplyBytes);
}

/** Runs again only when the job is written, so it leaves out `heldBy`, which other jobs change. */
export function watchJob(tables: Tables, ref: JobRef, ctx: QueryContext): Watched {
  const found = findJob(tables, ref, ctx);
  if (found === undefined) return watchDeleted(tables, ref, wholeDateOf(ctx));
  const { heldBy, heldByAncestor, dataParts, resultParts, ...job } = found;
  return { job };
}

function watchDeleted(tables: Tables, { queue, id }: JobRef, date: number): Watched {
  if (!tables.rules.remembersJobs) return { outcome: tables.recentOutcomes.find(queue, id)?.outcome };
  const found = outcomeOfDeleted({ tables, date }, { queue, id });
  if (found === undefined) return {};
  const { outcome, remains } = found;
  const at = Math.min(found.at, date);
  const unknown = { data: undefined, key: undefined, slot: undefined, attempts: outcome.attempt, addedAt: at, at };
  return { outcome, remains: { queue, id, ...unknown, ...remains } };
}

function infoOf(tables: Tables, job: Job): JobInfo {
  const { queue, id, state, key, attempt, addedAt, at, slot, error, extras } = job;
  const attempts = attemptsOf(tables, job);
  const { priority, group, timeLimitMs, debounceId, awaits, buffers, resultBuffers } = extras;
  const [data, result, progress] = [job.data, job.result, extras.progress].map(decode);
  const failures = extras.failures?.map(decode) as JobInfo["failures"];
  const steps = extras.steps?.slice(-SHOWN_STEPS).map(({ name, at }) => ({ name, at }));
  return {
    ...{ queue, id, state, data, key, attempt, attempts, addedAt, at, slot, result, error },
    ...defined({ priority, group, timeLimitMs, debounceId, progress, failures, steps, awaits, buffers, resultBuffers }),
    ...(extras.tags && { tags: extras.tags }),
    ...defined({ dataBytes: extras.dataParts?.bytes, resultBytes: extras.resultParts?.bytes }),
    ...(isDropped(job) && { isDropped: true, ...defined({ finishedSteps: extras.finishedSteps }) }),
    ...explanationOf(tables, job),
  };
}

/** A due slot counts as waiting, or a worker that stops at an empty queue would never see its job. */
export function countsOf(tables: Tables, name: string, date: number): JobCounts {
  const counts = byState((state) => tables.queues.get(name)?.jobs[state].size ?? 0);
  return { ...counts, waiting: counts.waiting + dueSlotsOf(tables, name, date) };
}

/** A cursor is `STATE:AT:ORDER` of the first job of the next page, with the state's index in `JOB_STATES`. */
export function listJobs(tables: Tables, input: ListInput): JobPage {
  const { queue, state, after, limit = DEFAULT_PAGE_JOBS, newestFirst = false, search = "" } = input;
  const [firstState = 0, at = 0, order = 0] = after?.split(":").map(Number) ?? [];
  const jobs: JobInfo[] = [];
  let bytes = 0;
  let searched = 0;
  for (const [index, each] of JOB_STATES.entries()) {
    if (index < firstState || (state ?? each) !== each) continue;
    if (input.awaits !== undefined && !mayAwait(each)) continue;
    const from = index === firstState && after !== undefined ? { at, order } : undefined;
    const rows = tables.queues.get(queue)?.jobs[each];
    for (const handle of (newestFirst ? rows?.descending(from) : rows?.ascending(from)) ?? []) {
      const isWanted =
        matches(tables.store, handle, each, input) && (search === "" || tables.store.idOf(handle).includes(search));
      const row = isWanted ? tables.store.read(handle) : undefined;
      const [isMatch, cost] = row === undefined ? [false, 0] : inspect(tables, row, input);
      const job = isMatch ? row : undefined;
      const journalInfo = job && journalInfoOf(tables, job);
      if (job !== undefined)
        bytes += sizeOf(job) + encodedSizeOf(journalInfo) + encodedSizeOf(explanationOf(tables, job));
      const isFull = job !== undefined && (jobs.length === limit || (bytes > MAX_REPLY_BYTES && jobs.length > 0));
      if (isFull || searched >= MAX_SEARCHED_JOBS) {
        const position = positionOf(tables.store.read(handle));
        return { jobs, next: `${index}:${position.at}:${position.order}` };
      }
      searched += searchCostOf(each, input) + cost;
      if (job !== undefined) jobs.push({ ...infoOf(tables, job), ...journalInfo });
    }
  }
  return { jobs, next: undefined };
}

function encodedSizeOf(part: object | undefined): number {
  return part === undefined ? 0 : encodeShortLived(part).length;
}

export function listWorkers(tables: Tables, { queue, after }: QueuePageInput): NamePage<WorkerInfo> {
  return pageOf(tables.workers, after?.replace("/", "\0"), ({ queue: own, session, number, host }, key) => {
    if (own !== queue) return undefined;
    const worker = { name: `${session}/${number}`, session, host, running: tables.heldCountOf(key) };
    return [worker, encodedSizeOf(worker)];
  });
}

export function listPausedGroups(
  tables: Tables,
  { queue, after }: QueuePageInput,
): NamePage<{ readonly name: string }> {
  const groups = tables.queues.get(queue)?.pausedGroups;
  if (groups === undefined) return { items: [], next: undefined };
  return pageOf(groups, after, (_, name) => [{ name }, NAME_BYTES + 3 * name.length]);
}

export function listQueues(tables: Tables, input: NamePageInput | undefined, ctx: QueryContext): NamePage<QueueInfo> {
  return pageOf(tables.queues, input?.after, (_, name) =>
    ctx.mayRead?.(name) === false ? undefined : [findQueue(tables, name, ctx)!, 2 * QUEUE_BYTES],
  );
}

export function findQueue(tables: Tables, name: string, ctx: QueryContext): QueueInfo | undefined {
  const queue = tables.queues.get(name);
  if (queue === undefined) return undefined;
  const date = wholeDateOf(ctx);
  const ageOf = (job: Job | undefined): number => Math.max(0, date - (job?.at ?? date));
  return {
    name,
    counts: countsOf(tables, name, date),
    workers: workersOf(queue),
    oldestDueMs: Math.max(0, date - oldestDueAt(queue)),
    oldestRunningMs: ageOf(queue.jobs.running.firstJob()),
    oldestBlockedMs: ageOf(queue.jobs.blocked.firstJob()),
    failedAttempts: tables.failedAttempts.get(name) ?? 0,
    finished: tables.finished.get(name) ?? NONE_FINISHED,
    ...(queue.pausedGroups !== undefined && { pausedGroups: queue.pausedGroups.size }),
    lastFailedAt: queue.jobs.failed.lastJob()?.at,
    needNewerWorker: needNewerWorker(queue),
    bytes: queue.bytes,
    isPaused: queue.settings?.isPaused ?? false,
    limits: queue.settings?.limits ?? {},
    ...(isHeldBack(tables, queue) && { isHeldBack: true }),
  };
}

function workersOf({ workers }: JobQueue): number {
  return workers.idle.size + workers.woken.size + workers.busy.size;
}

function needNewerWorker(queue: JobQueue): number {
  const level = queue.workersByLevel.findLastIndex((count) => count > 0);
  return level < 0 ? 0 : queue.ready.needingMoreThan(level);
}

export function listSchedules(
  tables: Tables,
  input: NamePageInput | undefined,
  ctx: QueryContext,
): NamePage<ScheduleInfo> {
  return pageOf(tables.schedules, input?.after, (row) =>
    ctx.mayRead?.(row.queue) === false
      ? undefined
      : [scheduleInfoOf(row), SCHEDULE_BYTES + row.dataBytes + tagsSize(row)],
  );
}

export function findSchedule(tables: Tables, name: string, ctx: QueryContext): FoundSchedule {
  const row = tables.schedules.get(name);
  const isVisible = row !== undefined && ctx.mayRead?.(row.queue) !== false;
  return {
    date: wholeDateOf(ctx),
    schedule: isVisible ? scheduleInfoOf(row) : undefined,
    ...(isVisible && tables.rules.checksEdits && { fingerprint: declarationFingerprintOf(row) }),
    ...(!tables.rules.omitsTrackingFlag && { tracksSchedules: true }),
  };
}

export function gaugesOf(tables: Tables, date: number | undefined): Gauge[] {
  let oldest = Infinity;
  let awaitingNewerWorker = 0;
  for (const [, queue] of tables.queues) {
    if (queue.settings?.isPaused !== true) oldest = Math.min(oldest, oldestDueAt(queue));
    awaitingNewerWorker += needNewerWorker(queue);
  }
  return [
    ...JOB_STATES.map((state) => ({ name: state, value: tables.counts[state] })),
    { name: "oldest_due_seconds", value: Math.max(0, Math.floor(((date ?? 0) - oldest) / 1000)) },
    { name: "workers", value: tables.workers.size },
    { name: "queues", value: tables.queues.size, limit: MAX_QUEUES },
    { name: "schedules", value: tables.schedules.size, limit: MAX_SCHEDULES },
    { name: "dropped", value: tables.dropped },
    { name: "need_newer_worker", value: awaitingNewerWorker },
    { name: "finished_last_minute", value: finishedRecently(tables.finishCounts, date ?? 0) },
    { name: "projected_id_bytes", value: projectedIdBytes(tables, date ?? 0) },
  ];
}

/** A slot counts too, because without a worker it never becomes a job. */
function oldestDueAt(queue: JobQueue): number {
  const { dueSchedules, offeredSchedules } = queue;
  const slots = [dueSchedules, offeredSchedules].map((index) => firstOf(index)?.nextAt ?? Infinity);
  return Math.min(oldestWaiting(queue)?.at ?? Infinity, ...slots);
}

/** A paused group must not raise an alert. Its jobs can be too many to pass over, so the next to start stands in. */
function oldestWaiting({ jobs, pausedGroups, ready }: JobQueue): Job | undefined {
  const job = jobs.waiting.firstJob();
  if (!pausedGroups?.has(job?.extras.group ?? "")) return job;
  return ready.next({ level: 6, lostAttempts: 1, onlyBegun: false });
}

function scheduleInfoOf({
  dataBytes,
  order,
  isDue,
  isOffered,
  remindAt,
  lastJob,
  resumeAt,
  ...info
}: Schedule): ScheduleInfo {
  return { ...info, data: decode(info.data) };
}

/** `show` returns a row's item and size, or `undefined` to leave the row out. */
function pageOf<Row, Item extends { readonly name: string }>(
  table: VersionedMap<string, Row>,
  after: string | undefined,
  show: (row: Row, name: string) => readonly [Item, number] | undefined,
): NamePage<Item> {
  const items: Item[] = [];
  let bytes = 0;
  for (const [name, row] of table.entries(after)) {
    const shown = name === after ? undefined : show(row, name);
    if (shown === undefined) continue;
    bytes += shown[1];
    if (bytes > MAX_REPLY_BYTES && items.length > 0) return { items, next: items.at(-1)?.name };
    items.push(shown[0]);
  }
  return { items, next: undefined };
}
