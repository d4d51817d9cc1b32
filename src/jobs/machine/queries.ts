/**
 * The queries and gauges of the jobs machine.
 * @module
 */
import type { Gauge, QueryContext } from "../../machine/definition.ts";
import type { VersionedMap } from "../../util/versioned-map.ts";
import type {
  FoundSchedule,
  JobCounts,
  JobInfo,
  JobPage,
  ListInput,
  NamePage,
  NamePageInput,
  QueueInfo,
  ScheduleInfo,
} from "./calls.ts";
import { MAX_NAME_LENGTH, MAX_QUEUES, MAX_REPLY_BYTES, MAX_SCHEDULES } from "./limits.ts";
import { JOB_STATES, type Job, type Schedule, sizeOf } from "./rows.ts";
import { wholeDateOf } from "./step.ts";
import { byState, firstOf, type JobQueue, type Tables } from "./tables.ts";

const DEFAULT_PAGE_JOBS = 100;
/** An upper bound on the encoded size of a queue, or of a schedule without its data. */
const QUEUE_BYTES = 3 * MAX_NAME_LENGTH + 200;
const SCHEDULE_BYTES = 5 * QUEUE_BYTES;

export function infoOf(job: Job): JobInfo {
  const { queue, id, state, data, key, attempt, attempts, addedAt, at, slot, result, error } = job;
  return { queue, id, state, data, key, attempt, attempts, addedAt, at, slot, result, error };
}

export function countsOf(queue: JobQueue | undefined): JobCounts {
  return byState((state) => queue?.jobs[state].size ?? 0);
}

/** A cursor is `STATE:AT:ORDER` of the first job of the next page, with the state's index in `JOB_STATES`. */
export function listJobs(tables: Tables, { queue, state, after, limit = DEFAULT_PAGE_JOBS }: ListInput): JobPage {
  const [firstState = 0, at = 0, order = 0] = after?.split(":").map(Number) ?? [];
  const jobs: JobInfo[] = [];
  let bytes = 0;
  for (const [index, each] of JOB_STATES.entries()) {
    if (index < firstState || (state ?? each) !== each) continue;
    const from = index === firstState ? { at, order } : undefined;
    for (const [position, job] of tables.queues.get(queue)?.jobs[each].entries(from) ?? []) {
      bytes += sizeOf(job);
      if (jobs.length === limit || (bytes > MAX_REPLY_BYTES && jobs.length > 0))
        return { jobs, next: `${index}:${position.at}:${position.order}` };
      jobs.push(infoOf(job));
    }
  }
  return { jobs, next: undefined };
}

export function listQueues(tables: Tables, input: NamePageInput | undefined, ctx: QueryContext): NamePage<QueueInfo> {
  const date = wholeDateOf(ctx);
  return pageOf(tables.queues, input?.after, (queue, name) => {
    if (ctx.mayRead?.(name) === false) return undefined;
    const workers = Object.values(queue.workers).reduce((sum, { size }) => sum + size, 0);
    const oldestDueMs = Math.max(0, date - oldestDueAt(queue));
    return [{ name, counts: countsOf(queue), workers, oldestDueMs }, QUEUE_BYTES];
  });
}

export function listSchedules(
  tables: Tables,
  input: NamePageInput | undefined,
  ctx: QueryContext,
): NamePage<ScheduleInfo> {
  return pageOf(tables.schedules, input?.after, (row) =>
    ctx.mayRead?.(row.queue) === false ? undefined : [scheduleInfoOf(row), SCHEDULE_BYTES + row.dataBytes],
  );
}

export function findSchedule(tables: Tables, name: string, ctx: QueryContext): FoundSchedule {
  const row = tables.schedules.get(name);
  const isVisible = row !== undefined && ctx.mayRead?.(row.queue) !== false;
  return { date: wholeDateOf(ctx), schedule: isVisible ? scheduleInfoOf(row) : undefined };
}

export function gaugesOf(tables: Tables, date: number | undefined): Gauge[] {
  let oldest = Infinity;
  for (const [, queue] of tables.queues) oldest = Math.min(oldest, oldestDueAt(queue));
  return [
    ...JOB_STATES.map((state) => ({ name: state, value: tables.counts[state] })),
    { name: "oldest_due_seconds", value: Math.max(0, Math.floor(((date ?? 0) - oldest) / 1000)) },
    { name: "workers", value: tables.workers.size },
    { name: "queues", value: tables.queues.size, limit: MAX_QUEUES },
    { name: "schedules", value: tables.schedules.size, limit: MAX_SCHEDULES },
  ];
}

/** A slot counts too, because without a worker it never becomes a job. */
function oldestDueAt({ jobs, dueSchedules }: JobQueue): number {
  return Math.min(firstOf(jobs.waiting)?.at ?? Infinity, firstOf(dueSchedules)?.nextAt ?? Infinity);
}

function scheduleInfoOf({ dataBytes, order, isDue, ...info }: Schedule): ScheduleInfo {
  return info;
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
