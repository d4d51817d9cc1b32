/**
 * The state of the jobs machine: tables, and the indexes over them. Only the tables are in a snapshot. Every write goes
 * through this file, which derives the indexes from the rows alone, so a restored replica has the same indexes.
 * @module
 */

import { assert } from "../../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { FinishedState, JobRef, JobState } from "../calls.ts";
import type { GroupRef } from "../control-calls.ts";
import { MAX_DATE, SHORT_JOURNAL } from "../limits.ts";
import {
  CASCADE_MEMORY,
  groupStateMemory,
  KEPT_IDS_MEMORY,
  keptKeyMemory,
  OBJECT_COSTS,
  PACKED_COSTS,
  QUEUE_MEMORY,
  SESSION_MEMORY,
  SETTINGS_MEMORY,
  scheduleMemory,
  workerMemory,
} from "../quota/costs.ts";
import type { Shortage } from "../quota/figures.ts";
import { Ledger } from "../quota/ledger.ts";
import { PREPAID_COSTS } from "../quota/prepaid.ts";
import type { JobsRules } from "../rules.ts";
import type { IdSet } from "../store/id-set.ts";
import { JobIndex, JobStore } from "../store/job-store.ts";
import { Journals } from "../store/journals.ts";
import { unpack } from "../store/packing.ts";
import { type Handle, MemoryRecords, type Records } from "../store/records.ts";
import { Stream } from "../store/streams.ts";
import { throttledUntil } from "../workers/rate.ts";
import { Cascades } from "./cascades.ts";
import { RecentChanges } from "./changes.ts";
import { standInFor } from "./encoded.ts";
import { HeldResults } from "./held-results.ts";
import { type Index, newIndex } from "./indexes.ts";
import { LargeValues } from "./large-values.ts";
import { JobQueue } from "./queue.ts";
import { type FinishCounts, RecentOutcomes } from "./recent.ts";
import {
  byState,
  expiryOf,
  type GroupState,
  holdsKeyAfterFailure,
  isFinished,
  isRetained,
  isStopping,
  isUndoing,
  type Job,
  type JournalRef,
  jobKey,
  type KeptIds,
  type KeptKey,
  type KeptState,
  keepsPayload,
  levelOf,
  NO_FOLLOWERS,
  type OldFailures,
  type Position,
  type Schedule,
  type SessionEnd,
  type Settings,
  sessionOfWorker,
  type Worker,
  withExtras,
  workerKey,
} from "./rows.ts";
import { RunningParents } from "./running-parents.ts";
import { StepHolders } from "./step-holders.ts";

/** A row that has something to do at a date. */
export type Timer = Job | Worker | Schedule | Settings | KeptIds | KeptKey | GroupTimer;

interface GroupTimer {
  readonly reviews: GroupRef;
  readonly order: number;
}

/** Kept ids are freed at multiples of this, so that they cause few ticks. */
const ID_EXPIRY_STEP_MS = 5000;

/** What one session has. The order of these collections differs between replicas, so sort before acting on them. */
class SessionIndex {
  readonly workers: Map<number, Worker> = new Map();
  /** By `jobKey`. */
  readonly followed: Set<string> = new Set();
  /** The held jobs whose previous attempt was lost. */
  readonly retriedLost: Set<Job> = new Set();
  readonly keptKeys: Set<KeptKey> = new Set();
  /** The number of held jobs that run their undos. */
  undoRuns = 0;
}

interface SharedShortage extends Shortage {
  /** Each queue's part of the reserve. */
  readonly shareBytes: number;
}

