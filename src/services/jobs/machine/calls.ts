/**
 * The inputs, replies and notices of the jobs machine. Dates are milliseconds since the epoch, by the cluster's
 * calendar.
 * @module
 */

import type { Parts } from "./part-calls.ts";
import type { JournalPage, NextRun, ProgressReport, StepValue } from "./workers/reports.ts";

/** The states in which a job has its outcome. */
export type FinishedState = "done" | "failed" | "cancelled";

/**
 * A `waiting` job needs only a worker. A `delayed` job waits for its time or a message, and a `blocked` job for an
 * earlier job of its key.
 */
export type JobState = "waiting" | "delayed" | "blocked" | "running" | FinishedState;

/** Names one job. */
export interface JobRef {
  /** The name of its queue. */
  readonly queue: string;
  /** Its id, which is unique in the queue. */
  readonly id: string;
}

/**
 * How a job is retried. If a job leaves an option out, its queue's option applies, or else the default. A change of the
 * queue's policy also applies to existing jobs, from their next failure on. A running attempt keeps the limit on
 * `attempts` with which it began.
 */
export interface RetryPolicy {
  /** The job fails after this many attempts. Default 3. */
  readonly attempts?: number | undefined;
  /** The delay after the first failed attempt. It doubles with each further attempt. Default 1000. */
  readonly backoffMs?: number | undefined;
  /** The delay stops doubling here. Default: an hour, or `backoffMs` if that is longer. */
  readonly maxBackoffMs?: number | undefined;
  /** From 0 to 1. Each delay is shortened by a random part of up to this fraction. Default 0. */
  readonly jitter?: number | undefined;
}

/** How a job is run. */
export interface RunOptions extends RetryPolicy {
  /** The jobs of a queue that have the same key run one at a time, in the order in which they were added. */
  readonly key?: string | undefined;
  /**
   * A whole number, which may be negative. A job with a higher one starts first, but never before an earlier job of its
   * key. When memory is short, jobs that have stored a step start first, whatever their priority. Default 0.
   */
  readonly priority?: number | undefined;
  /** Among jobs of the same priority, groups take turns. The jobs without a group take their turns as one group. */
  readonly group?: string | undefined;
  /** The worker aborts an attempt that takes longer, and reports it as failed. Default: the worker's limit. */
  readonly timeLimitMs?: number | undefined;
  /** Up to ten texts of 1 to 128 characters, by which `list` finds the job. A child does not inherit them. */
  readonly tags?: readonly string[] | undefined;
}

/**
 * Merges a series of `add` calls into one job, which gets the data and tags of the last call. The job keeps its place
 * among the jobs of its `key`.
 *
 * New data never waits for the retry of older data. A job in its backoff takes the new data, and gets all its attempts
 * again. But if that job has stored steps, waits to retry a step, or has other jobs of its `key` behind it, it is
 * cancelled, and the new data gets a new job. A job is also cancelled if its attempt fails after new data has come.
 */
export interface Debounce {
  /** Names the series within its queue. */
  readonly id: string;
  /** The job is due this long after the last call. */
  readonly ms: number;
  /** The job is due at most this long after the first call. Default: ten times `ms`. */
  readonly maxMs?: number | undefined;
}

/**
 * The limits of a queue, across all its workers. In `configure`, a missing field stays as it is, and `null` removes it.
 */
