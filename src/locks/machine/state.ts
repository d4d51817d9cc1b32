/**
 * The state of the lock machine: per name who holds it and who waits, and per session where it has a part.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import { VersionedMap } from "../../util/versioned-map.ts";
import { Durations } from "./durations.ts";
import { GroupTable } from "./groups.ts";
import { OnceTable } from "./once.ts";
import { Queue, type Waiter } from "./queue.ts";
import { compareNameKeys, keyOfName, type NameKey, nameOfKey, SortedNames } from "./sorted-names.ts";
import type { LockMode, LockNotice } from "./words.ts";

export type { LockMode, Waiter };

/** The entry that is executed. */
export interface At {
  readonly now: number;
  readonly seqno: number;
  readonly notify: (session: SessionId, notice: LockNotice) => void;
}

/** A request that was granted; `since` is when. */
export interface Tenure extends Omit<Waiter, "keeps" | "probes" | "robsAt" | "inquires" | "group"> {
  /** The fencing token; of a kept tenure the first of several. */
  readonly token: bigint;
  /** Granted out of the queue: its client knows of it by a notice, not by the reply. */
  readonly waited: boolean;
  /**
   * How many tokens its client has for taking the lock again by itself, and so whether it may have the lock without using
   * it. 0: it uses the lock, and gives it back after that.
   */
  readonly keep: number;
  /** Its client was asked what it is used for, if it is. */
  readonly asked: boolean;
  /** That was by somebody who only looked on. */
  readonly watched: boolean;
}

/** A request in few words. */
export interface Named {
  /** Whose it is. */
  readonly session: SessionId;
  /** Its number. */
  readonly xid: number;
}

/** A lock that nobody may have for a while, because the session of its last holder was lost. */
export interface Bar {
  /** The session that was lost. */
  readonly session: SessionId;
  /** Whose it was, for people. */
  readonly owner: string;
  /** Since when it held the lock. */
  readonly since: number;
  /** Under which token. */
  readonly token: bigint;
  /** Until then, in replicated time; it ends with the first tick after that. */
  readonly until: number;
}

/**
 * One lock. Invariants: holders are either one exclusive or any number of shared ones, of a semaphore at most as many as it
 * has permits; whoever keeps the lock has it alone, so that tokens rise from one use to the next, whoever makes them; while it is barred nobody holds it; the queue is in the order in which all came, but that clients take turns
 * (`placeInTurn`) and thieves stand before those who had to wait in any case; its first cannot be granted (with all of its group, which is first in line everywhere);
 * while anybody in it probes or steals, that may be because somebody has a lock unused (`isUndecided`); whoever was granted
 * while others stayed in line does not keep the lock; something in it is not empty, for a lock that nobody wants is not stored.
 */
export interface Lock {
  /** Who has it. */
  readonly holders: readonly Tenure[];
  /** Who waits for it, the next one first. */
  readonly queue: Queue;
  /** Tenures ended by a steal whose clients have not let go yet: they are told until they do. */
  readonly stolen: readonly Tenure[];
  /** Probes that ended at somebody's use; their clients are told until they let go. */
  readonly declined: readonly Named[];
  /** Nobody may have it for now. */
  readonly barred: Bar | undefined;
}

const NOBODY: readonly never[] = [];
const UNWANTED: Lock = { holders: NOBODY, queue: Queue.EMPTY, stolen: NOBODY, declined: NOBODY, barred: undefined };

/** How many requests a session has at each name, and in all; none of them has a greater number than `newest`. */
interface Part {
  readonly names: SortedNames<number>;
  requests: number;
  newest: number;
}

/** All locks, with an index by session that is derived from them. */
export class LockTable {
  /** What was claimed to be done once; nothing to do with locks but the machine. */
  readonly once: OnceTable = new OnceTable();
  /** Requests that are granted together, while they wait. */
  readonly groups: GroupTable = new GroupTable();
  /** Time from request to grant. Not replicated. */
  readonly waits: Durations = new Durations();
  /** Time from grant to release or to the end of the session, without cached locks. Not replicated. */
  readonly holds: Durations = new Durations();
  readonly #locks: SortedNames<Lock> = new SortedNames();
  /** Derived: where something happens by itself, and when. */
  readonly #due: VersionedMap<Due, true> = new VersionedMap<Due, true>(byTime);
  /** Derived: where a group is first in line and somebody does not wait, or inquires: what becomes of him depends on other locks. */
  readonly #heldUp: SortedNames<true> = new SortedNames();
  readonly #parts: VersionedMap<SessionId, Part> = new VersionedMap();
  /** Derived: by lock, how many clients have at least 2 parts in it, 3, and so on. */
  readonly #crowds: SortedNames<number[]> = new SortedNames();
  #held = 0;
  #waiters = 0;

