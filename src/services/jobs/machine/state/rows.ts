/**
 * The rows of the machine's tables. A row is replaced and never changed, because a snapshot may still be reading it.
 * @module
 */

import { assert } from "../../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { FinishedState, JobRef, JobState, QueueLimits, RunOptions, ScheduleInfo } from "../calls.ts";
import { JOB_STATES, RETAINED_MS } from "../limits.ts";
import type { Parts } from "../part-calls.ts";
import type { JobsVersion } from "../rules.ts";
import type { IdSet } from "../store/id-set.ts";
import { type Encoded, lengthOf } from "./encoded.ts";

/** The sort key of every index. */
export interface Position {
  /** A date. */
  readonly at: number;
  /** From `Tables.nextOrder`, so no two rows have the same. */
  readonly order: number;
}

/**
 * `at` is as in `JobInfo`. `order` decides the order within a key. A finished job gets a new one when it frees its key.
 */
export interface Job extends Position {
  readonly queue: string;
  readonly id: string;
  readonly state: JobState;
  /** `undefined` once it is dropped. */
  readonly data: Encoded | undefined;
  readonly key: string | undefined;
  readonly attempt: number;
  /** `undefined` if the job follows its queue's policy. */
  readonly attempts: number | undefined;
  readonly backoffMs: number | undefined;
  readonly addedAt: number;
  readonly slot: number | undefined;
  /**
   * The attempt whose handler may be running. A cancelled job keeps it until the worker reports that the handler has
   * ended. Until then the job blocks its key and cannot be retried or deleted, so no second handler starts beside the
   * first.
   */
  readonly holder: Holder | undefined;
  readonly result: Encoded | undefined;
  readonly error: string | undefined;
  /** The sessions that wait for the outcome. A finished job has none. */
  readonly followers: readonly SessionId[];
  readonly extras: Extras;
  /** From version 7: the memory that the job was charged for when it was added. See `quota/prepaid.ts`. */
  readonly prepaid: number | undefined;
}