export interface QueueLimits {
  /** The most attempts that run at once. */
  readonly concurrency?: number | null | undefined;
  /** At most `limit` attempts start in any period of `perMs`. */
  readonly rate?: { readonly limit: number; readonly perMs: number } | null | undefined;
  /** The most attempts of one group that run at once. It does not apply to jobs without a group. */
  readonly groupConcurrency?: number | null | undefined;
  /**
   * `add` is refused while this many jobs are waiting, delayed or blocked. If the jobs of two full queues add jobs to
   * each other's queue with `job.commit`, neither can finish, so raise this limit for one of the queues.
   */
  readonly maxWaiting?: number | null | undefined;
  /** Like `rate`, for each group by itself. It does not apply to jobs without a group. */
  readonly groupRate?: { readonly limit: number; readonly perMs: number } | null | undefined;
  /** Like `maxWaiting`, for each group by itself. Children and jobs without a group do not count. */
  readonly groupMaxWaiting?: number | null | undefined;
  /** The `attempts` of the jobs that do not have their own. */
  readonly attempts?: number | null | undefined;
  /** The `backoffMs` of the jobs that do not have their own. */
  readonly backoffMs?: number | null | undefined;
  /** The `maxBackoffMs` of the jobs that do not have their own. */
  readonly maxBackoffMs?: number | null | undefined;
  /** The `jitter` of the jobs that do not have their own. */
  readonly jitter?: number | null | undefined;
  /**
   * If true, a job that fails its last attempt blocks the later jobs of its key, and retention does not delete it.
   * `retry` and `retryAll` run the job again in its old place, and `remove` and `prune` let the next job start. If the
   * job is a child and you retry its saga, the saga's first new child with that key takes its place.
   *
   * The option applies to jobs that fail after you set it. Turning it off frees all held keys, and starts the retention
   * time of their jobs.
   */
  readonly failedHoldsKey?: boolean | null | undefined;
  /**
   * The name of another queue. Each time a job ends as done, failed or cancelled, that queue gets one job with an
   * `EndedJob` as its data. A saga ends after its undos, and a job that you retry ends again. The setting also applies
   * to existing jobs, and needs the right to write to both queues.
   *
   * The new job has no group and no options, so set its retry policy on its queue. It ignores `maxWaiting`, and its own
   * end adds no job.
   *
   * Each unfinished job reserves about 500 bytes of the quota for its end. Without that much free quota, `add`, `retry`
   * and `configure` reject with `QuotaExceeded`. `retryAll` stops at the first batch that does not fit, so call it
   * again when those jobs have run.
   */
  readonly onEnd?: string | null | undefined;
  /**
   * For each state, how long finished jobs are kept (`ms`) and how many (`count`). A change applies as further jobs
   * finish. In `configure`, a missing state keeps its setting, `{}` restores one state's defaults, and `null` restores
   * those of all states. By default, done and cancelled jobs are kept for a day, and failed jobs for 14 days.
   *
   * A `count` deletes the oldest jobs beyond it, which frees their ids. To delete jobs as they finish, set `count: 0`
   * rather than `ms: 0`. `result` then still works for about a minute, as long as those outcomes fit into 8 MiB. If you
   * add a new job with the same id meanwhile, `result` waits for the new job.
   *
   * Without a `count`, an id that you gave stays taken for the whole time, but two limits apply to done jobs, and
   * separately to cancelled jobs:
   *
   * - If their data, results and steps exceed 16 MiB, or memory runs short, the oldest jobs lose those and get
   *   `isDropped`. `retry` then rejects with `JobDataDropped`, and so does `result` for a done job. Large values and
   *   streams do not count towards the 16 MiB.
   * - Beyond 10,000 jobs, only a hash of each id that you gave stays. `add` finds the id taken, and `result` answers as
   *   for a dropped job, but `get`, `list` and `counts` do not show the job. `remove` and `prune` free such ids, and a
   *   new `retention` applies to them at once.
   *
   * A failed job keeps all that `retry` needs, unless it failed with `JobOutOfRoom`. When memory is short, it may lose
   * the text of its errors. A cancelled job with undos left is kept like a failed job.
   */
  readonly retention?:
    | {
        readonly [State in FinishedState]?:
          | { readonly count?: number | undefined; readonly ms?: number | undefined }
          | undefined;
      }
    | null
    | undefined;
}

/** The data of a job that `onEnd` has added. It names the job that has ended. */
export interface EndedJob extends JobRef {
  /** How it ended. It may have been retried since. */
  readonly state: FinishedState;
  /** The first 200 bytes of its `error`, if it has one. */
  readonly error?: string;
  /** Its group, if it has one. */
  readonly group?: string;
}

