/**
 * The limits and defaults of the jobs machine. They decide what commands do, so a change needs a new machine version.
 * @module
 */
import type { FinishedState, JobState } from "./calls.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const HOUR_MS = 3_600_000;

export const MAX_NAME_LENGTH = 256;
export const MAX_ID_LENGTH = 512;
export const MAX_ERROR_LENGTH = 1000;
/** The limit on data, a result, a step's result and a message. The last KiB is for the encoding of 10 MiB. */
export const MAX_VALUE_BYTES: number = 10 * MIB + KIB;
/** The limit on a job's data, journal, unread messages and stream together. */
export const MAX_JOB_BYTES: number = 64 * MIB;
/** The most JSON that a node or the CLI reads for such values. It takes more space than their encoding. */
export const MAX_JSON_BYTES: number = 32 * MIB;
export const PART_BYTES: number = 120 * KIB;
export const MIN_PART_BYTES: number = 4 * KIB;
/** Larger data travels in parts, and so do results, steps' results and messages above their own limits. */
export const MAX_DATA_BYTES: number = 128 * KIB;
export const MAX_RESULT_BYTES: number = 64 * KIB;
/** Replies wrap data and results in further levels, and must stay within the 64 that can be encoded. */
export const MAX_VALUE_DEPTH = 32;
/** A reply stops growing at this size, which leaves a margin below the default `maxBodyBytes`. */
export const MAX_REPLY_BYTES: number = 192 * KIB;
/** A larger result is left out of the notice, and the client asks for it. */
export const MAX_NOTICE_RESULT_BYTES: number = 4 * KIB;

export const MAX_DETAIL_LENGTH = 1500;
export const MAX_HOST_LENGTH = 100;
/** The limit on `buffers` and on `trace`. */
export const MAX_NOTE_LENGTH = 600;
export const MAX_PROGRESS_BYTES: number = KIB;
export const KEPT_FAILURES = 3;
/** What stays of an error when free quota is short. */
export const SHORT_ERROR_LENGTH = 100;
/** Short enough to outlast `drop`. */
export const OUT_OF_QUOTA =
  "JobOutOfRoom: begun jobs have used up the quota and its reserve; store less in steps, or add memory";
/** How a worker's report of a time limit begins. Released workers have no other way to say it. */
export const TIME_LIMIT_EXCEEDED = "the attempt exceeded its time limit";
/** How often a new step gives a job its attempts back after a lost worker or a time limit. */
export const MAX_COMEBACKS = 10;
/** Precedes the reason in the error of a job that has failed with all its steps done. */
export const RESULT_NOT_STORED = "the handler has returned, but its result cannot be stored: ";
export const ERROR_DROPPED = "the error was dropped to free memory";
export const MAX_TAGS = 10;
export const MAX_TAG_LENGTH = 128;
/** How much of a job's error the job of `onEnd` gets, in UTF-8. Every unfinished job pays for this much. */
export const END_ERROR_BYTES = 200;
/** Each retry in a queue with `onEnd` sets room aside, so a small batch must fit where a large one would not. */
export const END_RETRIES_PER_ENTRY = 64;
/** Beyond this many, a suspended job counts as awaiting the message of every open wait. */
export const MAX_AWAITED_NAMES = 16;
export const MAX_PRIORITY = 1_000_000_000;
/** The longest delay that a runtime's timer takes. */
export const MAX_TIME_LIMIT_MS: number = 2 ** 31 - 1;
/** The default `maxMs` of a debounce, as a multiple of its `ms`. */
export const DEBOUNCE_CAP_FACTOR = 10;

/**
 * In version 2 a job's steps travel in one reply with its data. The limits on bytes are for all steps or unread
 * messages of a job.
 */
export const MAX_STEPS = 1000;
export const MAX_STEP_BYTES: number = 64 * KIB;
export const MAX_MESSAGES = 100;
export const MAX_MESSAGE_BYTES: number = 16 * KIB;
export const MAX_STEP_NAME_LENGTH = 100;
export const SHOWN_STEPS = 50;

export const MAX_STEP_RESULT_BYTES: number = 128 * KIB;
/** Before version 7, in place of `MAX_JOB_BYTES`. */
export const MAX_JOURNAL_BYTES: number = 16 * MIB;
/** The most steps, waits and children of a job. The worker checks this, so that it can refuse a step before it runs. */
export const MAX_CALLS = 10_000;
/** A step has one record. A wait, a child and each backoff of a step have two. */
export const MAX_RECORDS = 30_000;
/** Of the command of a `job.call`. */
export const MAX_CALL_REPLY_BYTES: number = 128 * KIB;
export const MAX_STEP_ATTEMPTS = 1000;
/** With the default backoff, these tries take about a day. */
export const DEFAULT_UNDO_ATTEMPTS = 36;
/** An undo that is refused at the quota has this many, because only the end of its job may free any memory. */
export const UNDO_ATTEMPTS_AT_QUOTA = 5;
/** See `History.cleanup`. */
export const MAX_CLEANUP_CALLS = 32;
/** A result of this size is stored even at the quota. */
export const RESERVED_RESULT_BYTES = 256;
/** Values share a batch up to this size. Before version 8, it is also the limit on one value. */
export const STREAM_BATCH_BYTES: number = 64 * KIB;
/** Bounds the work of taking values back. A worker sends less and less often, and so stays below this. */
export const MAX_UNSETTLED_BATCHES = 40_000;
export const SHOWN_ERROR_LENGTH = 200;
export const MAX_GENERATIONS = 100;
export const SHOWN_RESULT_BYTES = 512;
/** While this many children are open, only the first few that end wake their parent at once. */
export const FAN_OUT = 8;
export const PROMPT_CHILDREN = 4;
export const MIN_FAN_OUT_DELAY_MS = 10;
export const MAX_FAN_OUT_DELAY_MS: number = HOUR_MS;
/** A job whose handler may have been busy when it was suspended is replayed once after this time. */
export const RECHECK_MS = 60_000;
/**
 * A parent that waits for free quota runs again after a quarter of the time that it has waited, within these bounds.
 */
