/**
 * The state of the jobs machine: four tables, and the indexes over them. Only the tables are in a snapshot. Every write goes
 * through this file, which derives the indexes from the rows alone, so a restored replica has the same indexes.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import { VersionedMap } from "../../util/versioned-map.ts";
import type { JobState } from "./calls.ts";
import { RETAINED_MS } from "./limits.ts";
import {
  isFinished,
  JOB_STATES,
  type Job,
  jobKey,
  type Position,
  type Schedule,
  sizeOf,
  type Worker,
  workerKey,
} from "./rows.ts";

/** Rows by position. The keys are separate objects, because the map may retain a deleted key as a bound. */
type Index<Row> = VersionedMap<Position, Row>;

/** A row that has something to do at a date. */
export type Timer = Job | Worker | Schedule;

interface KeyPosition {
  readonly key: string;
  readonly order: number;
}

/** The indexes of one queue. A queue exists while it has a job, a worker or a schedule. */
export class JobQueue {
  readonly jobs: Readonly<Record<JobState, Index<Job>>> = byState(newIndex<Job>);
  /** The `sizeOf` of the finished jobs in each state. */
  readonly bytes: Record<JobState, number> = byState(() => 0);
  /** The jobs of each key that are unfinished or held. Only the first of a key may be in another state than `blocked`. */
  readonly keyed: VersionedMap<KeyPosition, Job> = new VersionedMap(byKey);
  readonly workers: Readonly<Record<Worker["state"], Index<Worker>>> = {
    idle: newIndex(),
    woken: newIndex(),
    busy: newIndex(),
  };
  readonly dueSchedules: Index<Schedule> = newIndex();
  rows = 0;

  firstOfKey(key: string): Job | undefined {
    const job = firstOf(this.keyed, { key, order: 0 });
    return job?.key === key ? job : undefined;
  }
}

/** What one session has. The order of these collections differs between replicas, so sort before acting on them. */
export class SessionIndex {
  readonly workers: Map<number, Worker> = new Map();
  /** By `jobKey`. */
  readonly followed: Set<string> = new Set();
}

export class Tables {
  /** By `jobKey`. */
  readonly jobs: VersionedMap<string, Job> = new VersionedMap();
  /** By `workerKey`. */
  readonly workers: VersionedMap<string, Worker> = new VersionedMap();
  readonly schedules: VersionedMap<string, Schedule> = new VersionedMap();
  /** The live sessions that have called `work` or `follow`, and so may have missed a notification. */
  readonly sessions: VersionedMap<SessionId, SessionIndex> = new VersionedMap();
  lastOrder = 0;

  readonly queues: VersionedMap<string, JobQueue> = new VersionedMap();
  readonly counts: Record<JobState, number> = byState(() => 0);
  /** The number of pairs of a job and a follower. */
  follows = 0;
  readonly #timers: Index<Timer> = newIndex();
  /** The held jobs of each worker, by `workerKey` and id. */
  readonly #held: Map<string, Map<string, Job>> = new Map();
  /** The date of the first timer, cached because the replica asks after every entry. */
  #deadline: number | "unknown" = "unknown";

  nextOrder(): number {
    return ++this.lastOrder;
  }

  job(queue: string, id: string): Job | undefined {
    return this.jobs.get(jobKey(queue, id));
  }