/** An attempt that has failed or was lost. */
export interface FailedAttempt {
  /** Its number, from 1. */
  readonly attempt: number;
  /** When it ended. */
  readonly at: number;
  /** What the handler threw, or how the attempt was lost. */
  readonly error: string;
  /** The error's causes and top stack frames. */
  readonly detail?: string | undefined;
  /** The host of its worker. */
  readonly host?: string | undefined;
}

/** Input of `add`. */
export interface AddInput extends RunOptions {
  /** The name of the queue, which needs no setup. */
  readonly queue: string;
  /** What the handler receives: up to 10 MiB of plain data. */
  readonly data?: unknown;
  /** @internal */
  readonly parts?: Parts | undefined;
  /** An id is added once until the retention of its job ends. Default: a new id that begins with `@`. */
  readonly id?: string | undefined;
  /** The job is due after this many milliseconds. */
  readonly delayMs?: number | undefined;
  /** The job is due at this date. Excludes `delayMs`. */
  readonly at?: number | undefined;
  /** Excludes `id`, `delayMs` and `at`. */
  readonly debounce?: Debounce | undefined;
  /** The client's record of which byte arrays in `data` are `Buffer`s. */
  readonly buffers?: string | undefined;
  /** The context of the trace that adds the job. */
  readonly trace?: string | undefined;
}

/** The result of `add`. */
export interface Added {
  /** The job's id. */
  readonly id: string;
  /**
   * False if the queue already has a job with this id, which stays unchanged, or if `debounce` has found a pending job.
   */
  readonly added: boolean;
}

/** Input of `prune`. */
export interface PruneInput {
  /** The name of the queue. */
  readonly queue: string;
  /** The state of the jobs to delete. */
  readonly state: FinishedState;
}

/**
 * What keeps a job from starting: the job that has its key, a pause or a limit of its queue or group, the lack of a
 * worker that can run it, or a shortage of memory.
 */
export type HeldBy =
  | { readonly key: string; readonly id: string }
  | "paused"
  | "groupPaused"
  | "noWorker"
  | "rate"
  | "groupRate"
  | "concurrency"
  | "groupConcurrency"
  | "memory";

