/**
 * The order in which the waiting jobs of a queue start: by priority, then by the turn of their group, then by position.
 * Only the first jobs of each group compete, so the cost of a job does not grow with the number of groups.
 * @module
 */
import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { JobsVersion } from "../rules.ts";
import type { GroupPosition, JobStore } from "../store/job-store.ts";
import { GROUP, RANK } from "../store/packing.ts";
import type { Handle } from "../store/records.ts";
import { SortedHandles } from "../store/sorted-handles.ts";
import { hasBegun, type Job, levelNeededBy } from "./rows.ts";

/** What a worker may take. */
export interface Taker {
  readonly level: JobsVersion;
  /**
   * How many retries of lost attempts its session would run with one more; `Infinity` if those it runs allow no more.
   */
  readonly lostAttempts: number;
  readonly onlyBegun: boolean;
}

/**
 * Not every worker may take every job, so jobs are sorted within lanes. A job that has begun is in a second lane too,
 * for the takers of only such jobs, and so does not change the order for the others.
 */
interface Lane {
  readonly number: number;
  readonly level: JobsVersion;
  readonly onlyBegun: boolean;
  readonly jobs: SortedHandles<GroupPosition>;
  /** The first job of each group that is below its limit. */
  readonly heads: VersionedMap<Head, Handle>;
}

interface Head {
  readonly lane: Lane;
  readonly priority: number;
  readonly turn: number;
}

interface Group {
  held: number;
  waiting: number;
  /** Whether it is paused or at its rate. */
  isStopped: boolean;
  heads: readonly Head[];
}

const MAX_CHANGED_GROUPS = 1024;

export class ReadyJobs {
  /** The attempts whose handlers may be running. */
  held = 0;
  #waiting = 0;
  /** The part of `#waiting` that is in stopped groups. */
  #stopped = 0;
  /** Those that have had a job, by number. */
  readonly #lanes: Lane[] = [];
  /** The groups that have a waiting or held job. The jobs without a group are under the empty name. */
  readonly #groups: Map<string, Group> = new Map();
  /** The groups whose heads are out of date. Most writes are followed by another before any job is taken. */
  readonly #changed: Set<string> = new Set();
  readonly #store: JobStore;
  readonly #turnOf: (group: string) => number | undefined;
  readonly #isStopped: (group: string) => boolean;
  #groupLimit = Infinity;

  /** `turnOf` gives the order at which a group last started a job. It may change only along with one of its jobs. */
  constructor(store: JobStore, turnOf: (group: string) => number | undefined, isStopped: (group: string) => boolean) {
    this.#isStopped = isStopped;
    this.#store = store;
    this.#turnOf = turnOf;
  }

  /** The number of waiting jobs that a worker of this level cannot run. */
  needingMoreThan(level: number): number {
    return this.#lanes.reduce((sum, lane) => sum + (lane.level > level && !lane.onlyBegun ? lane.jobs.size : 0), 0);
  }

  /** The waiting jobs whose groups are neither paused nor at their rate. */
  get unstopped(): number {
    return this.#waiting - this.#stopped;
  }