/** The fields that most jobs lack, and that no job has in version 1. */
export interface Extras
  extends Pick<RunOptions, "priority" | "group" | "timeLimitMs" | "maxBackoffMs" | "jitter" | "tags"> {
  readonly buffers?: string | undefined;
  readonly resultBuffers?: string | undefined;
  /** Large data, and a large result. The row's own field then has the encoding of `undefined`. */
  readonly dataParts?: Parts | undefined;
  readonly resultParts?: Parts | undefined;
  readonly trace?: string | undefined;
  readonly debounceId?: string | undefined;
  /** The latest date to which the job can be postponed. It is removed when the job starts or is cancelled. */
  readonly debounceUntil?: number | undefined;
  /** Set after a lost attempt: the most such jobs that one session may run while it runs this one. */
  readonly maxLostTogether?: number | undefined;
  /** Set with `maxLostTogether`, which is removed when an attempt has run for this long. */
  readonly apartMs?: number | undefined;
  /** Each is a `FailedAttempt`. */
  readonly failures?: readonly Encoded[] | undefined;
  readonly progress?: Encoded | undefined;
  readonly steps?: readonly Checkpoint[] | undefined;
  /** Those that the handler has not asked for yet. */
  readonly messages?: readonly Checkpoint[] | undefined;
  readonly awaits?: string | undefined;
  /** The queue's own retention when the job finished. */
  readonly retainedMs?: number | undefined;
  /** The order at which the job gave up its steps, result and data. A failed job that is prepaid keeps its data. */
  readonly droppedAt?: number | undefined;
  /**
   * Set by `keepsFailedJobs` and `keepsUndosLeft`. The job is retained as a failed one, and no shortage of free quota
   * deletes its row.
   */
  readonly isKept?: true | undefined;
  /** Set on a job that failed before version 6. Its data may be dropped. */
  readonly mayGiveWay?: true | undefined;
  /** Set on a prepaid job whose queue had a `groupRate`. It pays for the row that its start gives its group. */
  readonly paysForRate?: true | undefined;
  /** Set while a failed job holds its key: the `order` that it had among the jobs of that key. */
  readonly placeInKey?: number | undefined;
  /** What a failed job knows of its steps once they are dropped. */
  readonly finishedSteps?: number | undefined;
  readonly journal?: JournalRef | undefined;
  /** What a prepaid job's journal is charged for, if it has paid for records in advance. */
  readonly journalCharge?: number | undefined;
  /** From version 7, while the stream has values. */
  readonly stream?: StreamRef | undefined;
  /** Set while the journal has open records. */
  readonly waits?: Waits | undefined;
  /** The last suspension: the journal's length then and, until the next run begins, the attempt's token. */
  readonly suspension?:
    | {
        readonly seen: number;
        readonly token?: bigint;
        readonly awaits?: string;
        /** As in `Suspend`, with the index of each wait's record. */
        readonly alsoAwaits?: readonly number[] | "all";
        readonly wasClosed?: true;
      }
    | undefined;
  /**
   * The indexes of the failed records that ended the last attempt. The timeline shows them until the next run begins.
   */
  readonly forgets?: readonly number[] | undefined;
  /** The index of the first failure of a child that was recorded after the job had finished. */
  readonly unseenFrom?: number | undefined;
  /** Whether the failures of `forgets` have used up an attempt. */
  readonly hasFailed?: true | undefined;
  /** Set if a descendant was undone only in part. A retry of this job could start that one afresh. */
  readonly hasDoubtBelow?: true | undefined;
  /** Set if a failed or cancelled child has steps left. A fresh start of this job would replace that child. */
  readonly hasStepsBelow?: true | undefined;
  /** How many attempts no longer count, because a step has since succeeded. */
  readonly renewed?: number | undefined;
  /** Set after a lost worker or a time limit, if the next new step will renew the attempts. */
  readonly wasCutOff?: true | undefined;
  /** How often such a step has renewed them. */
  readonly comebacks?: number | undefined;
  /** Set once the job has started afresh: how often, and the order in its first idempotency key. */
  readonly freshStarts?: { readonly count: number; readonly firstOrder: number } | undefined;
  /** For a job with its own id or a key: the runs of the sagas above its parent. See `journal/descendants.ts`. */
  readonly sagaRuns?: readonly string[] | undefined;
  /** The order in the job's idempotency key, once that differs from `order`. */
  readonly keyOrder?: number | undefined;
  /** The order at which an unfinished job entered its state, if its queue had an open cancel then. */
  readonly enteredAt?: number | undefined;
  /** A failure that the queue's next worker is told of. */
  readonly unreported?: string | undefined;
  /** Set from the first call with an undo, until the job is done. */
  readonly undos?: Undos | undefined;
  /** Set from the cancel or final failure of such a job, until it starts afresh. */
  readonly undoing?: Undoing | undefined;
  /** For the next run. See `NextRun`'s `resume`. */
  readonly patienceMs?: number | undefined;
  /** How many runs in a row have ended as `crowded`. */
  readonly crowdedRuns?: number | undefined;
  /** `name` is the child's name in the parent's journal. The child of a job without a parent is of generation 1. */
  readonly parent?:
    | {
        readonly queue: string;
        readonly id: string;
        readonly name: string;
        readonly generation: number;
        /** Set once the child has failed or been cancelled while a parent with undos waited for it. */
        readonly isSaga?: true;
      }
    | undefined;
}

/** How many of a journal's undos are in each state. */
export interface Undos {
  readonly started: number;
  /** Those of `started` whose children are unfinished. */
  readonly children: number;
  /** Those of `started` whose children have ended with undos left. */
  readonly stuck: number;
  readonly due: number;
  readonly failed: number;
  /** The index of the last start. No record up to it is ever removed. */
  readonly floor: number;
}

/** The failed tries of the next undo. */
export interface UndoTries {
  readonly count: number;
  readonly since: number;
  readonly error: string;
  /** The order in which that undo is next. See `Undoing`. */
  readonly isByStep?: true | undefined;
  /** The count of the undo that is next in the other order, so that workers which take turns still use up both. */
  readonly otherCount?: number | undefined;
}