/** A job, as `get` and `list` show it. */
export interface JobInfo<Data = unknown, Result = unknown> extends JobRef {
  /** Where the job stands. */
  readonly state: JobState;
  /** What the handler receives. It is missing once the job `isDropped`, or if `watch` finds only its outcome. */
  readonly data: Data | undefined;
  /** The key that orders it, if any. */
  readonly key: string | undefined;
  /** The number of attempts that have begun. */
  readonly attempt: number;
  /** The number of attempts after which it fails. */
  readonly attempts: number;
  /** When it was added. */
  readonly addedAt: number;
  /** When an unfinished job is or was due, when a running job began, or when a finished job ended. */
  readonly at: number;
  /** The slot that the job was made for, if a schedule added it. */
  readonly slot: number | undefined;
  /** What the handler of a `done` job returned. */
  readonly result: Result | undefined;
  /** The size of large data. `list` and `watch` give this in place of `data`. */
  readonly dataBytes?: number;
  /** The size of a large result. `list` gives this in place of `result`. */
  readonly resultBytes?: number;
  /** @internal */
  readonly dataParts?: Parts;
  /** @internal */
  readonly resultParts?: Parts;
  /** Why the last attempt failed. For a `done` job, why its result could not be stored. */
  readonly error: string | undefined;
  /** Why a `blocked` or `waiting` job cannot start. A waiting job without it needs only its turn at a worker. */
  readonly heldBy?: HeldBy;
  /**
   * The id of a running ancestor that may be waiting for this job. It is set if every concurrency slot that this job
   * could take belongs to that ancestor or to other jobs with unfinished children. This job starts when one of them
   * ends or is suspended, which never happens if they await their children inside steps.
   */
  readonly heldByAncestor?: string;
  /** The host of the worker that runs it. */
  readonly host?: string;
  /** As given to `add`. */
  readonly priority?: number;
  /** As given to `add`. */
  readonly group?: string;
  /** As given to `add`. */
  readonly timeLimitMs?: number;
  /** As given to `add`. */
  readonly tags?: readonly string[];
  /** The `id` of its `debounce`. */
  readonly debounceId?: string;
  /** What its handler last passed to `progress`. */
  readonly progress?: unknown;
  /** Its last three failed attempts, oldest first. */
  readonly failures?: readonly FailedAttempt[];
  /** Its last 50 steps, sleeps and received messages, with the dates at which they were recorded. */
  readonly steps?: readonly { readonly name: string; readonly at: number }[];
  /** The message that a `delayed` job waits for. Without a timeout, its `at` is the end of the year 9999. */
  readonly awaits?: string;
  /** Its steps, waits and children, in the order of their first records. Only `get` gives this. */
  readonly timeline?: readonly TimelineEntry[];
  /** How many entries a long `timeline` leaves out. It keeps the open and failed entries first, and then the newest. */
  readonly timelineOmitted?: number;
  /** For a `delayed` job with steps: whether its waits hold it, and not the backoff of an attempt. */
  readonly isSuspended?: boolean;
  /** For a suspended job: the sleep, the wait with a timeout, or the step in a backoff, that is due first. */
  readonly dueWait?: Pick<TimelineEntry, "kind" | "name">;
  /** Set while a failed job blocks its key, because of `failedHoldsKey`. */
  readonly holdsKey?: true;
  /** Set while an unfinished job undoes its steps. It will end as failed or cancelled. */
  readonly isUndoing?: true;
  /** How many sleeps, messages, children and retries of steps an unfinished job has open. */
  readonly openWaits?: number;
  /** The messages that its handler has not asked for yet, with the dates at which they came. Only `get` gives this. */
  readonly unread?: readonly { readonly name: string; readonly at: number }[];
  /** The job whose handler added it with `child`. */
  readonly parent?: JobRef;
  /** Set if the cluster has dropped the data and result of this finished job to free memory. */
  readonly isDropped?: true;
  /** How many steps a failed job had finished. It takes the place of `steps` and `timeline` when they are dropped. */
  readonly finishedSteps?: number;
  /**
   * As in `AddInput`.
   * @internal
   */
  readonly buffers?: string;
  /**
   * The same for `result`.
   * @internal
   */
  readonly resultBuffers?: string;
}

/**
 * One call of `step`, `sleep`, `waitFor` or `child`. A step appears once its first try has ended or, with an undo,
 * begun.
 */
export interface TimelineEntry {
  /** The name that the handler gave it. */
  readonly name: string;
  /** The call that made it. An entry of old data that does not record its kind is shown as a step. */
  readonly kind: "step" | "sleep" | "wait" | "child";
  /** An `open` step is in a try, or between two. In a finished job, an `open` wait was no longer needed. */
  readonly state: "open" | "done" | "failed" | "timedOut";
  /** When it began. */
  readonly startedAt: number;
  /** When it ended. */
  readonly endedAt?: number;
  /** When an open sleep ends, a wait times out, or a step is tried again. */
  readonly until?: number;
  /** Its result or message, if that has at most 512 bytes. */
  readonly result?: unknown;
  /** The size of a result that is too large to be shown. */
  readonly resultBytes?: number;
  /** For a stream step, in place of `result`: how many values it has. */
  readonly streamed?: number;
  /** The beginning of the text of its last error. */
  readonly error?: string;
  /** How many tries of a step have failed and were followed by a backoff or another attempt. */
  readonly retries?: number;
  /** The beginnings of the errors of the last three such tries, oldest first. */
  readonly errors?: readonly string[];
  /** Its undo, once the first try of that has ended. */
  readonly undo?: Pick<TimelineEntry, "state" | "startedAt" | "endedAt" | "until" | "error" | "retries">;
  /** The job that `child` has added. */
  readonly child?: JobRef;
}

