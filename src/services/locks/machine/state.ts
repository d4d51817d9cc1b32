/**
 * The state of the lock machine: the holders and waiters of each lock, and an index of each session's requests.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import { Durations } from "./durations.ts";
import { FlightTable } from "./flights.ts";
import { type Grant, Grants, type Named } from "./grants.ts";
import { GroupTable } from "./groups.ts";
import type { LockMode, LockNotice } from "./messages.ts";
import { OnceTable } from "./once.ts";
import { type Waiter, WaitQueue } from "./queue.ts";
import { compareNameKeys, keyOfName, type NameKey, nameOfKey, SortedNames } from "./sorted-names.ts";

export type { Grant, LockMode, Named, Waiter };

/** What the lock machine needs to know about the log entry that it executes. */
export interface LockStep {
  readonly now: number;
  readonly seqno: number;
  /** Absent in a context that a user has made. */
  readonly hasLevel?: ((featureLevel: number) => boolean) | undefined;
  readonly notify: (session: SessionId, notice: LockNotice) => void;
}

/** A lock delay: the lock is unavailable for a while because its holder's session expired. */
export interface LockDelay {
  /** The expired session. */
  readonly session: SessionId;
  /** The last holder's label. */
  readonly owner: string;
  /** When the last holder was granted the lock. */
  readonly since: number;
  /** The last holder's token. */
  readonly token: bigint;
  /** The end of the delay in replicated time. The first tick after it frees the lock. */
  readonly until: number;
}

/**
 * The state of one lock. Invariants:
 *
 * The holders are one exclusive grant or any number of shared ones, and never more than a semaphore's permits. A cached
 * grant is the only holder, so that tokens increase from each use to the next. A request that is granted while others
 * stay queued is not cached. There is no holder during a lock delay.
 *
 * The queue is in arrival order, except for round-robin between clients (`queuePosition`) and for `steal` requests,
 * which precede requests that must wait anyway. Its head cannot be granted; a group is granted once it heads all of its
 * queues. `ifAvailable` and `steal` requests stay queued only while the lock may be cached and idle (`isUndecided`).
 *
 * A lock with no requests and no delay is not stored.
 */
export interface Lock {
  /** The holders. */
  readonly holders: Grants;
  /** The wait queue. */
  readonly queue: WaitQueue;
  /** Stolen grants. Their clients are notified until they release them. */
  readonly stolen: Grants;
  /** Declined `ifAvailable` requests. Their clients are notified until they cancel them. */
  readonly declined: readonly Named[];
  /** The running lock delay, if any. */
  readonly barred: LockDelay | undefined;
}

export const NONE: readonly never[] = [];
const EMPTY_LOCK: Lock = {
  holders: Grants.EMPTY,
  queue: WaitQueue.EMPTY,
  stolen: Grants.EMPTY,
  declined: NONE,
  barred: undefined,
};

/** The number of a session's requests, by lock name and in total. No request has a higher number than `newest`. */
interface SessionRequests {
  readonly names: SortedNames<number>;
  requests: number;
  newest: number;
}

/** All locks, with an index by session that is derived from them. */
export class LockTable {
  /** The `runOnce` claims, which are independent of locks. */
  readonly once: OnceTable = new OnceTable();
  /** The `singleFlight` keys, which are independent of locks. Empty in version 1. */
  readonly flights: FlightTable = new FlightTable();
  /** All proved downtime so far. The times in `once` are ahead of replicated time by this much. */
  downtimeMs: number = 0;
  /** The further downtime that only the date has shown. The times in `flights` are ahead by both. */
  unprovedMs: number = 0;
  /** The waiting `acquireAll` groups. */
  readonly groups: GroupTable = new GroupTable();
  /** Time from request to grant. Not replicated. */
  readonly waits: Durations = new Durations();
  /** Time from grant to release or to the end of the session, without cached locks. Not replicated. */
  readonly holds: Durations = new Durations();
  readonly #locks: SortedNames<Lock> = new SortedNames();
  /** Derived: the locks with a lock delay or a waiting `steal`, by deadline. */
  readonly #due: VersionedMap<Due, true> = new VersionedMap<Due, true>(byTime);
  /** Derived: the locks at which an `ifAvailable`, `steal` or `inquire` is queued while a group heads the queue. */
  readonly #heldUp: SortedNames<true> = new SortedNames();
  readonly #sessions: VersionedMap<SessionId, SessionRequests> = new VersionedMap();
  /** Derived: for each lock, the number of sessions with at least 2 requests for it, at least 3, and so on. */
  readonly #sessionCounts: SortedNames<number[]> = new SortedNames();
  #held = 0;
  #waiters = 0;
  /** Counts the changes of locks. Version 2 replicates it, so a subscriber can compare it across a failover. */
  revision = 0;

