/**
 * The indexes of one queue. A queue exists while it has a job, a worker, a schedule or settings, or is an `onEnd`.
 * @module
 */

import type { VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { FinishedState, JobState } from "../calls.ts";
import { RETAINED_MS } from "../limits.ts";
import type { Balance } from "../quota/ledger.ts";
import { JobIndex, type JobStore, type KeyPosition } from "../store/job-store.ts";
import type { Handle } from "../store/records.ts";
import { type Index, newIndex } from "./indexes.ts";
import { ReadyJobs } from "./ready.ts";
import {
  byState,
  holdsKeyAfterFailure,
  isDropped,
  isFinished,
  isRetained,
  type Job,
  type KeptIds,
  type KeptKey,
  type KeptState,
  keepsPayload,
  keyOf,
  type Position,
  retainedSizeOf,
  type Schedule,
  type Settings,
  type Worker,
} from "./rows.ts";

export class JobQueue {
  readonly name: string;
  readonly ids: JobIndex<string>;
  readonly jobs: Readonly<Record<JobState, JobIndex<Position>>>;
  /** The `retainedSizeOf` of the finished jobs in each state. */
  readonly retainedBytes: Record<JobState, number> = byState(() => 0);
  /** The part of `retainedBytes` that belongs to the jobs whose payloads can be dropped. */
  readonly payloadBytes: Record<JobState, number> = byState(() => 0);
  /**
   * The jobs of each key that are unfinished or held. Only the first of a key may be in another state than `blocked`.
   */
  readonly keyed: JobIndex<KeyPosition>;
  /** The failed jobs that hold their keys. Each comes before the jobs of its key in `keyed`. */
  readonly failedHolders: JobIndex<KeyPosition>;
  /** Each group's part of `pending`. The optional maps are made at their first use, to stay near `QUEUE_MEMORY`. */
  pendingByGroup: Map<string, number> | undefined;
  /** The children among those. */
  pendingChildrenByGroup: Map<string, number> | undefined;
  pausedGroups: VersionedMap<string, true> | undefined;
  /** The jobs whose data a further `add` replaces, by the id of their debounce. */
  readonly debounced: JobIndex<string>;
  readonly unreported: JobIndex<Position>;
  readonly ready: ReadyJobs;
  readonly workers: Readonly<Record<Worker["state"], Index<Worker>>> = {
    idle: newIndex(),
    woken: newIndex(),
    busy: newIndex(),
  };
  readonly dueSchedules: Index<Schedule> = newIndex();
  /** The due schedules that a worker is firing. */
  readonly offeredSchedules: Index<Schedule> = newIndex();
  keptIds: Map<KeptState, KeptIds> | undefined;
  settings: Settings | undefined;
  /** The number of workers, by their `levelOf`. */
  readonly workersByLevel: number[] = [0, 0, 0, 0, 0, 0, 0];
  rows = 0;
  /** The number of cancelled jobs that are retained as failed ones. */
  keptCancelled = 0;
  /** The rows of each key, oldest first. */
  #keptKeys: Map<string, readonly KeptKey[]> | undefined;
  /** Most searches by id are for a held job, and a search of a long `ids` misses the processor's caches. */
  #held: Map<string, Handle> | undefined;
  /** No retained job before this order has its payload. It only shortens a search, so replicas may differ in it. */
  readonly #payloadsFrom: Record<JobState, number> = byState(() => 0);
  /** The same for payloads that can be dropped. */
  readonly #droppableFrom: Record<JobState, number> = byState(() => 0);
  /** The same for the cancelled jobs that are kept, and for the others. */
  readonly #cancelledFrom = { kept: 0, others: 0 };
  /** The same for the failed jobs that hold no key. */
  #failedFrom = 0;
  readonly #balance: () => Readonly<Balance>;

  constructor(
    name: string,
    store: JobStore,
    turnOf: (group: string) => number | undefined,
    isStopped: (group: string) => boolean,
    balance: () => Readonly<Balance>,
  ) {
    this.name = name;
    this.ids = new JobIndex(store, store.byId);
    this.jobs = byState((state) => new JobIndex(store, isFinished(state) ? store.byOrder : store.byDate));
    this.keyed = new JobIndex(store, store.byKey);
    this.failedHolders = new JobIndex(store, store.byKey);
    this.debounced = new JobIndex(store, store.byDebounce);
    this.unreported = new JobIndex(store, store.byOrder);
    this.ready = new ReadyJobs(store, turnOf, isStopped);
    this.#balance = balance;
  }

  get bytes(): number {
    return this.#balance().bytes;
  }

  get backlogBytes(): number {
    return this.#balance().backlogBytes;
  }

  get begunBytes(): number {
    return this.#balance().begunBytes;
  }

  /** The jobs that `maxWaiting` limits. */
  get pending(): number {
    return this.jobs.waiting.size + this.jobs.delayed.size + this.jobs.blocked.size;
  }

  /** Whether a worker has asked for more jobs than it has got. */
  get hasFreeWorker(): boolean {
    return this.workers.idle.size + this.workers.woken.size > 0;
  }

  get failedBytes(): number {
    return this.#balance().failedBytes;
  }

  retainedMsOf(state: FinishedState): number {
    return this.settings?.limits.retention?.[state]?.ms ?? RETAINED_MS[state];
  }

  /** `undefined` unless the retention has a count of its own. */
  retainedCountOf(state: FinishedState): number | undefined {
    return this.settings?.limits.retention?.[state]?.count;
  }

  /** By how many the kept ids, and the newer jobs of their state, exceed such a count. */
  excessIds({ state, ids }: KeptIds): number {
    const jobs = this.jobs[state].size - (state === "cancelled" ? this.keptCancelled : 0);
    return Math.min(ids.size, ids.size + jobs - (this.retainedCountOf(state) ?? Infinity));
  }

  isHeld(id: string): boolean {
    return this.#held?.has(id) === true;
  }

  handleOf(id: string): Handle | undefined {
    return this.#held?.get(id) ?? this.ids.find(id);
  }

  firstOfKey(key: string | undefined): Job | undefined {
    if (key === undefined) return undefined;
    return firstWithKey(this.failedHolders, key) ?? firstWithKey(this.keyed, key);
  }

  keeperOf(key: string | undefined): KeptKey | undefined {
    return key === undefined ? undefined : this.#keptKeys?.get(key)?.[0];
  }

  countKeptKey(row: KeptKey, change: 1 | -1): void {
    const old = (this.#keptKeys ??= new Map()).get(row.key) ?? [];
    const rows = change === 1 ? [...old, row] : old.filter((one: KeptKey) => one !== row);
    if (rows.length > 0) this.#keptKeys.set(row.key, rows);
    else this.#keptKeys.delete(row.key);
  }

  /** The oldest retained jobs of a state that still have their data, and pass the test. */
  withPayloads(state: JobState, limit: number, test: (job: Job) => boolean): Job[] {
    const [first] = this.jobs[state].firstJobs(1, hasPayload, { at: 0, order: this.#payloadsFrom[state] });
    if (first === undefined) return [];
    // A job gets the newest order when it becomes retained, so none can appear before this one.
    this.#payloadsFrom[state] = first.order;
    return this.jobs[state].firstJobs(limit, (job) => hasPayload(job) && test(job), { at: 0, order: first.order });
  }

  /** The state must have `payloadBytes`. */
  oldestDroppable(state: JobState): Job {
    const job = this.jobs[state].firstJobs(1, isDroppable, { at: 0, order: this.#droppableFrom[state] })[0]!;
    this.#droppableFrom[state] = job.order;
    return job;
  }

  oldestCancelled(isKept: boolean): Job | undefined {
    const kind = isKept ? "kept" : "others";
    const test = (job: Job): boolean => isRetained(job) && (job.extras.isKept === true) === isKept;
    const [job] = this.jobs.cancelled.firstJobs(1, test, { at: 0, order: this.#cancelledFrom[kind] });
    if (job !== undefined) this.#cancelledFrom[kind] = job.order;
    return job;
  }

  /** The oldest failed job that retention may delete. */
  oldestFailed(): Job | undefined {
    const test = (job: Job): boolean => isRetained(job) && !holdsKeyAfterFailure(job);
    const [job] = this.jobs.failed.firstJobs(1, test, { at: 0, order: this.#failedFrom });
    if (job !== undefined) this.#failedFrom = job.order;
    return job;
  }

  /** Adds a job to every index but `ids`, or removes it. */
  count(job: Job, handle: Handle, change: 1 | -1): void {
    const { state, order, extras } = job;
    const key = heldKeyOf(job);
    this.jobs[state].count(positionOf(job), handle, change);
    if (isFinished(state)) {
      const bytes = change * retainedSizeOf(job);
      this.retainedBytes[state] += bytes;
      if (state === "cancelled" && extras.isKept) this.keptCancelled += change;
      if (isDroppable(job)) this.payloadBytes[state] += bytes;
    }
    if (key !== undefined) this.keyed.count({ key, order }, handle, change);
    if (holdsKeyAfterFailure(job)) this.failedHolders.count({ key: job.key!, order }, handle, change);
    if (extras.group !== undefined && state !== "running" && !isFinished(state)) {
      addTo((this.pendingByGroup ??= new Map()), extras.group, change);
      if (extras.parent !== undefined) addTo((this.pendingChildrenByGroup ??= new Map()), extras.group, change);
    }
    if (extras.debounceUntil !== undefined) this.debounced.count(extras.debounceId as string, handle, change);
    if (extras.unreported !== undefined) this.unreported.count({ at: 0, order }, handle, change);
    this.ready.count(job, handle, change);
    if (job.holder === undefined) return;
    if (change === 1) (this.#held ??= new Map()).set(job.id, handle);
    else this.#held?.delete(job.id);
  }
}

/**
 * Finished jobs are sorted without their dates. After the date has stepped back, retention would otherwise delete the
 * newest.
 */
export function positionOf({ state, at, order }: Job): Position {
  return { at: isFinished(state) ? 0 : at, order };
}

function addTo(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}

function firstWithKey(index: JobIndex<KeyPosition>, key: string): Job | undefined {
  const job = index.firstJob({ key, order: 0 });
  return job !== undefined && keyOf(job) === key ? job : undefined;
}

function hasPayload(job: Job): boolean {
  return isRetained(job) && !isDropped(job);
}

export function isDroppable(job: Job): boolean {
  return hasPayload(job) && !keepsPayload(job);
}

function heldKeyOf(job: Job): string | undefined {
  return !isFinished(job.state) || job.holder !== undefined ? keyOf(job) : undefined;
}