/** A change of a job's stream. To apply it, cut your list to `keep` values, and append `values`. */
export interface StreamEvent<Value = unknown> {
  /** How many of the values so far stay. It is lower than their number if a step has taken values back. */
  readonly keep: number;
  /** The step that has written `values`, if there are any. The events of parallel steps are interleaved. */
  readonly step?: string;
  /** The values that follow the kept ones. */
  readonly values: readonly Value[];
  /**
   * To resume reading after this event, pass this as `after`. It stays valid through failovers, `retry` and a restore.
   */
  readonly position: string;
  /** How the job has ended. Only the last event has it. */
  readonly end?: FinishedState;
}

/**
 * Selects the jobs of one group, of one key, or of both. The search takes longer in a long queue. A field that is
 * present but `undefined` is refused, so that an unknown tenant does not select every job.
 */
export interface JobFilter {
  /** Only the jobs of this group. */
  readonly group?: string | undefined;
  /** Only the jobs of this key. */
  readonly key?: string | undefined;
}

/** Selects a page of jobs. */
export interface ListOptions extends JobFilter {
  /** Only jobs in this state. Default: one state after the other. */
  readonly state?: JobState | undefined;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /** The most jobs in the page, up to 1024. Default 100. A page of large jobs has fewer. */
  readonly limit?: number | undefined;
  /** Reverses the order within each state. */
  readonly newestFirst?: boolean | undefined;
  /** Only jobs whose id contains this text. A page looks at 10,000 jobs, so it can be empty and still have a `next`. */
  readonly search?: string | undefined;
  /** Only jobs that have all of these tags. */
  readonly tags?: readonly string[] | undefined;
  /**
   * Only jobs that are suspended in a `waitFor` whose name begins with this text. A job is not found while one of its
   * steps runs, or by a wait that has lost a race.
   */
  readonly awaits?: string | undefined;
}

/** Input of `list`. */
export interface ListInput extends ListOptions {
  /** The name of the queue. */
  readonly queue: string;
}

/**
 * A page of jobs. Unfinished jobs of a state are sorted by `at`, and finished jobs in the order in which they ended.
 */
export interface JobPage<Data = unknown, Result = unknown> {
  /** The jobs. */
  readonly jobs: readonly JobInfo<Data, Result>[];
  /** Pass this as `after` for the next page. It is `undefined` on the last page. */
  readonly next: string | undefined;
}

/** The number of a queue's jobs in each state. Finished jobs count while they are retained. */
export type JobCounts = Readonly<Record<JobState, number>>;

/** A summary of one queue. */
export interface QueueInfo {
  /** The name of the queue. */
  readonly name: string;
  /** Its jobs by state. */
  readonly counts: JobCounts;
  /** The number of its workers. */
  readonly workers: number;
  /** For how long its oldest waiting job or unfired slot has been due, or 0. */
  readonly oldestDueMs: number;
  /** For how long its oldest attempt has run, or 0. */
  readonly oldestRunningMs?: number;
  /** For how long its oldest blocked job has been due, or 0. */
  readonly oldestBlockedMs?: number;
  /** How many attempts have failed or were lost while the queue has existed. */
  readonly failedAttempts?: number;
  /** How many jobs have ended in each state while the queue has existed. Retention does not lower these. */
  readonly finished?: Readonly<Record<FinishedState, number>>;
  /** How many of its groups are paused, if any. */
  readonly pausedGroups?: number;
  /** When its newest retained failed job ended. */
  readonly lastFailedAt?: number | undefined;
  /** The waiting jobs that need a newer release of viewstamp than any worker of this queue has. */
  readonly needNewerWorker?: number;
  /** What it counts towards the quota. */
  readonly bytes?: number;
  /** Whether `pause` has stopped it. */
  readonly isPaused?: boolean;
  /** Set while it starts no fresh jobs, because its begun jobs and their children take too much of the quota. */
  readonly isHeldBack?: true;
  /** What `configure` has set. */
  readonly limits?: QueueLimits;
}