  /** The number of locks and semaphores that have a holder. Cached locks count. */
  get held(): number {
    return this.#held;
  }

  /** The number of queued requests. A request for several locks counts once for each lock. */
  get waiters(): number {
    return this.#waiters;
  }

  /** Returns the lock with this name, or an empty lock if none is stored. */
  get(name: string): Lock {
    return this.#locks.get(name) ?? EMPTY_LOCK;
  }

  /** Stores the lock, or deletes it if it is empty. */
  put(name: string, lock: Lock): void {
    const old = this.get(name);
    this.revision++;
    this.#held += Math.sign(lock.holders.length) - Math.sign(old.holders.length);
    this.#waiters += lock.queue.length - old.queue.length;
    const before = dueOf(old);
    const due = dueOf(lock);
    if (before !== due) {
      if (before !== undefined) this.#due.delete([before, keyOfName(name)]);
      if (due !== undefined) this.#due.set([due, keyOfName(name)], true);
    }
    if (isHeldUp(lock)) this.#heldUp.set(name, true);
    else this.#heldUp.delete(name);
    if (recordCount(lock) > 0) this.#locks.set(name, lock);
    else this.#locks.delete(name);
  }

  /** Iterates over the stored locks in name order, starting at `name`. */
  from(name: string): IterableIterator<[string, Lock]> {
    return this.#locks.entries(name);
  }

  /** Iterates over all locks as they are now, even while the table changes. */
  snapshot(): IterableIterator<[string, Lock]> {
    return this.#locks.snapshot();
  }

  /** Whether any `ifAvailable`, `steal` or `inquire` is queued behind a group, and so depends on other locks. */
  get isHeldUp(): boolean {
    return this.#heldUp.size > 0;
  }