export class Tables {
  readonly records: Records = new MemoryRecords();
  readonly store: JobStore = new JobStore(this.records);
  readonly journals: Journals = new Journals(this.records);
  readonly largeValues: LargeValues = new LargeValues(this.journals, (row, change) => {
    this.ledger.countStaged(row, change);
    this.stepHolders.countStaged(row, change);
  });
  readonly stepHolders: StepHolders = new StepHolders();
  readonly runningParents: RunningParents = new RunningParents();
  /** By `workerKey`. */
  readonly workers: VersionedMap<string, Worker> = new VersionedMap();
  /** By `order`. */
  readonly keptKeys: VersionedMap<number, KeptKey> = new VersionedMap((a, b) => a - b);
  readonly schedules: VersionedMap<string, Schedule> = new VersionedMap();
  /** The sessions that have called `work` or `follow`, and so may have missed a notification. */
  readonly sessions: VersionedMap<SessionId, SessionIndex> = new VersionedMap();
  /** Those of `sessions` that have ended, and have too much to be cleared in one entry. */
  readonly endedSessions: VersionedMap<SessionId, SessionEnd> = new VersionedMap();
  /** By queue. */
  readonly settings: VersionedMap<string, Settings> = new VersionedMap();
  /** The order at which each group with waiting or held jobs last started one, by the `jobKey` of queue and group. */
  readonly turns: VersionedMap<string, number> = new VersionedMap();
  /** By queue, while that exists. */
  readonly failedAttempts: VersionedMap<string, number> = new VersionedMap();
  /** By queue, the date until which a cancel in several batches may go on. */
  readonly openCancels: VersionedMap<string, number> = new VersionedMap();
  /** By queue, while that exists. */
  readonly finished: VersionedMap<string, Readonly<Record<FinishedState, number>>> = new VersionedMap();
  /** By the `jobKey` of queue and group. */
  readonly groups: VersionedMap<string, GroupState> = new VersionedMap();
  readonly cascades: Cascades = new Cascades();
  /** The length of each journal that has lost its job and is not freed yet, by its id. */
  readonly discardedJournals: VersionedMap<number, number> = new VersionedMap((a, b) => a - b);
  readonly heldResults: HeldResults = new HeldResults(this.largeValues);
  readonly recentOutcomes: RecentOutcomes = new RecentOutcomes(this.largeValues, this.heldResults);
  finishCounts: FinishCounts = new Map();
  lastOrder = 0;
  /** Part of the idempotency keys of the jobs that were added after it came. */
  salt: { readonly text: string; readonly afterOrder: number } | undefined;
  /** How many finished jobs have given up their data to free memory. */
  dropped = 0;
  /**
   * Set by the migration. Idle workers learn of the new version only from a reply, so the next tick makes them call.
   */
  owesResync = false;
  /** Set by the migration to version 7, until ticks have marked these jobs. */
  oldFailures: OldFailures | undefined;
  /** What the primary has last logged about the free quota. */
  shortage: SharedShortage | undefined;
  /** The limit that it has last logged for `runningBytes`. */
  maxRunningBytes: number | undefined;