  /** An upper bound on the jobs that the limit on groups lets start. */
  get startable(): number {
    if (this.#groupLimit === Infinity) return this.unstopped;
    this.#refresh();
    const heads = this.#lanes.reduce((sum, lane) => sum + (lane.onlyBegun ? 0 : lane.heads.size), 0);
    return Math.min(this.unstopped, heads * this.#groupLimit);
  }

  get hasOnlyFreshJobs(): boolean {
    return this.#waiting > 0 && this.#lanes.every(({ onlyBegun, jobs }) => !onlyBegun || jobs.size === 0);
  }

  hasGroup(name: string): boolean {
    return this.#groups.has(name);
  }

  heldIn(name: string): number {
    return this.#groups.get(name)?.held ?? 0;
  }

  /** Call this when the answer of `isStopped` may have changed. */
  review(name: string): void {
    const group = this.#groups.get(name);
    if (group === undefined || group.isStopped === this.#isStopped(name)) return;
    group.isStopped = !group.isStopped;
    this.#stopped += group.isStopped ? group.waiting : -group.waiting;
    this.#changed.add(name);
  }

  /** Keeps the work that the next taker finds small, however many groups change while none comes. */
  catchUp(): void {
    if (this.#changed.size > MAX_CHANGED_GROUPS) this.#refresh();
  }

  limitGroups(limit: number): void {
    if (limit === this.#groupLimit) return;
    this.#groupLimit = limit;
    for (const [name, { held }] of this.#groups) if (held > 0) this.#changed.add(name);
  }

  /** Adds a job to the index, or removes it. */
  count(job: Job, handle: Handle, change: 1 | -1): void {
    if (job.state !== "waiting" && job.holder === undefined) return;
    const { group: name = "", priority = 0 } = job.extras;
    let group = this.#groups.get(name);
    if (group === undefined)
      this.#groups.set(name, (group = { held: 0, waiting: 0, isStopped: this.#isStopped(name), heads: NO_HEADS }));
    if (job.holder === undefined) {
      const position = { group: name, priority, at: job.at, order: job.order };
      this.#laneOf(job, false).jobs.count(position, handle, change);
      if (hasBegun(job)) this.#laneOf(job, true).jobs.count(position, handle, change);
      group.waiting += change;
      this.#waiting += change;
      if (group.isStopped) this.#stopped += change;
    } else {
      group.held += change;
      this.held += change;
      // Without a limit, a group's heads depend only on its waiting jobs.
      if (this.#groupLimit === Infinity && group.heads.length > 0) return;
    }
    removeHeads(group);
    if (group.held > 0 || group.waiting > 0) this.#changed.add(name);
    else {
      this.#groups.delete(name);
      this.#changed.delete(name);
    }
  }

  next({ level, lostAttempts, onlyBegun }: Taker): Job | undefined {
    this.#refresh();
    let best: [Head, Job] | undefined;
    for (const lane of this.#lanes) {
      if (lane.heads.size === 0 || lane.level > level || lane.onlyBegun !== onlyBegun) continue;
      const [head, handle] = firstEntry(lane.heads)!;
      const job = this.#store.read(handle);
      if (lostAttempts > (job.extras.maxLostTogether ?? Infinity)) continue;
      if (best === undefined || precedes([head, job], best)) best = [head, job];
    }
    return best?.[1];
  }

  #laneOf(job: Job, onlyBegun: boolean): Lane {
    const level = levelNeededBy(job);
    const number = level + (job.extras.maxLostTogether === undefined ? 0 : 8) + (onlyBegun ? 16 : 0);
    for (const lane of this.#lanes) if (lane.number === number) return lane;
    const jobs = new SortedHandles(this.#store.byGroup);
    const lane: Lane = { number, level, onlyBegun, jobs, heads: new VersionedMap(byTurn) };
    this.#lanes.push(lane);
    // `precedes` is not transitive, so every replica must compare the lanes in the same order.
    this.#lanes.sort((a, b) => a.number - b.number);
    return lane;
  }

  #refresh(): void {
    if (this.#changed.size === 0) return;
    for (const name of this.#changed) {
      const group = this.#groups.get(name) as Group;
      removeHeads(group);
      if (name !== "" && group.held >= this.#groupLimit) continue;
      if (group.isStopped) continue;
      // The empty name is the first.
      const from = name === "" ? undefined : { group: name, priority: Infinity, at: 0, order: 0 };
      for (const lane of this.#lanes) {
        const handle = lane.jobs.first(from);
        if (handle === undefined) continue;
        const job = this.#store.fieldsOf(handle);
        if (job.compare(name, GROUP) !== 0) continue;
        // A group that has not had a turn yet has waited since its job was added.
        const head = { lane, priority: job.number(RANK) ?? 0, turn: this.#turnOf(name) ?? job.order };
        lane.heads.set(head, handle);
        group.heads = group.heads === NO_HEADS ? [head] : group.heads.concat(head);
      }
    }
    this.#changed.clear();
  }
}

const NO_HEADS: readonly Head[] = [];

function removeHeads(group: Group): void {
  for (const head of group.heads) head.lane.heads.delete(head);
  group.heads = NO_HEADS;
}

function precedes([key, job]: [Head, Job], [otherKey, other]: [Head, Job]): boolean {
  if (key.priority !== otherKey.priority) return key.priority > otherKey.priority;
  if (job.extras.group !== other.extras.group) return key.turn < otherKey.turn;
  return (job.at - other.at || job.order - other.order) < 0;
}

function byTurn(a: Head, b: Head): number {
  return b.priority - a.priority || a.turn - b.turn;
}
