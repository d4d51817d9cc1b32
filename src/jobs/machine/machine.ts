/**
 * The machine behind `viewstamp/jobs` (docs/internals/jobs.md).
 * @module
 */
import { builtIn } from "../../machine/built-in.ts";
import { command, defineMachine, query } from "../../machine/define.ts";
import type { Command, Machine, Query, StepContext } from "../../machine/definition.ts";
import type {
  Added,
  AddInput,
  FireInput,
  FollowAnswer,
  FollowInput,
  FoundSchedule,
  JobCounts,
  JobInfo,
  JobPage,
  JobRef,
  JobsNotice,
  ListInput,
  NamePage,
  NamePageInput,
  PruneInput,
  QueueInfo,
  ScheduleInfo,
  ScheduleInput,
  ScheduleRef,
  WorkInput,
  WorkReply,
} from "./calls.ts";
import { add, cancel, onJobTimer, prune, remove, retry } from "./lifecycle.ts";
import { MAX_BATCH } from "./limits.ts";
import { countsOf, findSchedule, gaugesOf, infoOf, listJobs, listQueues, listSchedules } from "./queries.ts";
import { errorOf } from "./refusals.ts";
import { fire, onSlotTimer, schedule, unschedule } from "./schedules.ts";
import {
  addSchema,
  fireSchema,
  followSchema,
  jobRefSchema,
  listSchema,
  namePageSchema,
  nameSchema,
  pruneSchema,
  scheduleRefSchema,
  scheduleSchema,
  workSchema,
} from "./schemas.ts";
import { endSession, follow, work } from "./sessions.ts";
import { restoration, snapshotOf } from "./snapshot.ts";
import { stepOf } from "./step.ts";
import { Tables } from "./tables.ts";
import { onWakeTimeout } from "./waking.ts";

/** The commands of `viewstampJobs`. Its state is private. */
export type JobsCommands = {
  /** Adds a job, unless the queue has one with its id. */
  readonly add: Command<object, AddInput, Added>;
  /** Cancels an unfinished job, and returns whether there was one. */
  readonly cancel: Command<object, JobRef, boolean>;
  /** Runs a failed or cancelled job again, and returns whether there was one. */
  readonly retry: Command<object, JobRef, boolean>;
  /** Deletes a finished job, and returns whether there was one. */
  readonly remove: Command<object, JobRef, boolean>;
  /** Deletes up to 1024 finished jobs, and returns how many. */
  readonly prune: Command<object, PruneInput, number>;
  /** Declares a schedule, and returns its next slot. */
  readonly schedule: Command<object, ScheduleInput, number>;
  /** Deletes a schedule, and returns whether there was one. */
  readonly unschedule: Command<object, ScheduleRef, boolean>;
  /** Reports a worker's outcomes, and takes further jobs. */
  readonly work: Command<object, WorkInput, WorkReply>;
  /** Adds the job of a slot that is due, and returns whether this call advanced the schedule. */
  readonly fire: Command<object, FireInput, boolean>;
  /** Returns the outcomes of finished jobs, and asks for a notice about each unfinished one. */
  readonly follow: Command<object, FollowInput, readonly FollowAnswer[]>;
};

/** The queries of `viewstampJobs`. */
export type JobsQueries = {
  /** One job. */
  readonly get: Query<object, JobRef, JobInfo | undefined>;
  /** A page of a queue's jobs. */
  readonly list: Query<object, ListInput, JobPage>;
  /** The number of a queue's jobs in each state. */
  readonly counts: Query<object, string, JobCounts>;
  /** A page of the queues. */
  readonly queues: Query<object, NamePageInput | undefined, NamePage<QueueInfo>>;
  /** A page of the schedules. */
  readonly schedules: Query<object, NamePageInput | undefined, NamePage<ScheduleInfo>>;
  /** One schedule, and the date. */
  readonly getSchedule: Query<object, string, FoundSchedule>;
};

