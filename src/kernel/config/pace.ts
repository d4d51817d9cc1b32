/**
 * Measures each node's *pace* on the primary (docs/internals/view-change.md). The pace is the time that a node takes to
 * make a write durable. Every commit waits for every member, so the primary removes members whose mean time is too
 * long. A backup's slowest recent write sets how long it may be silent. The measurements survive view changes.
 * @module
 */
import type { SlowNode } from "../protocol/client-messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { Identity, Incarnation, NodeId } from "../protocol/view.ts";
import type { Removals } from "./removals.ts";
import { timeout } from "./timeouts.ts";

/** The slowest sample is remembered for one to two windows, long enough to cover a snapshot or a full GC. */
const SLOWEST_WINDOW_MS = 120_000;

/**
 * An interval is extended until the primary has made this many writes durable. The writes of a view change do not
 * count; otherwise each removal would supply the evidence for the next removal.
 */
const MIN_WRITES = 4;

/** A node lags in an interval if its mean is this many times the majority's, and longer by `slowNodeMs`. */
const SLOW_FACTOR = 4;

/** A member counts as slow once `Pace.strikes` reaches this number. */
const MIN_STRIKES = 4;

export class Pace {
  readonly incarnation: Incarnation;
  /** Set while the node counts as slow, with the figures of the last interval in which it lagged. */
  slow: SlowNode | undefined;
  /** Whether the node lagged in the last interval that had samples of it. */
  isLagging = false;
  /** `meanMs` of the last interval that had samples of the node. */
  lastMeanMs = 0;
  /** Rises with each interval in which the node lags, and falls with each in which it keeps pace. */
  strikes = 0;
  laggedAt: number = Number.NEGATIVE_INFINITY;
  #interval = { samples: 0, sum: 0, squares: 0 };
  #slowest = { current: 0, previous: 0, windowEndsAt: Number.NEGATIVE_INFINITY };

  constructor(incarnation: Incarnation) {
    this.incarnation = incarnation;
  }