export interface Undoing {
  /** Whether a retry has repeated the undos that were left. */
  readonly wasReopened?: true | undefined;
  /** How the job will end. The row's own `error` can be dropped meanwhile. */
  readonly outcome: "failed" | "cancelled";
  readonly error: string | undefined;
  /** The token of the attempt that was running when undoing began. */
  readonly stopping: bigint | undefined;
  /** Whether the latest run takes the undos in the order of their steps. Otherwise it takes that of their notes. */
  readonly isByStep?: true | undefined;
  readonly tries?: UndoTries | undefined;
  /** Whether an undo has been tried, so that the job can no longer continue. */
  readonly hasUndone?: true;
  /** The length of the journal at the suspension in which the job was cancelled. No step was under way then. */
  readonly suspendedAt?: number;
  /** Noted at the job's end, so that `retryAll` need not read the journal. */
  readonly hasStepsLeft?: boolean;
  /** Its parent was retried meanwhile. */
  readonly isRetried?: true;
}

/** A summary of a journal's open records. */
export interface Waits {
  readonly open: number;
  readonly children: number;
  /** Since the last fan-out began. */
  readonly endedChildren: number;
  /** The date of the first timer, or `MAX_DATE`. */
  readonly dueAt: number;
  /** The date and index of each record that ends by itself, in order. */
  readonly timers?: Encoded;
}

/** A job's records in `Tables.journals`. */
export interface JournalRef {
  readonly id: number;
  readonly length: number;
  /** The sum of the records' lengths. */
  readonly bytes: number;
  /** What they count towards the quota, with their large values. */
  readonly memory: number;
  /** The sum of the sizes of those values, if there are any. */
  readonly partBytes?: number | undefined;
}

export interface StreamRef extends JournalRef {
  /** How many of its first batches belong to recorded steps. */
  readonly settled: number;
}

/** A cancel or retry of this job that has yet to reach its open children, from the record `next` on. */
export interface Cascade extends JobRef {
  /** `undo` cancels only the children that have one. */
  readonly action: "cancel" | "undo" | "retry";
  readonly next: number;
}

/** The failed jobs that may yet get `mayGiveWay`: from this queue and order on, with an order up to `through`. */
export interface OldFailures {
  readonly through: number;
  readonly queue: string;
  readonly order: number;
}

/** How a session ended, and how many attempts it then held. */
export interface SessionEnd {
  readonly isLost: boolean;
  readonly held: number;
}

/** A step or a message. */
export interface Checkpoint {
  readonly name: string;
  readonly at: number;
  readonly value?: Encoded;
  readonly buffers?: string | undefined;
  /** For a large message. */
  readonly parts?: Parts;
}

export const NO_EXTRAS: Extras = {};
export const NO_FOLLOWERS: readonly SessionId[] = [];

export interface Holder {
  /** The `workerKey`. */
  readonly worker: string;
  readonly token: bigint;
  /** When the job was due. After a lost attempt the job returns to that position in the queue. */
  readonly dueAt: number;
  /** From version 7: the job's limit on attempts when this one began. */
  readonly attempts?: number;
}

/**
 * An `idle` worker has a free slot and must be woken for a job. A `woken` worker has been notified, and should call by
 * `at`. A `busy` worker calls by itself when it has a free slot.
 */
export interface Worker extends Position {
  readonly session: SessionId;
  readonly number: number;
  readonly queue: string;
  readonly state: "idle" | "woken" | "busy";
  /** Only a worker that supports version 2 has one. */
  readonly host?: string | undefined;
  readonly level?: 3 | 4 | 5 | 6 | undefined;
  /** Whether it has been told, during this shortage, that its queue is held back. */
  readonly isWarned?: true | undefined;
}

/** The key of an attempt that a closing worker has given up while its handler still ran. It is kept until `at`. */
export interface KeptKey extends Position {
  readonly queue: string;
  /** The job's `keyOf`. */
  readonly key: string;
  readonly jobId: string;
  readonly session: SessionId;
  readonly worker: number;
  readonly token: bigint;
}

