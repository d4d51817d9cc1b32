/**
 * Decides which subscribed queries must run again (docs/internals/messages.md#subscriptions). A query whose names have
 * changed runs at once. Queries that only may have changed run together in a pass, and the pause between passes grows
 * with their cost.
 * @module
 */
import type { NamePattern } from "../../protocol/access.ts";
import type { ReplicatedState } from "../state/state.ts";
import { NameIndex } from "./name-index.ts";

/** A query that reads the time runs again this often. */
export const TIME_STEP_MS = 250;

/**
 * Each run that gives no new result lengthens the pause before the next pass by this much. That is about twenty times
 * the cost of such a run.
 */
const PAUSE_MS_PER_RUN = 0.2;
const PAUSE_MS_PER_BYTE = 1 / 4096;
const MAX_PAUSE_MS = 1000;
/**
 * Idle time of up to this long is credited against the pause, so that a burst of writes does not delay a few queries.
 */
const CREDIT_MS = 20;

export interface Tracked {
  readonly machine: string;
  /** The names that the query reads. Empty if it may read any. */
  readonly names: readonly NamePattern[];
  /** The last log index at which its result is known to have been right; -1 before its first run. */
  validAt: number;
}

/** The subscribed queries of one machine. */
class MachineQueries<Query> {
  readonly all: Set<Query> = new Set();
  readonly unnamed: Set<Query> = new Set();
  readonly named: NameIndex<Query> = new NameIndex();
  /** Log indexes: of the last change, of the last change whose names are unknown, and of the last pass. */
  changedAt = 0;
  anyNameChangedAt = 0;
  passedAt = 0;
  nextPassTime: number = Number.NEGATIVE_INFINITY;
}

export class Staleness<Query extends Tracked> {
  readonly #state: ReplicatedState;
  readonly #machines: Map<string, MachineQueries<Query>> = new Map();
  /** The queries to run, oldest first. */
  readonly #due: Set<Query> = new Set();
  readonly #readingTime: Set<Query> = new Set();
  /** The changes through this log index are accounted for. */
  #scanned = 0;
  #nextTimeStep: number = Number.NEGATIVE_INFINITY;

  constructor(state: ReplicatedState) {
    this.#state = state;
  }

  get hasDue(): boolean {
    return this.#due.size > 0;
  }

  add(query: Query): void {
    const queries = this.#machines.getOrInsertComputed(query.machine, () => new MachineQueries());
    queries.all.add(query);
    if (query.names.length === 0) queries.unnamed.add(query);
    for (const pattern of query.names) queries.named.add(pattern, query);
    this.#due.add(query);
  }

  remove(query: Query): void {
    const queries = this.#machines.get(query.machine)!;
    queries.all.delete(query);
    queries.unnamed.delete(query);
    for (const pattern of query.names) queries.named.remove(pattern, query);
    if (queries.all.size === 0) this.#machines.delete(query.machine);
    this.#due.delete(query);
    this.#readingTime.delete(query);
  }

  /** Whether the query's last result is right for the state at the last `scan`. */
  isCurrent(query: Query): boolean {
    const { changedAt, anyNameChangedAt } = this.#machines.get(query.machine)!;
    return !this.#due.has(query) && query.validAt >= (query.names.length === 0 ? changedAt : anyNameChangedAt);
  }

  readsTime(query: Query): boolean {
    return this.#readingTime.has(query);
  }

  readonly invalidate = (query: Query): void => {
    if (this.isCurrent(query)) query.validAt = Math.max(query.validAt, this.#scanned);
    this.#due.add(query);
  };

  /** Accounts for the entries that were executed since the last call. */
  scan(): void {
    const applied = this.#state.applied.seqno;
    if (this.#scanned === applied) return;
    for (const [machine, queries] of this.#machines) {
      const names = this.#state.machine.changedNames(machine, this.#scanned);
      if (names?.length === 0) continue;
      queries.changedAt = applied;
      if (names === undefined) queries.anyNameChangedAt = applied;
      else for (const name of names) queries.named.match(name, this.invalidate);
    }
    this.#scanned = applied;
  }

  /** An upgrade can change the result of any query. */
  upgraded(): void {
    for (const { all } of this.#machines.values()) all.forEach(this.invalidate);
  }

  /** When `schedule` next has a pass to start. */
  get nextPassTime(): number {
    let time = this.#readingTime.size > 0 ? this.#nextTimeStep : Number.POSITIVE_INFINITY;
    for (const queries of this.#machines.values()) {
      if (queries.changedAt > queries.passedAt) time = Math.min(time, queries.nextPassTime);
    }
    return time;
  }

  /** Starts the passes whose time has come. */
  schedule(now: number): void {
    if (this.#readingTime.size > 0 && now >= this.#nextTimeStep) {
      this.#nextTimeStep = now + Math.max(TIME_STEP_MS, this.#readingTime.size * PAUSE_MS_PER_RUN);
      this.#readingTime.forEach(this.invalidate);
    }
    for (const queries of this.#machines.values()) {
      if (queries.changedAt <= queries.passedAt || now < queries.nextPassTime) continue;
      const suspects = queries.anyNameChangedAt > queries.passedAt ? queries.all : queries.unnamed;
      for (const query of suspects) if (!this.isCurrent(query)) this.#due.add(query);
      queries.passedAt = queries.changedAt;
    }
  }

  takeDue(): Query | undefined {
    for (const query of this.#due) {
      this.#due.delete(query);
      return query;
    }
    return undefined;
  }

  ran(query: Query, hasReadTime: boolean): void {
    query.validAt = this.#scanned;
    if (hasReadTime) this.#readingTime.add(query);
    else this.#readingTime.delete(query);
  }

  /** A run gave the same result as before: the machine's next pass waits longer. */
  wasted({ machine }: Query, bytes: number, now: number): void {
    const queries = this.#machines.get(machine)!;
    const from = Math.max(queries.nextPassTime, now - CREDIT_MS);
    queries.nextPassTime = Math.min(now + MAX_PAUSE_MS, from + PAUSE_MS_PER_RUN + bytes * PAUSE_MS_PER_BYTE);
  }
}