/** A worker of a queue. */
export interface WorkerInfo {
  /** Its session and its number there, as in `7.1/2`. */
  readonly name: string;
  /** The session of its client. */
  readonly session: string;
  /** The process in which it runs. */
  readonly host: string | undefined;
  /** The number of jobs that it runs. */
  readonly running: number;
}

/** Selects a page of queues or schedules, in the order of their names. */
export interface NamePageInput {
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
}

/** A page of queues or schedules. */
export interface NamePage<Item> {
  /** Those that the caller may read. */
  readonly items: readonly Item[];
  /** Pass this as `after` for the next page. It is `undefined` on the last page. */
  readonly next: string | undefined;
}

/** When the slots of a schedule are. It has either `cron` or `everyMs`. */
export interface Timing {
  /**
   * A cron expression of five fields, or of six with the seconds first.
   *
   * An expression that other tools would read differently is refused, and the error says what to write. That applies to
   * AWS's year at the end, and to a day of the month together with a weekday. For the first Monday of a month, write
   * `0 9 * * MON#1`. For Friday the 13th, write `0 9 13 * +FRI`.
   */
  readonly cron?: string | undefined;
  /**
   * The IANA time zone of `cron`, such as `"Europe/London"`. An ambiguous abbreviation such as `"BST"` is refused.
   * Default `"UTC"`. If you omit it on a host that is not on UTC, you get a warning.
   *
   * Each worker uses the time zone data of its own runtime. While old and new runtimes disagree, a schedule that fires
   * every two hours or more often may add an extra job.
   */
  readonly timeZone?: string | undefined;
  /** The slots are the multiples of this many milliseconds since the epoch. At least 100. */
  readonly everyMs?: number | undefined;
}

/** What a schedule adds, and when. */
export interface ScheduleSpec extends Timing, RunOptions {
  /** The queue of its jobs. */
  readonly queue: string;
  /** The data of each job. */
  readonly data?: unknown;
  /**
   * What happens to the slots that were missed while the queue had no worker or the cluster was down. `"once"` adds one
   * job, for the latest of them, and `"skip"` adds none. Default `"once"`.
   *
   * A slot counts as missed when it is more than a minute late, or when the following slot has come too.
   */
  readonly missed?: "once" | "skip" | undefined;
  /** With `"skip"`, a slot gives no job while the schedule's previous job is unfinished. Default `"allow"`. */
  readonly overlap?: "allow" | "skip" | undefined;
}

/** A schedule that has been declared. */
export interface ScheduleInfo extends ScheduleSpec {
  /** Its name, which is unique in the cluster. */
  readonly name: string;
  /** The first slot that has not been fired. */
  readonly nextAt: number;
  /** The last slot that gave a job. */
  readonly lastSlot: number | undefined;
  /** The call that declared it last. A schedule in old data may lack this. */
  readonly madeBy?: "setSchedules" | "schedule" | undefined;
  /**
   * As in `AddInput`.
   * @internal
   */
  readonly buffers?: string | undefined;
}

/** Input of `schedule`. */
export interface ScheduleInput extends ScheduleSpec {
  /** The name of the schedule. */
  readonly name: string;
  /** The first slot of `cron`. A schedule whose timing is unchanged keeps its own next slot. */
  readonly nextAt?: number | undefined;
  /** The queue of the existing schedule of this name. The caller needs the right to that queue too. */
  readonly replaces?: string | undefined;
  /**
   * A promise that the existing schedule's data is at least as large as the new data. The call then works even at the
   * quota.
   */
  readonly fits?: boolean | undefined;
  /** From version 7. The call is refused with `ScheduleChanged` unless the schedule still has this `fingerprint`. */
  readonly ifFingerprint?: string | undefined;
  /**
   * The call that declares it. `setSchedules` deletes only its own. If this is missing, the schedule keeps its value.
   */
  readonly madeBy?: ScheduleInfo["madeBy"];
  /** As in `AddInput`. */
  readonly buffers?: string | undefined;
}

/** Names one schedule, with the queue that the caller's rights are checked against. */
export interface ScheduleRef {
  /** The name of the schedule. */
  readonly name: string;
  /** Its queue. */
  readonly queue: string;
}