export const MIN_QUOTA_RETRY_MS = 1000;
export const MAX_QUOTA_RETRY_MS = 60_000;
/** The jobs that fill a queue may all wait to commit into it, so every this many postponements use an attempt. */
export const MAX_CROWDED_RUNS = 60;

export const MAX_QUEUES = 4096;
export const MAX_SCHEDULES = 10_000;
export const MAX_WORKERS_PER_SESSION = 256;
export const MAX_CONCURRENCY = 1024;
export const MAX_KEPT_KEYS_PER_SESSION = 1024;
/** How long a key is kept for a handler that outlives its worker. */
export const KEPT_KEY_MS = 300_000;
/** The most outcomes or ids in one command, rows in one page, and timers in one tick. */
export const MAX_BATCH = 1024;
/** The most groups, and the most held keys, that one entry adapts to new limits or to the date. */
export const SETTLED_PER_ENTRY = 256;
export const DEFAULT_PAGE_JOBS = 100;
/** The most jobs that one call looks at, when it searches by id, group or key. */
export const MAX_SEARCHED_JOBS = 10_000;
/** The most jobs that one entry retries or cancels by their group or key. */
export const MAX_MATCHED_JOBS = 256;
/** The work after which an entry leaves the rest to later ones. Touching a record of a journal costs 1. */
export const ENTRY_BUDGET = 16_384;
export const JOB_WRITE_COST: number = ENTRY_BUDGET / MAX_BATCH;
export const RECORD_COPY_COST = 4;
export const UNFOLLOW_COST = 4;
/** A journal of up to this many records is freed with its job. */
export const SHORT_JOURNAL = 16;
export const MAX_FOLLOWERS_PER_JOB = 256;
export const MAX_FOLLOWS_PER_SESSION = 50_000;
export const MAX_FOLLOWS = 250_000;

export const DEFAULT_ATTEMPTS = 3;
export const MAX_ATTEMPTS = 1_000_000;
export const DEFAULT_BACKOFF_MS = 1000;
/** By default the backoff doubles until it reaches this. */
export const MAX_DOUBLED_BACKOFF_MS: number = HOUR_MS;
/** The last millisecond of the year 9999. */
export const MAX_DATE = 253_402_300_799_999;
export const MAX_DELAY_MS: number = 100 * 366 * 24 * HOUR_MS;
export const MIN_EVERY_MS = 100;

/** A slot that no worker has fired for this long is missed. */
export const MISSED_AFTER_MS = 60_000;
/** A woken worker has this long to take its jobs. Then it may be dead, and all idle workers are woken. */
export const WAKE_TIMEOUT_MS = 100;
/** A worker has this long to fire a slot that it was told of. Then the other workers are told. */
export const FIRE_TIMEOUT_MS = 1000;
/** Attempts that were lost together for the first time are retried in this many parts, one after the other. */
export const RETRY_PARTS = 8;
/** The next part starts after this time at the latest. */
export const APART_MS = 30_000;

/** By default each queue retains its finished jobs of each state up to these bounds. The oldest give way first. */
export const RETAINED_JOBS = 10_000;
export const RETAINED_BYTES: number = 16 * MIB;
export const RETAINED_MS: Readonly<Record<FinishedState, number>> = {
  done: 24 * HOUR_MS,
  cancelled: 24 * HOUR_MS,
  failed: 14 * 24 * HOUR_MS,
};

export interface Backoff {
  readonly backoffMs: number;
  readonly maxBackoffMs?: number | undefined;
  readonly jitter?: number | undefined;
}

/** The delay after a failed attempt. `chance` is at least 0 and below 1. */
export function backoffOf(backoff: Backoff & { readonly attempt: number }, chance: number = 0): number {
  const { backoffMs, maxBackoffMs = Math.max(backoffMs, MAX_DOUBLED_BACKOFF_MS), jitter = 0, attempt } = backoff;
  const ms = Math.min(backoffMs * (1 << Math.min(attempt - 1, 30)), maxBackoffMs);
  return ms - Math.floor(ms * jitter * chance);
}

/** The delay of a `RetryAfter`. A missing header gives 0, which must not call the service again and again. */
export function postponementOf(ms: number, firstBackoffMs: number): number {
  return ms > 0 ? ms : Math.max(DEFAULT_BACKOFF_MS, firstBackoffMs);
}

/** In the order in which `list` shows them. */
export const JOB_STATES: readonly JobState[] = [
  "running",
  "waiting",
  "delayed",
  "blocked",
  "failed",
  "cancelled",
  "done",
];
