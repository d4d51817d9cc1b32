/**
 * The order in which the waiting jobs of a queue start: by priority, then by the turn of their group, then by position.
 * Only the first jobs of each group compete, so the cost of a job does not grow with the number of groups.
 * @module
 */
import { firstEntry, VersionedMap } from "../../util/versioned-map.ts";
import { firstOf } from "./indexes.ts";
import { type Job, needsVersion2 } from "./rows.ts";

/** Not every worker may take every job, so jobs are sorted within lanes. A lane is a sum of these. */
const VERSION_2 = 1;
const LOST = 2;
const LANES = 4;

/** What a worker may take. */
export interface Taker {
  readonly hasVersion2: boolean;
  /** How many retries of lost attempts its session would run with one more; `Infinity` if those it runs allow no more. */
  readonly lostAttempts: number;
}

interface WaitingKey {
  readonly lane: number;
  readonly group: string;
  readonly priority: number;
  readonly at: number;
  readonly order: number;
}

interface HeadKey {
  readonly lane: number;
  readonly priority: number;
  readonly turn: number;
}

interface Group {
  held: number;
  /** The number of waiting jobs in each lane. */
  readonly waiting: number[];
  /** Its entries in `#heads`. */
  heads: readonly HeadKey[];
}

export class ReadyJobs {
  /** The attempts whose handlers may be running. */
  held = 0;
  readonly #laneSizes: number[] = [0, 0, 0, 0];
  readonly #waiting: VersionedMap<WaitingKey, Job> = new VersionedMap(byGroup);
  /** The first job in each lane of each group that is below its limit. */
  readonly #heads: VersionedMap<HeadKey, Job> = new VersionedMap(byTurn);
  /** The groups that have a waiting or held job. The jobs without a group are under the empty name. */
  readonly #groups: Map<string, Group> = new Map();
  /** The groups whose heads are out of date. Most writes are followed by another before any job is taken. */
  readonly #changed: Set<string> = new Set();
  readonly #turnOf: (group: string) => number | undefined;
  #groupLimit = Infinity;

  /** `turnOf` gives the order at which a group last started a job. It may change only along with one of its jobs. */
  constructor(turnOf: (group: string) => number | undefined) {
    this.#turnOf = turnOf;
  }

  get needVersion2(): number {
    return this.#laneSizes[VERSION_2]! + this.#laneSizes[VERSION_2 + LOST]!;
  }

  /** An upper bound on the jobs that the limit on groups lets start. */
  get startable(): number {
    if (this.#groupLimit === Infinity) return this.#waiting.size;
    this.#refresh();
    return Math.min(this.#waiting.size, this.#heads.size * this.#groupLimit);
  }

  hasGroup(name: string): boolean {
    return this.#groups.has(name);
  }

  limitGroups(limit: number): void {
    if (limit === this.#groupLimit) return;
    this.#groupLimit = limit;
    for (const [name, { held }] of this.#groups) if (held > 0) this.#changed.add(name);
  }

  /** Adds a job to the index, or removes it. */
  count(job: Job, change: 1 | -1): void {
    if (job.state !== "waiting" && job.holder === undefined) return;
    const { group: name = "", priority = 0, maxLostTogether } = job.extras;
    let group = this.#groups.get(name);
    if (group === undefined) this.#groups.set(name, (group = { held: 0, waiting: [0, 0, 0, 0], heads: [] }));
    if (job.holder === undefined) {
      const lane = (needsVersion2(job) ? VERSION_2 : 0) + (maxLostTogether === undefined ? 0 : LOST);
      const key = { lane, group: name, priority, at: job.at, order: job.order };
      if (change === 1) this.#waiting.set(key, job);
      else this.#waiting.delete(key);
      group.waiting[lane]! += change;
      this.#laneSizes[lane]! += change;
    } else {
      group.held += change;
      this.held += change;
      // Without a limit, a group's heads depend only on its waiting jobs.
      if (this.#groupLimit === Infinity && group.heads.length > 0) return;
    }
    for (const head of group.heads) this.#heads.delete(head);
    group.heads = NO_HEADS;
    if (group.held > 0 || group.waiting.some((count) => count > 0)) this.#changed.add(name);
    else {
      this.#groups.delete(name);
      this.#changed.delete(name);
    }
  }

  next({ hasVersion2, lostAttempts }: Taker): Job | undefined {
    this.#refresh();
    let best: [HeadKey, Job] | undefined;
    for (let lane = 0; lane < LANES; lane++) {
      if (this.#laneSizes[lane] === 0 || (lane & VERSION_2 && !hasVersion2)) continue;
      const head = firstEntry(this.#heads, { lane, priority: Infinity, turn: 0 });
      if (head?.[0].lane !== lane || lostAttempts > (head[1].extras.maxLostTogether ?? Infinity)) continue;
      if (best === undefined || precedes(head, best)) best = head;
    }
    return best?.[1];
  }

  #refresh(): void {
    if (this.#changed.size === 0) return;
    for (const name of this.#changed) {
      const group = this.#groups.get(name) as Group;
      for (const head of group.heads) this.#heads.delete(head);
      group.heads = NO_HEADS;
      if (name !== "" && group.held >= this.#groupLimit) continue;
      for (let lane = 0; lane < LANES; lane++) {
        if (group.waiting[lane] === 0) continue;
        const job = firstOf(this.#waiting, { lane, group: name, priority: Infinity, at: 0, order: 0 }) as Job;
        // A group that has not had a turn yet has waited since its job was added.
        const head = { lane, priority: job.extras.priority ?? 0, turn: this.#turnOf(name) ?? job.order };
        this.#heads.set(head, job);
        group.heads = group.heads === NO_HEADS ? [head] : group.heads.concat(head);
      }
    }
    this.#changed.clear();
  }
}

const NO_HEADS: readonly HeadKey[] = [];

function precedes([key, job]: [HeadKey, Job], [otherKey, other]: [HeadKey, Job]): boolean {
  if (key.priority !== otherKey.priority) return key.priority > otherKey.priority;
  if (job.extras.group !== other.extras.group) return key.turn < otherKey.turn;
  return (job.at - other.at || job.order - other.order) < 0;
}

function byGroup(a: WaitingKey, b: WaitingKey): number {
  if (a.group !== b.group) return a.group < b.group ? -1 : 1;
  return a.lane - b.lane || b.priority - a.priority || a.at - b.at || a.order - b.order;
}

function byTurn(a: HeadKey, b: HeadKey): number {
  return a.lane - b.lane || b.priority - a.priority || a.turn - b.turn;
}