  /** The number of locks and semaphores that have a holder. Cached locks count. */
  get held(): number {
    return this.#held;
  }

  /** The number of queued requests. A request for several locks counts once for each lock. */
  get waiters(): number {
    return this.#waiters;
  }

  /** The lock of this name; one that nobody wants has nobody in it. */
  get(name: string): Lock {
    return this.#locks.get(name) ?? UNWANTED;
  }

  /** Stores the lock, or forgets it when nobody wants it any more. */
  put(name: string, lock: Lock): void {
    const old = this.get(name);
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
    if (partsIn(lock) > 0) this.#locks.set(name, lock);
    else this.#locks.delete(name);
  }

  /** The locks that somebody wants, by name, from the first that is not before `name`. */
  from(name: string): IterableIterator<[string, Lock]> {
    return this.#locks.entries(name);
  }

  /** The same, all of them, as they are now: while the table changes. */
  snapshot(): IterableIterator<[string, Lock]> {
    return this.#locks.snapshot();
  }

  /** Whether it depends on other locks anywhere what becomes of somebody who does not wait, or inquires. */
  get isHeldUp(): boolean {
    return this.#heldUp.size > 0;
  }

  /** When a bar ends or a steal has waited for long enough, the first of all. */
  get deadline(): number | undefined {
    for (const [[until]] of this.#due.entries()) return until;
    return undefined;
  }

  /** The locks where that is so by now, so many of them at most. */
  dueBy(now: number, most: number): string[] {
    const names: string[] = [];
    for (const [[until, key]] of this.#due.entries()) {
      if (until > now || names.length === most) break;
      names.push(nameOfKey(key));
    }
    return names;
  }

  /**
   * Whether the lock may have this request of the session. If not, nobody has to look through its line, which may be long:
   * clients number their requests upwards, so that a new one is known by its number.
   */
  mayHave(session: SessionId, name: string, xid: number): boolean {
    const part = this.#parts.get(session);
    return part !== undefined && xid <= part.newest && part.names.has(name);
  }

  /** Counts a request that came. */
  enter({ session, xid }: Named, name: string): void {
    let part = this.#parts.get(session);
    if (part === undefined) this.#parts.set(session, (part = { names: new SortedNames(), requests: 0, newest: xid }));
    const count = (part.names.get(name) ?? 0) + 1;
    part.names.set(name, count);
    if (count > 1) {
      let crowd = this.#crowds.get(name);
      if (crowd === undefined) this.#crowds.set(name, (crowd = []));
      crowd[count - 2] = (crowd[count - 2] ?? 0) + 1;
    }
    part.requests++;
    part.newest = Math.max(part.newest, xid);
  }

  /** Counts a request that is gone. */
  leave(session: SessionId, name: string): void {
    const part = this.#parts.get(session);
    const count = part?.names.get(name);
    if (part === undefined || count === undefined) return;
    if (count > 1) part.names.set(name, count - 1);
    else part.names.delete(name);
    this.#thin(name, count, count - 1);
    if (--part.requests === 0) this.#parts.delete(session);
  }

  /** Forgets a session in the index; its requests are the caller's business. */
  leaveAll(session: SessionId): void {
    for (const [name, count] of this.#parts.get(session)?.names ?? []) this.#thin(name, count, 0);
    this.#parts.delete(session);
  }

  #thin(name: string, from: number, to: number): void {
    const crowd = this.#crowds.get(name);
    if (crowd === undefined) return;
    for (let count = from; count > Math.max(1, to); count--) if (--crowd[count - 2]! === 0) crowd.length = count - 2;
    if (crowd.length === 0) this.#crowds.delete(name);
  }

  /** How many clients have at least so many parts in the lock, two or more. */
  countWith(parts: number, name: string): number {
    return this.#crowds.get(name)?.[parts - 2] ?? 0;
  }

  /** How many requests of the session have a part in the lock. */
  partsOf(session: SessionId, name: string): number {
    return this.#parts.get(session)?.names.get(name) ?? 0;
  }

  /** How many requests of the session wait or hold. */
  requestsOf(session: SessionId): number {
    return this.#parts.get(session)?.requests ?? 0;
  }

  /** The locks in which the session has a part, by name: so in the same order on every replica, however its index was filled. */
  namesOf(session: SessionId): string[] {
    return [...this.eachNameOf(session)];
  }

  /** The same names one at a time, which makes looking up a long name cheap. The loop must not `enter` or `leave`. */
  *eachNameOf(session: SessionId): Generator<string, void> {
    for (const [name] of this.#parts.get(session)?.names ?? []) yield name;
  }
}

/** How many have a part in the lock. */
export function partsIn({ holders, queue, stolen, declined, barred }: Lock): number {
  return holders.length + queue.length + stolen.length + declined.length + (barred === undefined ? 0 : 1);
}

/** Whether two may not hold a lock at the same time. */
export function conflicts(one: { readonly mode: LockMode }, other: { readonly mode: LockMode }): boolean {
  return one.mode === "exclusive" || other.mode === "exclusive";
}

/** Whether a request may hold the lock beside its holders. */
export function isCompatible({ holders, barred }: Lock, { mode, permits }: Pick<Waiter, "mode" | "permits">): boolean {
  const [first] = holders;
  if (barred !== undefined) return false;
  if (permits > 0) return holders.length < permits;
  return first === undefined || (isUse(first) && mode === "shared" && first.mode === "shared");
}

/**
 * Whether the lock is used, or barred, in a way that excludes the request: not only kept by clients that may be asked. What
 * its own client has of it that client uses: it did not know yet that it has the lock, or would have taken it without asking.
 */
export function isUsedAgainst(lock: Lock, waiter: Pick<Waiter, "session" | "mode" | "permits">): boolean {
  if (isCompatible(lock, waiter)) return false;
  if (waiter.permits > 0 || lock.barred !== undefined) return true;
  return lock.holders.some((one) => (isUse(one) || one.session === waiter.session) && conflicts(one, waiter));
}

/** Whether it may be that another than this request's client has the lock without using it. */
export function isKept({ holders: [first] }: Lock, { session }: Pick<Waiter, "session">): boolean {
  return first !== undefined && !isUse(first) && first.session !== session;
}

/** The first in line that steals. */
export function firstThief({ queue }: Lock): Waiter | undefined {
  return queue.thieves > 0 ? queue.find(isThief) : undefined;
}

/** When somebody in line steals at the latest, whoever has not answered by then. */
export function timeToRob({ queue }: Lock): number | undefined {
  if (queue.thieves === 0) return undefined;
  let first = Number.POSITIVE_INFINITY;
  for (const one of queue) if (isThief(one)) first = Math.min(first, one.robsAt);
  return first;
}

export function isThief({ robsAt }: Waiter): boolean {
  return robsAt > 0;
}

/** Whether the holder is known to use the lock. */
export function isUse({ keep }: Tenure): boolean {
  return keep === 0;
}

/** How many permits the semaphore has; 0: it is a lock; `undefined`: nobody has a part in it yet. */
export function permitsOf({ holders, queue }: Lock): number | undefined {
  return (holders[0] ?? queue.first)?.permits;
}

function isHeldUp({ queue }: Lock): boolean {
  const { first, probes, thieves, inquiries } = queue;
  return first !== undefined && first.group > 0 && probes + thieves + inquiries > 0;
}

/** When something happens to it by itself. While it is barred nobody waits to steal it. */
function dueOf(lock: Lock): number | undefined {
  return lock.barred?.until ?? timeToRob(lock);
}

type Due = readonly [until: number, name: NameKey];

function byTime([a, one]: Due, [b, other]: Due): number {
  if (a !== b) return a - b;
  return compareNameKeys(one, other);
}
