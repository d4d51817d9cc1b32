/**
 * The indexes of one queue. A queue exists while it has a job, a worker, a schedule or settings.
 * @module
 */
import { VersionedMap } from "../../util/versioned-map.ts";
import type { JobState } from "./calls.ts";
import { firstOf, type Index, newIndex } from "./indexes.ts";
import { ReadyJobs } from "./ready.ts";
import {
  byState,
  isFinished,
  type Job,
  keyOf,
  type Position,
  type Schedule,
  type Settings,
  sizeOf,
  type Worker,
} from "./rows.ts";

interface KeyPosition {
  readonly key: string;
  readonly order: number;
}

export class JobQueue {
  readonly jobs: Readonly<Record<JobState, Index<Job>>> = byState(newIndex<Job>);
  /** The `sizeOf` of the finished jobs in each state. */
  readonly retainedBytes: Record<JobState, number> = byState(() => 0);
  /** The jobs of each key that are unfinished or held. Only the first of a key may be in another state than `blocked`. */
  readonly keyed: VersionedMap<KeyPosition, Job> = new VersionedMap(byKey);
  /** The jobs whose data a further `add` replaces, by the id of their debounce. */
  readonly debounced: Map<string, Job> = new Map();
  readonly ready: ReadyJobs;
  readonly workers: Readonly<Record<Worker["state"], Index<Worker>>> = {
    idle: newIndex(),
    woken: newIndex(),
    busy: newIndex(),
  };
  readonly dueSchedules: Index<Schedule> = newIndex();
  /** The due schedules that a worker is firing. */
  readonly offeredSchedules: Index<Schedule> = newIndex();
  settings: Settings | undefined;
  version2Workers = 0;
  rows = 0;
  /** What the queue counts towards the quota, and the part of that which its unfinished jobs need. */
  bytes = 0;
  backlogBytes = 0;

  constructor(turnOf: (group: string) => number | undefined) {
    this.ready = new ReadyJobs(turnOf);
  }

  /** The jobs that `maxWaiting` limits. */
  get pending(): number {
    return this.jobs.waiting.size + this.jobs.delayed.size + this.jobs.blocked.size;
  }

  firstOfKey(key: string | undefined): Job | undefined {
    const job = key === undefined ? undefined : firstOf(this.keyed, { key, order: 0 });
    return job !== undefined && keyOf(job) === key ? job : undefined;
  }

  index(job: Job): void {
    const { state, order, extras } = job;
    const key = heldKeyOf(job);
    this.jobs[state].set(positionOf(job), job);
    if (isFinished(state)) this.retainedBytes[state] += sizeOf(job);
    if (key !== undefined) this.keyed.set({ key, order }, job);
    if (extras.debounceUntil !== undefined) this.debounced.set(extras.debounceId as string, job);
    this.ready.count(job, 1);
  }

  unindex(job: Job): void {
    const { state, order, extras } = job;
    const key = heldKeyOf(job);
    this.jobs[state].delete(positionOf(job));
    if (isFinished(state)) this.retainedBytes[state] -= sizeOf(job);
    if (key !== undefined) this.keyed.delete({ key, order });
    if (extras.debounceUntil !== undefined) this.debounced.delete(extras.debounceId as string);
    this.ready.count(job, -1);
  }
}

/** Finished jobs are sorted without their dates. After the date has stepped back, retention would otherwise delete the newest. */
function positionOf({ state, at, order }: Job): Position {
  return { at: isFinished(state) ? 0 : at, order };
}

function heldKeyOf(job: Job): string | undefined {
  return !isFinished(job.state) || job.holder !== undefined ? keyOf(job) : undefined;
}

function byKey(a: KeyPosition, b: KeyPosition): number {
  if (a.key === b.key) return a.order - b.order;
  return a.key < b.key ? -1 : 1;
}