export interface Schedule extends ScheduleInfo {
  readonly data: Encoded;
  readonly dataBytes: number;
  /** Serves as the `revision`, and as the `order` in indexes. */
  readonly order: number;
  /** Whether `nextAt` has come and a worker has been woken, if there is one. */
  readonly isDue: boolean;
  /** While it is due: whether a worker has been told to fire it, and when all workers are woken if none has done so. */
  readonly isOffered?: boolean;
  readonly remindAt?: number | undefined;
  /** The id of the job that it added last. */
  readonly lastJob?: string | undefined;
  /** The first slot of the current timing, while `nextAt` is a slot of the timing before it. */
  readonly resumeAt?: number | undefined;
}

/** A queue has this row while it is paused or has a limit. */
export interface Settings {
  readonly queue: string;
  readonly order: number;
  readonly isPaused: boolean;
  readonly limits: QueueLimits;
  /** The attempts that count towards the rate, oldest first. */
  readonly starts: readonly (readonly [at: number, count: number])[];
  /** Set until a change of the limits has reached all groups and held keys: the next group to reach. */
  readonly settlesFrom?: string | undefined;
}

/** A group has this row while it is paused, or has starts that count towards its rate. */
export interface GroupState extends Pick<Settings, "queue" | "order" | "isPaused" | "starts"> {
  readonly group: string;
  readonly isThrottled: boolean;
  /** When it may start a job again, or can forget its starts. */
  readonly reviewAt: number | undefined;
}

export type KeptState = Exclude<FinishedState, "failed">;

/** The ids of a queue's done or cancelled jobs whose rows are gone. The set changes in place. */
export interface KeptIds {
  readonly queue: string;
  readonly state: KeptState;
  readonly order: number;
  readonly ids: IdSet;
}

export function jobKey(queue: string, id: string): string {
  return `${queue}\0${id}`;
}

export function workerKey(session: SessionId, number: number): string {
  return `${session}\0${number}`;
}

export function isFinished(state: JobState): state is FinishedState {
  return state === "done" || state === "failed" || state === "cancelled";
}

/** Whether the job is kept only for its record. */
export function isRetained({ state, holder }: Job): boolean {
  return isFinished(state) && holder === undefined;
}

export function isDropped({ extras }: Job): boolean {
  return extras.droppedAt !== undefined;
}

/** What a job counts towards `RETAINED_BYTES`. */
export function retainedSizeOf(job: Job): number {
  return sizeOf(job) + (job.extras.journal?.bytes ?? 0);
}

/** When a retained job is deleted. */
export function expiryOf({ state, at, extras }: Job): number {
  return at + (extras.retainedMs ?? RETAINED_MS[state as FinishedState]);
}

export function holderOf({ holder }: Job): Holder {
  assert(holder !== undefined, "the job has a running attempt");
  return holder;
}

/**
 * Up to 4, the newest version of the machine whose jobs the worker can run. At 5 it also reads large values,
 * and at 6 those in streams.
 */
export function levelOf({ host, level }: Pick<Worker, "host" | "level">): JobsVersion {
  return host === undefined ? 1 : (level ?? 2);
}

export function sessionOfWorker(key: string): SessionId {
  return key.slice(0, key.indexOf("\0"));
}

/** The key that orders a job. A debounce acts as one, so that a successor waits for the running job. */
export function keyOf({ key, extras: { debounceId } }: Pick<Job, "key" | "extras">): string | undefined {
  return key ?? (debounceId && `\0debounce\0${debounceId}`);
}

/** The lowest `levelOf` a worker that can run the job. */
export function levelNeededBy({ extras }: Job): JobsVersion {
  if (extras.stream?.partBytes !== undefined) return 6;
  if ((extras.dataParts ?? extras.journal?.partBytes ?? extras.stream) !== undefined) return 5;
  if (extras.messages?.some(({ parts }) => parts !== undefined)) return 5;
  if (extras.undos !== undefined) return 4;
  if (extras.journal !== undefined) return 3;
  return (extras.timeLimitMs ?? extras.steps ?? extras.messages) === undefined ? 1 : 2;
}

export function isUndoing({ state, extras }: Job): boolean {
  return extras.undoing !== undefined && !isFinished(state);
}