  /** The earliest time at which a lock delay ends or a `steal` request stops waiting. */
  get deadline(): number | undefined {
    // This runs for every tick and read, where even creating an iterator shows in a profile.
    if (this.#due.size === 0) return undefined;
    for (const [[until]] of this.#due.entries()) return until;
    return undefined;
  }

  /** The names of up to `limit` locks whose deadline has passed. */
  dueBy(now: number, limit: number): string[] {
    const names: string[] = [];
    for (const [[until, key]] of this.#due.entries()) {
      if (until > now || names.length === limit) break;
      names.push(nameOfKey(key));
    }
    return names;
  }

  /**
   * Whether the lock might contain this request. Request numbers increase, so a new request is recognised without
   * scanning the queue.
   */
  mayHave(session: SessionId, name: string, xid: number): boolean {
    const own = this.#sessions.get(session);
    return own !== undefined && xid <= own.newest && own.names.has(name);
  }

  /** Adds a request to the session index. */
  enter({ session, xid }: Named, name: string): void {
    let own = this.#sessions.get(session);
    if (own === undefined) this.#sessions.set(session, (own = { names: new SortedNames(), requests: 0, newest: xid }));
    const count = (own.names.get(name) ?? 0) + 1;
    own.names.set(name, count);
    if (count > 1) {
      let counts = this.#sessionCounts.get(name);
      if (counts === undefined) this.#sessionCounts.set(name, (counts = []));
      counts[count - 2] = (counts[count - 2] ?? 0) + 1;
    }
    own.requests++;
    own.newest = Math.max(own.newest, xid);
  }

  /** Removes a request from the session index. */
  leave(session: SessionId, name: string): void {
    const own = this.#sessions.get(session);
    const count = own?.names.get(name);
    if (own === undefined || count === undefined) return;
    if (count > 1) own.names.set(name, count - 1);
    else own.names.delete(name);
    this.#lowerCounts(name, count, count - 1);
    if (--own.requests === 0) this.#sessions.delete(session);
  }

  /** Removes a session from the index. The caller removes its requests from the locks. */
  leaveAll(session: SessionId): void {
    for (const [name, count] of this.#sessions.get(session)?.names ?? []) this.#lowerCounts(name, count, 0);
    this.#sessions.delete(session);
  }

  #lowerCounts(name: string, from: number, to: number): void {
    const counts = this.#sessionCounts.get(name);
    if (counts === undefined) return;
    for (let count = from; count > Math.max(1, to); count--) if (--counts[count - 2]! === 0) counts.length = count - 2;
    if (counts.length === 0) this.#sessionCounts.delete(name);
  }

  /** The number of sessions with at least `parts` requests for the lock. `parts` must be 2 or more. */
  countWith(parts: number, name: string): number {
    return this.#sessionCounts.get(name)?.[parts - 2] ?? 0;
  }

  /** The number of requests that the session has for the lock. */
  partsOf(session: SessionId, name: string): number {
    return this.#sessions.get(session)?.names.get(name) ?? 0;
  }

  /** The number of requests that the session has in total. */
  requestsOf(session: SessionId): number {
    return this.#sessions.get(session)?.requests ?? 0;
  }

  /** The names of the session's locks, sorted so that every replica sees the same order. */
  namesOf(session: SessionId): string[] {
    return [...this.eachNameOf(session)];
  }

  /** The same names one at a time, which makes looking up a long name cheap. The loop must not `enter` or `leave`. */
  *eachNameOf(session: SessionId): Generator<string, void> {
    for (const [name] of this.#sessions.get(session)?.names ?? []) yield name;
  }
}

/** The number of requests and lock delays that a lock stores. */
export function recordCount({ holders, queue, stolen, declined, barred }: Lock): number {
  return holders.length + queue.length + stolen.length + declined.length + (barred === undefined ? 0 : 1);
}

/** Whether two requests cannot hold a lock at the same time. */
export function conflicts(one: { readonly mode: LockMode }, other: { readonly mode: LockMode }): boolean {
  return one.mode === "exclusive" || other.mode === "exclusive";
}

/** Whether a request can be granted while the current holders keep the lock. */
export function isCompatible({ holders, barred }: Lock, { mode, permits }: Pick<Waiter, "mode" | "permits">): boolean {
  const { first } = holders;
  if (barred !== undefined) return false;
  if (permits > 0) return holders.length < permits;
  return first === undefined || (isUncached(first) && mode === "shared" && first.mode === "shared");
}

/**
 * Whether a request is certainly blocked: by a lock delay, or by a conflicting grant that is known to be in use. A
 * cached grant of the request's own client counts as in use. That client had not received the grant yet, or it would
 * have taken the lock from its cache.
 */
export function isUsedAgainst(lock: Lock, waiter: Pick<Waiter, "session" | "mode" | "permits">): boolean {
  if (isCompatible(lock, waiter)) return false;
  if (waiter.permits > 0 || lock.barred !== undefined) return true;
  // All holders have the same mode, and a cached grant is the only holder.
  const { first } = lock.holders;
  return first !== undefined && (isUncached(first) || first.session === waiter.session) && conflicts(first, waiter);
}

/** Whether another client has the lock cached, and so may not be using it. */
export function isCachedByOther({ holders: { first } }: Lock, { session }: Pick<Waiter, "session">): boolean {
  return first !== undefined && !isUncached(first) && first.session !== session;
}

export function firstSteal({ queue }: Lock): Waiter | undefined {
  return queue.thieves > 0 ? queue.find(isSteal) : undefined;
}

/** The time at which the first queued `steal` stops waiting for caching clients to answer. */
export function stealDeadline({ queue }: Lock): number | undefined {
  if (queue.thieves === 0) return undefined;
  let first = Number.POSITIVE_INFINITY;
  for (const one of queue) if (isSteal(one)) first = Math.min(first, one.robsAt);
  return first;
}

export function isSteal({ robsAt }: Waiter): boolean {
  return robsAt > 0;
}

/** A grant that is not cached is known to be in use. */
export function isUncached({ keep }: Grant): boolean {
  return keep === 0;
}

/** The number of permits of a semaphore, 0 for a lock, or `undefined` if it has no holder or waiter. */
export function permitsOf({ holders, queue }: Lock): number | undefined {
  return (holders.first ?? queue.first)?.permits;
}

function isHeldUp({ queue }: Lock): boolean {
  const { first, probes, thieves, inquiries } = queue;
  return first !== undefined && first.group > 0 && probes + thieves + inquiries > 0;
}

/** When the lock needs a tick. No `steal` waits during a lock delay, so at most one of the two deadlines exists. */
function dueOf(lock: Lock): number | undefined {
  return lock.barred?.until ?? stealDeadline(lock);
}

type Due = readonly [until: number, name: NameKey];

function byTime([a, one]: Due, [b, other]: Due): number {
  if (a !== b) return a - b;
  return compareNameKeys(one, other);
}
