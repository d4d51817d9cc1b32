/**
 * The calls of the jobs machine. The machine's versions, its signature, the version in which a call is sent, the
 * clients' methods and the OpenAPI paths derive from this table. It has no schema, so the edge client can bundle it.
 * @module
 */

import type { Command, Query } from "../../../kernel/machine/definitions/definition.ts";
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
  ListInput,
  NamePage,
  NamePageInput,
  PruneInput,
  QueueInfo,
  QueueLimits,
  ScheduleInfo,
  ScheduleInput,
  ScheduleRef,
  WorkerInfo,
  WorkInput,
  WorkReply,
} from "./calls.ts";
import type {
  AddManyInput,
  AttemptRef,
  BulkInput,
  ConfigureInput,
  GroupRef,
  JournalPage,
  MatchingInput,
  MatchingReply,
  PruneBatchInput,
  QueuePageInput,
  ReadStepInput,
  RescheduleInput,
  SendInput,
  StepRef,
  StepResult,
  StepValue,
  Watched,
} from "./control-calls.ts";
import type { JournalInput } from "./journal/calls.ts";
import { JOB_OPTIONS } from "./options.ts";
import type { PartInput, PartRef, Parts, StagedRef, StageInput } from "./part-calls.ts";
import type { JobsVersion } from "./rules.ts";
import type { ReadInput, StreamInput, StreamPage } from "./stream-calls.ts";