/** Whether the job's handler is still in an attempt whose outcome no longer counts. */
export function isStopping({ state, holder, extras }: Job): boolean {
  return holder !== undefined && (state === "cancelled" || holder.token === extras.undoing?.stopping);
}

/** The attempts that count towards `attempts` and the backoff. */
export function usedAttempts({ attempt, extras: { renewed = 0 } }: Job): number {
  return attempt - renewed;
}

export function holdsKeyAfterFailure({ extras }: Job): boolean {
  return extras.placeInKey !== undefined;
}

export function hasUndosLeft({ extras: { undoing, undos } }: Job): boolean {
  return undoing !== undefined && undos!.due + undos!.failed + undos!.children + undos!.stuck > 0;
}

/** Only a job's data and results let an operator repeat its failed undo. */
export function keepsPayload({ extras }: Job): boolean {
  return (extras.undos?.failed ?? 0) + (extras.undos?.stuck ?? 0) > 0;
}

/** Begins the id of a job that `onEnd` has added. No caller can choose such an id, but a slot may have one. */
export const END_JOB_PREFIX = "@end.";

export function isEndJob({ id, slot }: Job): boolean {
  return id.startsWith(END_JOB_PREFIX) && slot === undefined;
}

/** An empty list is not stored. */
export function tagsOf({ tags }: RunOptions): Extras["tags"] {
  return tags?.length ? tags : undefined;
}

/** An upper bound on the encoded size of tags. */
export function tagsSize({ tags }: Pick<RunOptions, "tags">): number {
  return tags === undefined ? 0 : tags.reduce((sum, tag) => sum + 4 + 3 * tag.length, 16);
}

export function isChild({ extras }: Job): boolean {
  return extras.parent !== undefined;
}

/** Whether the job, or its parent, holds quota that only its end frees. */
export function hasBegun(job: Job): boolean {
  return (job.extras.journal ?? job.extras.steps ?? job.extras.awaits) !== undefined || isChild(job);
}

/** Sets fields, and removes those that are `undefined`. Jobs without any share one object. */
export function withExtras(extras: Extras, changes: Extras): Extras {
  for (const field in changes) {
    if (changes[field as keyof Extras] === extras[field as keyof Extras]) continue;
    const changed = defined({ ...extras, ...changes });
    return Object.keys(changed).length === 0 ? NO_EXTRAS : changed;
  }
  return extras;
}

/** Leaves out the fields that are `undefined`. They would be encoded, and version 1 must not show them. */
export function defined<Fields extends object>(
  fields: Fields,
): { [Name in keyof Fields]?: Exclude<Fields[Name], undefined> } {
  const kept: Partial<Fields> = {};
  for (const name in fields) if (fields[name] !== undefined) kept[name] = fields[name];
  return kept as never;
}

export function byState<Value>(make: (state: JobState) => Value): Record<JobState, Value> {
  return Object.fromEntries(JOB_STATES.map((state) => [state, make(state)])) as Record<JobState, Value>;
}

/** An upper bound on the encoded size of a job in a reply. */
export function sizeOf({ id, key = "", error = "", queue, data, result, extras }: Job): number {
  const bytes = 160 + 3 * (queue.length + id.length + key.length + error.length) + lengthOf(data) + lengthOf(result);
  if (extras === NO_EXTRAS) return bytes;
  const { group, buffers, resultBuffers, trace, debounceId, awaits, failures = [], progress, steps = [] } = extras;
  const marks = lengthOf(buffers) + lengthOf(resultBuffers);
  const texts = marks + lengthOf(group) + lengthOf(trace) + lengthOf(debounceId) + lengthOf(awaits);
  return (
    bytes + 160 + 3 * texts + tagsSize(extras) + totalLength(failures) + lengthOf(progress) + checkpointsSize(steps)
  );
}

export function checkpointsSize(records: readonly Checkpoint[]): number {
  return records.reduce(
    (sum, one) => sum + 28 + 3 * (one.name.length + lengthOf(one.buffers)) + lengthOf(one.value),
    0,
  );
}

function totalLength(values: readonly (Encoded | undefined)[]): number {
  return values.reduce<number>((sum, value) => sum + lengthOf(value), 0);
}