  /** In no particular order. */
  heldBy(worker: string): Job[] {
    return [...(this.#held.get(worker)?.values() ?? [])];
  }

  session(id: SessionId): SessionIndex {
    let session = this.sessions.get(id);
    if (session === undefined) this.sessions.set(id, (session = new SessionIndex()));
    return session;
  }

  get deadline(): number | undefined {
    if (this.#deadline === "unknown") this.#deadline = this.#timers.entries().next().value?.[0].at ?? Infinity;
    return this.#deadline === Infinity ? undefined : (this.#deadline as number);
  }

  dueTimer(date: number): Timer | undefined {
    return (this.deadline ?? Infinity) <= date ? firstOf(this.#timers) : undefined;
  }

  /** Inserts, replaces or deletes a job. `old` must be the current row. */
  writeJob<Row extends Job | undefined>(old: Job | undefined, job: Row): Row {
    const { queue: name, id } = (job ?? old) as Job;
    const key = jobKey(name, id);
    const queue = this.#queue(name, old, job);
    if (old !== undefined) this.#unindexJob(queue, key, old);
    if (job === undefined) this.jobs.delete(key);
    else {
      this.jobs.set(key, job);
      this.#indexJob(queue, key, job);
    }
    return job;
  }

  /** Inserts, replaces or deletes a worker. `old` must be the current row, and of the same queue. */
  writeWorker(old: Worker | undefined, worker: Worker | undefined): void {
    const { queue: name, session, number } = (worker ?? old) as Worker;
    const { workers } = this.#queue(name, old, worker);
    if (old !== undefined) workers[old.state].delete(old);
    if (old?.state === "woken") this.#clearTimer(old.at, old);
    if (worker === undefined) {
      this.workers.delete(workerKey(session, number));
      this.session(session).workers.delete(number);
      return;
    }
    this.workers.set(workerKey(session, number), worker);
    this.session(session).workers.set(number, worker);
    workers[worker.state].set(worker, worker);
    if (worker.state === "woken") this.#setTimer(worker.at, worker);
  }

  /** Inserts, replaces or deletes a schedule. `old` must be the current row. */
  writeSchedule(old: Schedule | undefined, schedule: Schedule | undefined): void {
    if (old !== undefined) {
      const { dueSchedules } = this.#queue(old.queue, old, undefined);
      const at = old.nextAt;
      if (old.isDue) dueSchedules.delete({ at, order: old.order });
      else this.#clearTimer(at, old);
      this.schedules.delete(old.name);
    }
    if (schedule === undefined) return;
    const { dueSchedules } = this.#queue(schedule.queue, undefined, schedule);
    const at = schedule.nextAt;
    if (schedule.isDue) dueSchedules.set({ at, order: schedule.order }, schedule);
    else this.#setTimer(at, schedule);
    this.schedules.set(schedule.name, schedule);
  }

  /** The queue of a row that is being written. Creates the queue for its first row, and drops it with its last. */
  #queue(name: string, old: object | undefined, row: object | undefined): JobQueue {
    let queue = this.queues.get(name);
    if (queue === undefined) this.queues.set(name, (queue = new JobQueue()));
    if (old === undefined) queue.rows++;
    if (row === undefined && --queue.rows === 0) this.queues.delete(name);
    return queue;
  }

  #indexJob(queue: JobQueue, key: string, job: Job): void {
    const { state, order, holder } = job;
    queue.jobs[state].set(positionOf(job), job);
    this.counts[state]++;
    if (isFinished(state)) queue.bytes[state] += sizeOf(job);
    if (isInKeyOrder(job)) queue.keyed.set({ key: job.key, order }, job);
    const timerAt = timerOf(job);
    if (timerAt !== undefined) this.#setTimer(timerAt, job);
    if (holder !== undefined) {
      const held = this.#held.get(holder.worker) ?? new Map<string, Job>();
      this.#held.set(holder.worker, held.set(job.id, job));
    }
    for (const follower of job.followers) this.session(follower).followed.add(key);
    this.follows += job.followers.length;
  }

  #unindexJob(queue: JobQueue, key: string, job: Job): void {
    const { state, order, holder } = job;
    queue.jobs[state].delete(positionOf(job));
    this.counts[state]--;
    if (isFinished(state)) queue.bytes[state] -= sizeOf(job);
    if (isInKeyOrder(job)) queue.keyed.delete({ key: job.key, order });
    const timerAt = timerOf(job);
    if (timerAt !== undefined) this.#clearTimer(timerAt, job);
    if (holder !== undefined) {
      const held = this.#held.get(holder.worker);
      if (held?.delete(job.id) === true && held.size === 0) this.#held.delete(holder.worker);
    }
    for (const follower of job.followers) this.session(follower).followed.delete(key);
    this.follows -= job.followers.length;
  }

  #setTimer(at: number, row: Timer): void {
    this.#timers.set({ at, order: row.order }, row);
    if (this.#deadline !== "unknown" && at < this.#deadline) this.#deadline = at;
  }

  #clearTimer(at: number, { order }: Timer): void {
    this.#timers.delete({ at, order });
    if (at === this.#deadline) this.#deadline = "unknown";
  }
}

export function firstOf<Key, Row>(index: VersionedMap<Key, Row>, from?: Key): Row | undefined {
  return index.size === 0 ? undefined : index.entries(from).next().value?.[1];
}

export function byState<Value>(make: (state: JobState) => Value): Record<JobState, Value> {
  return Object.fromEntries(JOB_STATES.map((state) => [state, make(state)])) as Record<JobState, Value>;
}

/** Finished jobs are sorted without their dates. After the date has stepped back, retention would otherwise delete the newest. */
function positionOf({ state, at, order }: Job): Position {
  return { at: isFinished(state) ? 0 : at, order };
}

/** When a delayed job is due, or a finished job is deleted. */
function timerOf({ state, at, holder }: Job): number | undefined {
  if (state === "delayed") return at;
  return isFinished(state) && holder === undefined ? at + RETAINED_MS[state] : undefined;
}

function isInKeyOrder(job: Job): job is Job & { readonly key: string } {
  return job.key !== undefined && (!isFinished(job.state) || job.holder !== undefined);
}

function newIndex<Row>(): Index<Row> {
  return new VersionedMap(byPosition);
}

function byPosition(a: Position, b: Position): number {
  return a.at === b.at ? a.order - b.order : a.at - b.at;
}

function byKey(a: KeyPosition, b: KeyPosition): number {
  if (a.key === b.key) return a.order - b.order;
  return a.key < b.key ? -1 : 1;
}