  /** The slowest recent sample, ignoring samples taken while the node was a learner. */
  get slowestMs(): number {
    return Math.max(this.#slowest.current, this.#slowest.previous);
  }

  get isStillSlow(): boolean {
    return this.slow !== undefined && this.isLagging;
  }

  get samples(): number {
    return this.#interval.samples;
  }

  /**
   * The mean of this interval's samples, each weighted by its length. A long stall delays every write that arrives
   * during it, so a plain mean would hide a lossy link behind its many fast acknowledgements.
   */
  get meanMs(): number {
    const { sum, squares } = this.#interval;
    return sum === 0 ? 0 : squares / sum;
  }

  /** A learner's samples do not count for `slowestMs`, because a learner is slow while it catches up. */
  record(ms: number, now: number, isLearner = false): void {
    this.#interval.samples++;
    this.#interval.sum += ms;
    this.#interval.squares += ms * ms;
    if (isLearner) return;
    if (now >= this.#slowest.windowEndsAt)
      this.#slowest = { current: 0, previous: this.#slowest.current, windowEndsAt: now + SLOWEST_WINDOW_MS };
    if (ms > this.#slowest.current) this.#slowest.current = ms;
  }

  startInterval(): void {
    if (this.samples > 0) this.lastMeanMs = this.meanMs;
    this.#interval = { samples: 0, sum: 0, squares: 0 };
  }
}

/** What the primary knows at a tick, besides the samples. */
export interface Load {
  readonly members: readonly Identity[];
  /** How many members make up the majority that the others are compared with. */
  readonly minMembers: number;
  /** How long the uncommitted entries could keep even a healthy member busy. */
  readonly backlogMs: number;
  readonly isSavingSnapshot: boolean;
}

export class Paces {
  readonly #byId: Map<NodeId, Pace> = new Map();
  readonly #removals: Removals;
  readonly #intervalMs: number;
  readonly #probationMs: number;
  readonly #slowNodeMs: number;
  #intervalEndsAt = Number.NEGATIVE_INFINITY;
  #writes = 0;
  #peakBacklogMs = 0;
  #savingSince: number | undefined;
  /** How long this node's latest snapshot took, or has taken so far. */
  #snapshotMs = 0;

  constructor(options: Pick<CoreOptions, "suspectMs" | "slowNodeMs">, removals: Removals) {
    this.#removals = removals;
    this.#intervalMs = timeout(options, "paceInterval");
    this.#probationMs = timeout(options, "probation");
    this.#slowNodeMs = options.slowNodeMs ?? 0;
  }

  /** A new incarnation has a new disk, and starts with a clean record. */
  of({ id, incarnation }: Identity): Pace {
    let pace = this.#byId.get(id);
    if (pace?.incarnation !== incarnation) {
      pace = new Pace(incarnation);
      this.#byId.set(id, pace);
    }
    return pace;
  }

  get slow(): SlowNode[] {
    return [...this.#byId.values()].flatMap(({ slow }) => slow ?? []);
  }

  /** Call when the primary finishes a sync while a real write, not just a clock reading, was waiting. */
  countWrite(): void {
    this.#writes++;
  }

  /** Call on every tick of the primary. Returns the nodes that have just become slow. */
  tick(load: Load, now: number): readonly SlowNode[] {
    if (this.#slowNodeMs === 0) return [];
    this.#peakBacklogMs = Math.max(this.#peakBacklogMs, load.backlogMs);
    this.#savingSince = load.isSavingSnapshot ? (this.#savingSince ?? now) : undefined;
    if (this.#savingSince !== undefined) this.#snapshotMs = now - this.#savingSince;
    for (const pace of this.#byId.values()) this.#expire(pace, now);
    if (now < this.#intervalEndsAt || this.#writes < MIN_WRITES) return [];
    const found = this.#compare(load, now);
    for (const pace of this.#byId.values()) pace.startInterval();
    this.#intervalEndsAt = now + this.#intervalMs;
    this.#writes = 0;
    this.#peakBacklogMs = 0;
    return found;
  }

  /**
   * Call when this node stops being the primary, so that the time until it leads again is not added to `#snapshotMs`.
   */
  stopLeading(): void {
    this.#savingSince = undefined;
  }

  /** Marks a node as slow because that node, as primary, has reported itself slow. */
  adopt(node: Identity, { ackMs, majorityMs }: Omit<SlowNode, "id">, now: number): void {
    if (this.#slowNodeMs !== 0) this.#markSlow(this.of(node), { id: node.id, ackMs, majorityMs }, now);
  }

  /** Marks every node as not slow. Slow learners are then admitted, and stay until they are found slow again. */
  forgive(): void {
    this.#removals.forgive();
    for (const pace of this.#byId.values()) {
      pace.slow = undefined;
      pace.strikes = 0;
    }
  }

  #compare({ members, minMembers }: Load, now: number): SlowNode[] {
    const paces = members.map((member) => this.of(member));
    const means = paces.filter(({ samples }) => samples > 0).map(({ meanMs }) => meanMs);
    const majorityMs = means.sort((a, b) => a - b)[minMembers - 1];
    if (majorityMs === undefined) return [];
    const limitMs = Math.max(SLOW_FACTOR * majorityMs, majorityMs + this.#slowNodeMs);
    // Each node saves snapshots on its own schedule. Meanwhile it may lag for about as long as a snapshot takes on the
    // primary.
    const minStrikes = Math.max(MIN_STRIKES, (2 * this.#snapshotMs) / this.#intervalMs);
    const found: SlowNode[] = [];
    for (const [id, pace] of this.#byId) {
      const isMember = paces.includes(pace);
      // A learner is compared only if it was slow or stalled before. Other learners lag because they are catching up.
      const isCompared = isMember || pace.slow !== undefined || this.#removals.isOnProbation(pace, "stalled", now);
      if (pace.samples === 0 || !isCompared) continue;
      // Under full load the whole backlog queues at the slowest member, even if that member is only slightly slower.
      pace.isLagging = pace.meanMs > limitMs + (isMember ? this.#peakBacklogMs : 0);
      pace.strikes = Math.max(0, pace.strikes + (pace.isLagging ? 1 : -1));
      if (!pace.isLagging) continue;
      pace.laggedAt = now;
      if (pace.slow === undefined && pace.strikes < minStrikes) continue;
      const verdict = { id, ackMs: tenths(pace.meanMs), majorityMs: tenths(majorityMs) };
      if (pace.slow === undefined) found.push(verdict);
      this.#markSlow(pace, verdict, now);
    }
    return found;
  }

  #markSlow(pace: Pace, verdict: SlowNode, now: number): void {
    this.#removals.recordFault(pace, "slow", now);
    pace.slow = verdict;
    pace.isLagging = true;
    pace.laggedAt = now;
  }

  #expire(pace: Pace, now: number): void {
    if (now - pace.laggedAt < this.#probationMs || this.#removals.isOnProbation(pace, "slow", now)) return;
    pace.slow = undefined;
    pace.strikes = 0;
  }
}

function tenths(ms: number): number {
  return Math.round(10 * ms) / 10;
}