  readonly queues: VersionedMap<string, JobQueue> = new VersionedMap();
  readonly counts: Record<JobState, number> = byState(() => 0);
  readonly changes: RecentChanges = new RecentChanges();
  /** What the rows of the paused groups take. */
  pausedGroupBytes = 0;
  /** The number of pairs of a job and a follower. */
  follows = 0;
  /**
   * The first is that of the running version. An older version also keeps the later ledgers, so that its migration need
   * not read every job in one step.
   */
  #ledgers: readonly Ledger[] = [OBJECT_COSTS, PACKED_COSTS, PREPAID_COSTS].map(
    (costs) => new Ledger(this.store, costs),
  );
  /** The delayed and the retained jobs. */
  readonly #jobTimers: JobIndex<Position> = new JobIndex(this.store, this.store.byDate);
  /** All other timers. */
  readonly #timers: Index<Timer> = newIndex();
  /** The date of each timer of kept ids, by their `order`. */
  readonly #idTimers: Map<number, number> = new Map();
  /** The held jobs of each worker, by `workerKey` and id. */
  readonly #held: Map<string, Map<string, Job>> = new Map();
  /** The date of the first timer, cached because the replica asks after every entry. */
  #deadline: number | "unknown" = "unknown";

  /** Those of the running version. */
  rules: JobsRules;
  /** Whether `writeWorker` has left an index that no snapshot would restore. Only the migration may consult this. */
  hasCorruptIndexes = false;
  /** Only during an entry in a shortage: the queues whose jobs' children it has written. */
  parentQueues: Set<string> | undefined;

  constructor(rules: JobsRules) {
    this.rules = rules;
    this.migrate(rules);
  }

  migrate(rules: JobsRules): this {
    this.rules = rules;
    if (rules.countsPackedJobs) this.#ledgers = this.#ledgers.slice(rules.keepsUntilExpiry ? -1 : -2);
    this.owesResync = this.workers.size > 0;
    return this;
  }

  get ledger(): Ledger {
    return this.#ledgers[0]!;
  }

  /** What the machine counts towards the quota. */
  get bytes(): number {
    return (
      this.ledger.bytes +
      this.sessions.size * SESSION_MEMORY +
      this.cascades.size * CASCADE_MEMORY +
      this.recentOutcomes.bytes +
      this.heldResults.bytes -
      this.heldResults.sharedBytes
    );
  }

  get backlogBytes(): number {
    return this.ledger.backlogBytes;
  }

  get begunBytes(): number {
    return this.ledger.begunBytes;
  }

  get droppableBytes(): number {
    return this.ledger.droppableBytes + this.recentOutcomes.bytes - this.heldResults.sharedBytes;
  }

  get hasDeferredWork(): boolean {
    return this.cascades.size > 0 || this.discardedJournals.size > 0 || this.oldFailures !== undefined;
  }

  nextOrder(): number {
    return ++this.lastOrder;
  }

  job(queue: string, id: string): Job | undefined {
    const handle = this.queues.get(queue)?.handleOf(id);
    return handle === undefined ? undefined : this.store.read(handle);
  }

  /** By `jobKey`. */
  jobByKey(key: string): Job | undefined {
    const end = key.indexOf("\0");
    return this.job(key.slice(0, end), key.slice(end + 1));
  }

  /** The queue of a row that is in the tables. */
  queueOf(row: { readonly queue: string }): JobQueue {
    const queue = this.queues.get(row.queue);
    assert(queue !== undefined, "a queue exists while it has a row");
    return queue;
  }

  /** In no particular order. */
  heldBy(worker: string): Job[] {
    return [...(this.#held.get(worker)?.values() ?? [])];
  }

  heldCountOf(worker: string): number {
    return this.#held.get(worker)?.size ?? 0;
  }

  group({ queue, group }: GroupRef): GroupState | undefined {
    return this.groups.size === 0 ? undefined : this.groups.get(jobKey(queue, group));
  }

  session(id: SessionId): SessionIndex {
    let session = this.sessions.get(id);
    if (session === undefined) this.sessions.set(id, (session = new SessionIndex()));
    return session;
  }

  get deadline(): number | undefined {
    if (this.#deadline === "unknown")
      this.#deadline = Math.min(firstEntry(this.#timers)?.[0].at ?? Infinity, this.#firstJobTimer);
    return this.#deadline === Infinity ? undefined : (this.#deadline as number);
  }

  dueTimer(date: number): Timer | undefined {
    if ((this.deadline ?? Infinity) > date) return undefined;
    const handle = this.#jobTimers.first();
    const other = firstEntry(this.#timers);
    const isJob = handle !== undefined && (other === undefined || this.store.byDate(other[0], handle) > 0);
    return isJob ? this.store.read(handle) : other?.[1];
  }

  get #firstJobTimer(): number {
    const handle = this.#jobTimers.first();
    return handle === undefined ? Infinity : this.store.fieldsOf(handle).date;
  }

  /** The id must be free. */
  insertJob(job: Job): void {
    const queue = this.#queue(job.queue, undefined, job);
    const handle = this.store.write(job, undefined);
    queue.ids.set(job.id, handle);
    this.changes.note(job);
    this.#countJob(queue, job, handle, 1);
    this.#indexFollowers(job, NO_FOLLOWERS, job.followers);
  }

  /** Replaces the job of this queue and id. A journal that the job no longer has is deleted. */
  writeJob(given: Job): Job {
    if (given.extras.stream !== undefined && given.state !== "running") given = this.#withSettledStream(given);
    const job = this.openCancels.size === 0 && given.extras.enteredAt === undefined ? given : this.#withEntry(given);
    this.#replaceJob(job, job);
    return job;
  }

  /** However an attempt ends, its unrecorded steps take their values back. The caller's row may be from before that. */
  #withSettledStream(job: Job): Job {
    const { settled, length } = job.extras.stream!;
    if (settled === length) return job;
    const stream = new Stream(this, this.job(job.queue, job.id)!.extras.stream);
    stream.takeBackAll();
    return { ...job, extras: withExtras(job.extras, { stream: stream.ref }) };
  }

  #withEntry(job: Job): Job {
    const old = this.openCancels.has(job.queue) && !isFinished(job.state) ? this.job(job.queue, job.id) : undefined;
    const enteredAt = old && (old.state === job.state ? old.extras.enteredAt : this.nextOrder());
    return { ...job, extras: withExtras(job.extras, { enteredAt }) };
  }

  /** A quicker `writeJob` for a held job whose followers, journal or stream have grown. No index sorts by those. */
  growJob(job: Job, changed: JobRef = job): void {
    const handle = this.store.recentHandleOf(job);
    const old = handle === undefined ? undefined : this.store.read(handle);
    if (old?.holder === undefined || !canSkipIndexes(old)) return this.#replaceJob(job, job);
    for (const ledger of this.#ledgers) {
      ledger.countJob(old, handle!, -1);
      ledger.countJob(job, handle!, 1);
    }
    this.largeValues.countJob(old, -1);
    this.largeValues.countJob(job, 1);
    this.stepHolders.countJob(old, -1);
    this.stepHolders.countJob(job, 1);
    this.runningParents.countJob(old, -1);
    this.runningParents.countJob(job, 1);
    this.store.replaceObject(handle!, job);
    this.changes.note(changed);
    this.#held.get(old.holder.worker)!.set(job.id, job);
    if (job.extras.parent !== undefined) this.parentQueues?.add(job.extras.parent.queue);
    this.#indexFollowers(old, old.followers, job.followers);
  }

  deleteJob(ref: JobRef): void {
    this.#replaceJob(ref, undefined);
  }

  #replaceJob(ref: JobRef, job: Job | undefined): void {
    const queue = this.#queue(ref.queue, ref, job);
    const handle = this.store.recentHandleOf(ref) ?? queue.handleOf(ref.id);
    assert(handle !== undefined, "the job that is replaced is in the tables");
    const old = this.store.read(handle);
    this.changes.note(old);
    this.#countJob(queue, old, handle, -1);
    const { journal, parent, stream } = old.extras;
    if (parent !== undefined) this.parentQueues?.add(parent.queue);
    if (journal !== undefined && journal.id !== job?.extras.journal?.id) this.#discard(journal);
    // A stream that has been taken back whole has no record left to free.
    if (stream !== undefined && stream.id !== job?.extras.stream?.id && this.journals.has(stream, 0))
      this.#discard(stream);
    if (job === undefined) {
      queue.ids.delete(old.id, handle);
      this.store.delete(handle);
    } else this.#countJob(queue, job, this.store.write(job, handle), 1);
    this.#indexFollowers(old, old.followers, job?.followers ?? NO_FOLLOWERS);
    const { group = "" } = (job ?? old).extras;
    if (this.turns.size > 0 && !queue.ready.hasGroup(group)) this.turns.delete(jobKey(ref.queue, group));
  }

  #discard(journal: JournalRef): void {
    if (journal.partBytes !== undefined) this.largeValues.releaseJournal(journal.id);
    const isDeferred =
      this.rules.boundsEntries && (journal.length > SHORT_JOURNAL || this.cascades.rows.has(journal.id));
    if (isDeferred) this.discardedJournals.set(journal.id, journal.length);
    else this.journals.delete(journal);
  }

  /** Inserts a job that is packed already. The caller adds it to its queue's `ids`. */
  restoreJob(record: Uint8Array): Handle {
    // The indexes and the account need only the lengths of data and result.
    const job = unpack(record, standInFor);
    const queue = this.#queue(job.queue, undefined, job);
    const handle = this.records.put(record);
    this.#countJob(queue, job, handle, 1);
    this.#indexFollowers(job, NO_FOLLOWERS, job.followers);
    return handle;
  }

  /**
   * Inserts, replaces or deletes a worker, which never changes its queue. Up to version 3 the row that leaves the
   * indexes is the one that the caller has `read`, even if that is stale: logs of those versions must replay as they
   * ran.
   */
  writeWorker(read: Worker | undefined, worker: Worker | undefined): void {
    const { queue: name, session, number } = (worker ?? read) as Worker;
    const current = this.workers.get(workerKey(session, number));
    const old = this.rules.wakesAtEnd ? current : read;
    this.hasCorruptIndexes ||= old !== current;
    const queue = this.#queue(name, old, worker);
    this.#count(name, (worker ? workerMemory(worker) : 0) - (old ? workerMemory(old) : 0));
    if (old !== undefined) queue.workersByLevel[levelOf(old)]!--;
    if (worker !== undefined) queue.workersByLevel[levelOf(worker)]!++;
    if (old !== undefined) queue.workers[old.state].delete(old);
    if (old?.state === "woken") this.#clearTimer(old.at, old);
    if (worker === undefined) {
      this.workers.delete(workerKey(session, number));
      this.session(session).workers.delete(number);
      return;
    }
    this.workers.set(workerKey(session, number), worker);
    this.session(session).workers.set(number, worker);
    queue.workers[worker.state].set(worker, worker);
    if (worker.state === "woken") this.#setTimer(worker.at, worker);
  }

  /** Inserts or deletes the row. */
  countKeptKey(row: KeptKey, change: 1 | -1): void {
    const queue = change === 1 ? this.#queue(row.queue, undefined, row) : this.#queue(row.queue, row, undefined);
    this.#count(row.queue, change * keptKeyMemory(row));
    queue.countKeptKey(row, change);
    if (change === 1) {
      this.keptKeys.set(row.order, row);
      this.session(row.session).keptKeys.add(row);
      this.#setTimer(row.at, row);
    } else {
      this.keptKeys.delete(row.order);
      this.session(row.session).keptKeys.delete(row);
      this.#clearTimer(row.at, row);
    }
  }

  /** Inserts, replaces or deletes a schedule. */
  writeSchedule(name: string, schedule: Schedule | undefined): void {
    const old = this.schedules.get(name);
    // The new row counts first, so that a queue outlives the replacement of its only row.
    const queue = schedule && this.#queue(schedule.queue, undefined, schedule);
    if (old !== undefined) {
      const oldQueue = this.#queue(old.queue, old, undefined);
      this.#count(old.queue, -scheduleMemory(old));
      if (old.isDue) dueIndexOf(oldQueue, old).delete({ at: old.nextAt, order: old.order });
      this.#clearTimer(old.isDue ? old.remindAt : old.nextAt, old);
      this.schedules.delete(old.name);
    }
    if (schedule === undefined || queue === undefined) return;
    this.#count(schedule.queue, scheduleMemory(schedule));
    if (schedule.isDue) dueIndexOf(queue, schedule).set({ at: schedule.nextAt, order: schedule.order }, schedule);
    this.#setTimer(schedule.isDue ? schedule.remindAt : schedule.nextAt, schedule);
    this.schedules.set(schedule.name, schedule);
  }

  /** Inserts, replaces or deletes the settings of a queue. */
  writeSettings(name: string, settings: Settings | undefined): void {
    const old = this.settings.get(name);
    const queue = this.#queue(name, old, settings);
    this.#moveEndQueue(name, old?.limits.onEnd ?? undefined, settings?.limits.onEnd ?? undefined);
    this.#count(name, (settings ? SETTINGS_MEMORY : 0) - (old ? SETTINGS_MEMORY : 0));
    queue.settings = settings;
    for (const row of queue.keptIds?.values() ?? []) this.#retimeIds(row, idTimerOf(queue, row));
    queue.ready.limitGroups(settings?.limits.groupConcurrency ?? Infinity);
    if (old !== undefined) this.#clearTimer(settingsTimerOf(old), old);
    if (settings === undefined) this.settings.delete(name);
    else {
      this.settings.set(name, settings);
      this.#setTimer(settingsTimerOf(settings), settings);
    }
  }

  /** The queue of `onEnd` exists while it is named, so no end of a job has to create it. */
  #moveEndQueue(name: string, from: string | undefined, to: string | undefined): void {
    if (from === to) return;
    if (to !== undefined) this.#queue(to, undefined, { queue: to });
    if (from !== undefined) this.#queue(from, { queue: from }, undefined);
    for (const ledger of this.#ledgers) ledger.setEndQueue(name, to);
  }

  /** Inserts, replaces or deletes the row of a group. */
  writeGroup({ queue: name, group }: GroupRef, row: GroupState | undefined): void {
    const key = jobKey(name, group);
    const old = this.groups.get(key);
    const queue = this.#queue(name, old, row);
    if (row !== undefined) this.#countGroup(row, 1);
    if (old !== undefined) this.#countGroup(old, -1);
    if (row === undefined) this.groups.delete(key);
    else this.groups.set(key, row);
    if (row?.isPaused) (queue.pausedGroups ??= new VersionedMap()).set(group, true);
    else if (old?.isPaused) queue.pausedGroups?.delete(group);
    if (queue.pausedGroups?.size === 0) queue.pausedGroups = undefined;
    queue.ready.review(group);
    if (old?.reviewAt === row?.reviewAt) return;
    const timer = { reviews: { queue: name, group }, order: (row ?? old)!.order };
    this.#clearTimer(old?.reviewAt, timer);
    this.#setTimer(row?.reviewAt, timer);
  }

  #countGroup(row: GroupState, change: 1 | -1): void {
    for (const ledger of this.#ledgers) ledger.countGroupRow(row, change);
    if (row.isPaused) this.pausedGroupBytes += change * groupStateMemory(row, row.starts.length);
  }

  /** Inserts the row with its first id, and deletes it with its last. */
  changeKeptIds(row: KeptIds, change: (ids: IdSet) => void): void {
    const old = this.queues.get(row.queue)?.keptIds?.get(row.state);
    const queue = this.#queue(row.queue, old, row);
    if (old !== undefined) this.#countIds(old, -1);
    change(row.ids);
    (queue.keptIds ??= new Map()).set(row.state, row);
    this.#countIds(row, 1);
    if (row.ids.size === 0) this.deleteKeptIds(row);
    else this.#retimeIds(row, idTimerOf(queue, row));
  }

  deleteKeptIds(row: KeptIds): void {
    this.#countIds(row, -1);
    this.#retimeIds(row, undefined);
    this.#queue(row.queue, row, undefined).keptIds?.delete(row.state);
  }

  #countIds({ queue, ids }: KeptIds, change: 1 | -1): void {
    for (const ledger of this.#ledgers) ledger.countIds(queue, KEPT_IDS_MEMORY + ids.bytes, ids.outsideBytes, change);
  }

  #retimeIds(row: KeptIds, at: number | undefined): void {
    const old = this.#idTimers.get(row.order);
    if (old === at) return;
    this.#clearTimer(old, row);
    this.#setTimer(at, row);
    if (at === undefined) this.#idTimers.delete(row.order);
    else this.#idTimers.set(row.order, at);
  }

  /** The queue of a row that is being written. Creates the queue for its first row, and drops it with its last. */
  #queue(name: string, old: object | undefined, row: object | undefined): JobQueue {
    let queue = this.queues.get(name);
    if (queue === undefined) {
      this.queues.set(name, (queue = this.#newQueue(name)));
      this.#count(name, QUEUE_MEMORY);
    }
    if (old === undefined) queue.rows++;
    if (row === undefined && --queue.rows === 0) {
      this.queues.delete(name);
      this.failedAttempts.delete(name);
      this.openCancels.delete(name);
      this.finished.delete(name);
      this.#count(name, -QUEUE_MEMORY);
    }
    return queue;
  }

  #newQueue(name: string): JobQueue {
    // A tool that keeps the names of closures, such as tsx, would add 256 bytes to each queue for each named one.
    return new JobQueue(
      name,
      this.store,
      (group) => this.turns.get(jobKey(name, group)),
      (group) => {
        const row = this.group({ queue: name, group });
        return row !== undefined && (row.isPaused || row.isThrottled);
      },
      () => this.ledger.of(name),
    );
  }

  /** Adds a job to the indexes and the account, or removes it. */
  #countJob(queue: JobQueue, job: Job, handle: Handle, change: 1 | -1): void {
    queue.count(job, handle, change);
    this.counts[job.state] += change;
    this.largeValues.countJob(job, change);
    this.stepHolders.countJob(job, change);
    this.runningParents.countJob(job, change);
    const { resultParts } = job.extras;
    if (resultParts !== undefined && !keepsPayload(job)) this.heldResults.countDroppable(resultParts, change);
    const keptIds = queue.keptIds?.get(job.state as KeptState);
    if (keptIds !== undefined) this.#retimeIds(keptIds, idTimerOf(queue, keptIds));
    for (const ledger of this.#ledgers) ledger.countJob(job, handle, change);
    if (job.holder !== undefined) return this.#countHeld(job, job.holder.worker, change);
    const at = timerOf(job);
    if (at === undefined) return;
    this.#jobTimers.count({ at, order: job.order }, handle, change);
    this.#timerChanged(at);
  }

  #countHeld(job: Job, worker: string, change: 1 | -1): void {
    const held = this.#held.get(worker) ?? new Map<string, Job>();
    const row = held.get(job.id) ?? job;
    if (change === 1) this.#held.set(worker, held.set(job.id, job));
    else if (held.delete(job.id) && held.size === 0) this.#held.delete(worker);
    if (isUndoing(job) && !isStopping(job)) this.session(sessionOfWorker(worker)).undoRuns += change;
    if (job.extras.maxLostTogether === undefined) return;
    const { retriedLost } = this.session(sessionOfWorker(worker));
    const isolatedUntil = job.at + (job.extras.apartMs as number);
    if (change === 1) {
      retriedLost.add(row);
      this.#setTimer(isolatedUntil, row);
    } else {
      retriedLost.delete(row);
      this.#clearTimer(isolatedUntil, row);
    }
  }

  #count(queue: string, bytes: number): void {
    for (const ledger of this.#ledgers) ledger.count(queue, bytes);
  }

  /** Followers keep their order, and new ones come last. So one pass finds the few sessions whose index changes. */
  #indexFollowers({ queue, id }: Job, old: readonly SessionId[], followers: readonly SessionId[]): void {
    if (old === followers) return;
    const key = jobKey(queue, id);
    let kept = 0;
    for (const follower of old) {
      if (follower === followers[kept]) kept++;
      else this.session(follower).followed.delete(key);
    }
    for (const follower of followers.slice(kept)) this.session(follower).followed.add(key);
    this.follows += followers.length - old.length;
  }

  #setTimer(at: number | undefined, row: Timer): void {
    if (at === undefined) return;
    this.#timers.set({ at, order: row.order }, row);
    this.#timerChanged(at);
  }

  #clearTimer(at: number | undefined, { order }: Timer): void {
    if (at === undefined) return;
    this.#timers.delete({ at, order });
    this.#timerChanged(at);
  }

  #timerChanged(at: number): void {
    if (this.#deadline !== "unknown" && at <= this.#deadline) this.#deadline = "unknown";
  }
}

/** Recording an undo can change indexed fields. An isolated job's timer refers to its row, and must get the new one. */
function canSkipIndexes({ state, extras }: Job): boolean {
  return state === "running" && extras.undoing === undefined && extras.maxLostTogether === undefined;
}

/** When a delayed job is due, or a finished job is deleted. */
function timerOf(job: Job): number | undefined {
  const { state, at, extras } = job;
  if (state === "delayed") return (extras.awaits ?? extras.journal) !== undefined && at === MAX_DATE ? undefined : at;
  return isRetained(job) && !holdsKeyAfterFailure(job) ? expiryOf(job) : undefined;
}

function settingsTimerOf(settings: Settings): number | undefined {
  return settings.settlesFrom === undefined ? throttledUntil(settings) : 0;
}

function idTimerOf(queue: JobQueue, row: KeptIds): number {
  if (queue.excessIds(row) > 0) return 0;
  return Math.ceil((row.ids.oldest + queue.retainedMsOf(row.state)) / ID_EXPIRY_STEP_MS) * ID_EXPIRY_STEP_MS;
}

function dueIndexOf(queue: JobQueue, { isOffered }: Schedule): Index<Schedule> {
  return isOffered === true ? queue.offeredSchedules : queue.dueSchedules;
}