/** The type of `viewstampJobs`. */
export type JobsMachine = Machine<"viewstampJobs", object, JobsCommands, JobsQueries, JobsNotice>;

const byQueue = { names: ({ queue }: { readonly queue: string }) => [queue] };
/** A full cluster must still run its jobs, or it would stay full. Retention bounds what these commands store. */
const evenAtQuota = { ...byQueue, grows: false };
const filtered = { names: () => [] };

/**
 * Durable queues of jobs, and schedules. `viewstamp serve` runs this machine, and `connectJobs` is its client.
 *
 * @example
 * ```ts
 * await startReplica({ id, cluster, storage, machines: [locks, viewstampJobs] });
 * ```
 */
export const viewstampJobs: JobsMachine = defineMachine({
  name: "viewstampJobs",
  version: 1,
  init: () => new Tables(),
  commands: {
    add: command(addSchema, (tables, input, ctx) => add(stepOf(tables, ctx), input), byQueue),
    cancel: command(jobRefSchema, (tables, job, ctx) => cancel(stepOf(tables, ctx), job), evenAtQuota),
    retry: command(jobRefSchema, (tables, job, ctx) => retry(stepOf(tables, ctx), job), byQueue),
    remove: command(jobRefSchema, (tables, job, ctx) => remove(stepOf(tables, ctx), job), evenAtQuota),
    prune: command(pruneSchema, (tables, input, ctx) => prune(stepOf(tables, ctx), input), evenAtQuota),
    schedule: command(scheduleSchema, (tables, input, ctx) => schedule(stepOf(tables, ctx), input), {
      names: ({ queue, replaces = queue }) => [queue, replaces],
      grows: ({ fits, queue, replaces }) => fits !== true || replaces !== queue,
    }),
    unschedule: command(scheduleRefSchema, (tables, ref, ctx) => unschedule(stepOf(tables, ctx), ref), evenAtQuota),
    work: command(workSchema, (tables, input, ctx) => work(stepOf(tables, ctx), ctx.session, input), evenAtQuota),
    fire: command(fireSchema, (tables, input, ctx) => fire(stepOf(tables, ctx), input), byQueue),
    follow: command(followSchema, (tables, input, ctx) => follow(stepOf(tables, ctx), ctx.session, input), {
      names: ({ queue }) => [{ name: queue, mode: "read" }],
      grows: false,
    }),
  },
  queries: {
    get: query(jobRefSchema, get, byQueue),
    list: query(listSchema, listJobs, byQueue),
    counts: query(nameSchema, (tables, queue) => countsOf(tables.queues.get(queue)), { names: (queue) => [queue] }),
    queues: query(namePageSchema, listQueues, filtered),
    schedules: query(namePageSchema, listSchedules, filtered),
    getSchedule: query(nameSchema, findSchedule, filtered),
  },
  notices: (tables, session): JobsNotice[] => (tables.sessions.has(session) ? [{ type: "resync" }] : []),
  sessionEnded: (tables, session, ctx) => endSession(stepOf(tables, ctx), session, ctx.isLost),
  calendar: true,
  calendarDeadline: (tables) => tables.deadline,
  tick,
  gauges: (tables, ctx) => gaugesOf(tables, ctx?.date),
  snapshot: snapshotOf,
  restore: restoration,
  client: { errorOf },
}) as unknown as JobsMachine;

builtIn(viewstampJobs, 1);

function get(tables: Tables, { queue, id }: JobRef): JobInfo | undefined {
  const job = tables.job(queue, id);
  return job && infoOf(job);
}

/** Timers beyond one batch keep the deadline in the past, so the next tick follows at once. */
function tick(tables: Tables, ctx: StepContext): void {
  const step = stepOf(tables, ctx);
  for (let count = 0; count < MAX_BATCH; count++) {
    const row = tables.dueTimer(step.date);
    if (row === undefined) return;
    if ("id" in row) onJobTimer(step, row);
    else if ("session" in row) onWakeTimeout(step, row);
    else onSlotTimer(step, row);
  }
}