/** The result of `getSchedule`. */
export interface FoundSchedule {
  /** The cluster's date. */
  readonly date: number;
  /** The schedule, if it exists and the caller may read its queue. */
  readonly schedule: ScheduleInfo | undefined;
  /** From version 7. A digest of what was declared, which the firing of a slot does not change. */
  readonly fingerprint?: string | undefined;
}

/** A schedule whose next slot has come. */
export interface DueSchedule extends Timing {
  /** The name of the schedule. */
  readonly name: string;
  /** Changes whenever the schedule is fired or gets another timing. */
  readonly revision: number;
  /** The first slot that has not been fired. */
  readonly nextAt: number;
}

/** Input of `fire`. */
export interface FireInput extends ScheduleRef {
  /** The `revision` from which the slots were computed. */
  readonly revision: number;
  /** Consecutive slots of a cron expression, beginning with one that has come. */
  readonly slots: readonly number[];
}

/** How an attempt ended. */
export interface AttemptOutcome {
  /** The job's id. */
  readonly id: string;
  /** The attempt's token. */
  readonly token: bigint;
  /** Whether the handler returned. */
  readonly ok: boolean;
  /** What the handler returned. */
  readonly result?: unknown;
  /** From version 7, in place of a large `result`. */
  readonly parts?: { readonly id: number; readonly bytes: number } | undefined;
  /** What the handler threw. With `ok`, why the result is missing. */
  readonly error?: string | undefined;
  /** As in `FailedAttempt`. */
  readonly detail?: string | undefined;
  /** As in `AddInput`, for `result`. */
  readonly buffers?: string | undefined;
  /** Without `ok`: what follows instead of the usual retry. */
  readonly next?: NextRun | undefined;
  /** Without `ok`: the indexes of the failures in the job's journal that the next attempt does not replay. */
  readonly forgets?: readonly number[] | undefined;
  /** From version 5. The indexes of the calls that the handler made before it rethrew the first of `forgets`. */
  readonly cleanup?: readonly number[] | undefined;
}

/** Input of `work`, with which a worker reports outcomes and takes jobs. */
export interface WorkInput {
  /** The worker's queue. */
  readonly queue: string;
  /** Distinguishes the workers of one session. */
  readonly worker: number;
  /** The attempts that have ended. */
  readonly outcomes: readonly AttemptOutcome[];
  /** The most jobs to take. A worker that gets fewer is woken when there are more. */
  readonly take: number;
  /** The size at which the reply stops growing. Default 192 KiB. */
  readonly maxBytes?: number | undefined;
  /**
   * The tokens of all attempts that the worker is running. Its other attempts count as lost. Sent after a lost reply.
   */
  readonly running?: readonly bigint[] | undefined;
  /**
   * Removes the worker. Its remaining attempts are handed back if it has given a `host`, and otherwise count as lost.
   */
  readonly leave?: boolean | undefined;
  /**
   * For a closing worker: the tokens of the attempts that it ends while their handlers still run. Their keys stay taken
   * until a later call leaves them out or the session ends, for at most five minutes.
   */
  readonly keeps?: readonly bigint[] | undefined;
  /** The worker's host. A worker that gives one also supports time limits, steps and messages. */
  readonly host?: string | undefined;
  /**
   * A worker that gives this besides its `host` also supports journals, with 4 undos, with 5 large values, and with 6
   * those in streams.
   */
  readonly level?: 3 | 4 | 5 | 6 | undefined;
  /** Random hex digits. The first that a cluster gets become part of its idempotency keys. */
  readonly salt?: string | undefined;
  /** What running handlers have reported since the last call. */
  readonly progress?: readonly ProgressReport[] | undefined;
}

/** An attempt that a worker has been given. */
export interface TakenJob<Data = unknown> {
  /** The job's id. */
  readonly id: string;
  /** The job's data. */
  readonly data: Data;
  /** The key that orders the job, if any. */
  readonly key: string | undefined;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /** A fencing token. It is greater than that of every earlier attempt of any job. */
  readonly token: bigint;
  /** The slot that the job was made for, if a schedule added it. */
  readonly slot: number | undefined;
}