/** The commands of `viewstampJobs`. Its state is private. */
export type JobsCommands = {
  /** Adds a job, unless the queue has one with its id. */
  readonly add: Command<object, AddInput, Added>;
  /** Cancels an unfinished job, and returns whether there was one. */
  readonly cancel: Command<object, JobRef & { readonly undo?: boolean | undefined }, boolean>;
  /** Runs a failed or cancelled job again, and returns whether there was one. */
  readonly retry: Command<object, JobRef & { readonly failedSteps?: boolean | undefined }, boolean>;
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

/**
 * The commands that later versions add.
 * @internal
 */
export type ControlCommands = {
  /** Adds up to 1024 jobs, or none if one is refused. */
  readonly addMany: Command<object, AddManyInput, readonly Added[]>;
  /** Changes the limits of a queue, and returns them all. */
  readonly configure: Command<object, ConfigureInput, QueueLimits>;
  /** Lets no job of a queue start. Returns false if it was paused already. */
  readonly pause: Command<object, string, boolean>;
  /** Ends a pause, and returns whether there was one. */
  readonly resume: Command<object, string, boolean>;
  /** Retries the oldest failed or cancelled jobs, and returns how many. */
  readonly retryAll: Command<object, BulkInput, number>;
  /** Cancels the oldest jobs of an unfinished state, and returns how many. */
  readonly cancelAll: Command<object, BulkInput, number>;
  /** Adds a job of a schedule now. Returns `undefined` if there is no such schedule. */
  readonly runSchedule: Command<object, ScheduleRef, Added | undefined>;
  /** Records the result of a step, if the caller's session still runs the attempt. */
  readonly step: Command<object, AttemptRef & StepValue, void>;
  /** Appends to the journal of a job that the caller's session runs, and returns what the caller lacks. */
  readonly journal: Command<object, JournalInput, JournalPage | undefined>;
  /** Appends to the stream of a job that the caller's session runs, or takes a step's values back. */
  readonly stream: Command<object, StreamInput, number>;
  /** Moves the next run of a job, and returns whether it could. */
  readonly reschedule: Command<object, RescheduleInput, boolean>;
  /** Lets no job of a group start. Returns false if it was paused already. */
  readonly pauseGroup: Command<object, GroupRef, boolean>;
  /** Ends the pause of a group, and returns whether there was one. */
  readonly resumeGroup: Command<object, GroupRef, boolean>;
  /** Retries some of the jobs that matched at the first call. */
  readonly retryMatching: Command<object, MatchingInput, MatchingReply>;
  /** Cancels some of the jobs that matched at the first call. */
  readonly cancelMatching: Command<object, MatchingInput, MatchingReply>;
  /** Deletes some of the jobs that had ended in a state at the first call. */
  readonly pruneBatch: Command<object, PruneBatchInput, MatchingReply>;
  /** Gives a job a message. Returns false if it comes too late, or is not the first of its name. */
  readonly send: Command<object, SendInput, boolean>;
  /** Begins a large value, which a later command of the same queue can use in place of its own. */
  readonly stage: Command<object, StageInput, Parts>;
  /** Adds the next part to a value that the caller's session has staged. */
  readonly stagePart: Command<object, PartInput, void>;
  /** Frees a staged value that no command has used. */
  readonly unstage: Command<object, StagedRef, void>;
  /** Says that the caller's session no longer needs the large result of a job that it has followed. */
  readonly releaseResult: Command<object, JobRef, void>;
};

/**
 * The queries that later versions add.
 * @internal
 */
export type ControlQueries = {
  /** One queue. */
  readonly queue: Query<object, string, QueueInfo | undefined>;
  /** A page of a queue's workers. */
  readonly workers: Query<object, QueuePageInput, NamePage<WorkerInfo>>;
  /** A page of a queue's paused groups. */
  readonly pausedGroups: Query<object, QueuePageInput, NamePage<{ readonly name: string }>>;
  /** The result of a step, also if the timeline leaves it out. */
  readonly stepResult: Query<object, StepRef, unknown>;
  /** The same, but it is refused if the result is gone. */
  readonly readStep: Query<object, ReadStepInput, StepResult | undefined>;
  /** The next page of a job's stream, if there is one yet. */
  readonly read: Query<object, ReadInput, StreamPage | undefined>;
  /** One part of a large value. */
  readonly part: Query<object, PartRef, Uint8Array | undefined>;
  /** One job, for a live query. */
  readonly watch: Query<object, JobRef, Watched>;
};

export type CallTypes = JobsCommands & ControlCommands & JobsQueries & ControlQueries;
export type CallName = keyof CallTypes;

export interface CallDeclaration {
  readonly kind: "command" | "query";
  /** The first version of the machine that has the call. */
  readonly since: JobsVersion;
  /**
   * The fields that versions after `OLDEST_VERSION` have added. A path such as `jobs.tags` leads through arrays. A
   * command of the HTTP API keeps its older fields here too, because the version is part of a request's identity.
   */
  readonly later?: Readonly<Record<string, JobsVersion>>;
  /** The parameters of the clients' method, as names of the input's fields. Without them, there is no method. */
  readonly args?: readonly string[];
  /** The fields that the method takes among its options. */
  readonly options?: readonly string[];
}

const QUEUE = ["queue"];
const JOB = ["queue", "id"];
const STATE = ["queue", "state"];
export const FILTER_FIELDS: readonly string[] = ["group", "key"];
export const LIST_FILTERS: readonly string[] = [...FILTER_FIELDS, "tags", "awaits"];

export const JOB_CALLS: Readonly<Record<CallName, CallDeclaration>> = {
  add: { kind: "command", since: 1, later: { tags: 7 }, args: ["queue", "data"], options: JOB_OPTIONS },
  addMany: { kind: "command", since: 2, later: { "jobs.tags": 7 }, args: ["queue", "jobs"] },
  send: { kind: "command", since: 2, args: [...JOB, "name", "value"] },
  retry: { kind: "command", since: 1, args: JOB, options: ["failedSteps"] },
  cancel: { kind: "command", since: 1, args: JOB, options: ["undo"] },
  remove: { kind: "command", since: 1, args: JOB },
  reschedule: { kind: "command", since: 4, args: JOB, options: ["at", "delayMs"] },

  retryAll: { kind: "command", since: 2, args: STATE, options: FILTER_FIELDS },
  cancelAll: { kind: "command", since: 2, args: STATE, options: FILTER_FIELDS },
  prune: { kind: "command", since: 1, args: STATE },
  retryMatching: { kind: "command", since: 6, later: { limit: 7, tags: 8, awaits: 8 } },
  cancelMatching: { kind: "command", since: 6, later: { limit: 7, tags: 8, awaits: 8 } },
  pruneBatch: { kind: "command", since: 7 },

  configure: { kind: "command", since: 2, later: { onEnd: 7 }, args: ["queue", "limits"] },
  pause: { kind: "command", since: 2, args: QUEUE, options: ["group"] },
  resume: { kind: "command", since: 2, args: QUEUE, options: ["group"] },
  pauseGroup: { kind: "command", since: 6 },
  resumeGroup: { kind: "command", since: 6 },

  schedule: { kind: "command", since: 1, later: { ifFingerprint: 7, tags: 7 }, args: ["name", "schedule"] },
  runSchedule: { kind: "command", since: 2, args: ["name"] },
  unschedule: { kind: "command", since: 1, args: ["name"] },

  work: { kind: "command", since: 1 },
  journal: { kind: "command", since: 3 },
  stream: { kind: "command", since: 7 },
  step: { kind: "command", since: 2 },
  fire: { kind: "command", since: 1 },
  follow: { kind: "command", since: 1 },

  stage: { kind: "command", since: 7 },
  stagePart: { kind: "command", since: 7 },
  unstage: { kind: "command", since: 7 },
  releaseResult: { kind: "command", since: 7 },
  part: { kind: "query", since: 7 },

  get: { kind: "query", since: 1, args: JOB },
  list: {
    kind: "query",
    since: 1,
    args: QUEUE,
    options: ["state", "after", "limit", "newestFirst", "search", ...LIST_FILTERS],
  },
  counts: { kind: "query", since: 1, args: QUEUE },
  queue: { kind: "query", since: 2 },
  queues: { kind: "query", since: 1, args: [] },
  workers: { kind: "query", since: 6, args: QUEUE },
  pausedGroups: { kind: "query", since: 6, args: QUEUE },
  schedules: { kind: "query", since: 1, args: [] },
  getSchedule: { kind: "query", since: 1 },
  stepResult: { kind: "query", since: 4, args: [...JOB, "name"] },
  readStep: { kind: "query", since: 7 },
  watch: { kind: "query", since: 6 },
  read: { kind: "query", since: 7 },
};

/** The commands or the queries of a version, by name. */
export function callsOf<Call>(
  kind: CallDeclaration["kind"],
  version: JobsVersion,
  make: (name: CallName) => Call,
): Record<string, Call> {
  const names = Object.keys(JOB_CALLS) as CallName[];
  const own = names.filter((name) => JOB_CALLS[name].kind === kind && JOB_CALLS[name].since <= version);
  return Object.fromEntries(own.map((name) => [name, make(name)]));
}