/** The result of `work`. */
export interface WorkReply {
  /** The attempts that have begun. */
  readonly jobs: readonly (TakenJob &
    Pick<AddInput, "group" | "timeLimitMs" | "buffers" | "parts" | "trace"> & {
      readonly steps?: readonly StepValue[];
      readonly journal?: JournalPage;
      readonly patienceMs?: number;
      readonly hasBacklog?: true;
      readonly idempotencyKey?: string;
      readonly isLast?: true;
      /** With `isLast`: any new step gives the job its attempts back. */
      readonly wasCutOff?: true;
      readonly isUndoing?: true;
      /** See `Undoing`. */
      readonly suspendedAt?: number;
      /** See `Undoing`. */
      readonly isByStep?: true;
    })[];
  /**
   * Jobs that have lost their last attempt, or given up an undo. One worker from level 4 on is told of each. Their
   * `token` is 0.
   */
  readonly failed?: readonly (TakenJob &
    Pick<AddInput, "group" | "buffers" | "parts"> & {
      readonly error: string;
      readonly isUndoing: boolean;
      readonly isDropped: boolean;
    })[];
  /** The token and the journal's length of each of the worker's earlier attempts that has one. */
  readonly journals?: readonly (readonly [token: bigint, length: number])[];
  /** The machine's version, from 2 on. It tells a worker that the cluster has upgraded. */
  readonly version?: number;
  /** As in `QueueInfo`. A worker is told once in each shortage. */
  readonly isHeldBack?: true;
  /** Whether the worker will be woken for the next job. Otherwise it must call again when it has a free slot. */
  readonly isIdle: boolean;
  /** The tokens of the outcomes that were refused, because their attempts had ended already. */
  readonly stale: readonly bigint[];
  /** From version 8: the tokens of the other `ok` outcomes that have not made their jobs done, as after a cancel. */
  readonly notDone?: readonly bigint[];
  /** The tokens of the worker's attempts whose jobs have been cancelled. */
  readonly cancelled: readonly bigint[];
  /** For a worker that leaves: those of `keeps` whose keys stay taken. */
  readonly kept?: readonly bigint[];
  /** Some schedules of the queue that are to be fired. */
  readonly due: readonly DueSchedule[];
  /** The cluster's date. */
  readonly date: number;
}

/** The outcome of a job. */
export interface JobOutcome {
  /** How it ended. */
  readonly state: FinishedState;
  /** The number of attempts that it had. */
  readonly attempt: number;
  /** What the handler returned. */
  readonly result: unknown;
  /** As in `JobInfo`. A `done` job has one too for clients that do not know `isDropped` or `parts`. */
  readonly error: string | undefined;
  /** @internal */
  readonly parts?: Parts;
  /** As in `JobInfo`. */
  readonly isDropped?: true;
  /** As in `AddInput`, for `result`. */
  readonly buffers?: string;
}

/** Input of `follow`. */
export interface FollowInput {
  /** The name of the queue. */
  readonly queue: string;
  /** The jobs whose outcomes the session wants. */
  readonly ids: readonly string[];
  /** The size at which the reply stops growing. Default 192 KiB. */
  readonly maxBytes?: number | undefined;
}

/** The answer for one id of `follow`. A `followed` job is unfinished, and a notice will bring its outcome. */
export type FollowAnswer = JobOutcome | "followed" | "missing" | "tooManyFollowers";

/** What the machine sends to a session. */
export type JobsNotice =
  /** The worker should call `work`. */
  | { readonly type: "wake"; readonly worker: number }
  /** A followed job has ended. A large outcome is left out, and `follow` returns it. */
  | ({ readonly type: "finished"; readonly outcome: JobOutcome | undefined } & JobRef)
  /** Notices may have been lost. Every worker should call `work`, and every job should be followed again. */
  | { readonly type: "resync" };
