/**
 * The wait queue of a lock. It is immutable, but appending and removing the head copy nothing, because tens of
 * thousands of requests may wait for one lock.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { LockMode } from "./messages.ts";

/** A queued request. Like all lock state it is immutable. */
export interface Waiter {
  /** The session that made the request. */
  readonly session: SessionId;
  /** The request number within the session. */
  readonly xid: number;
  /** The requested mode. */
  readonly mode: LockMode;
  /** The replicated time at which the wait began. */
  readonly since: number;
  /** A label for display. */
  readonly owner: string;
  /** The number of permits of a semaphore; 0 for a lock. */
  readonly permits: number;
  /** The lock delay in milliseconds, which applies if the session expires while it holds the lock exclusively. */
  readonly delayMs: number;
  /** The first request number of its `acquireAll` group; 0 for a single request. */
  readonly group: number;
  /** Whether the client wants to cache the lock. */
  readonly keeps: boolean;
  /** Whether this is an `ifAvailable` request, which waits only for caching clients to answer. */
  readonly probes: boolean;
  /**
   * For a `steal` request, the replicated time at which it stops waiting for caching clients to answer; otherwise 0.
   */
  readonly robsAt: number;
  /** Whether to notify the client once the lock is known to be in use. */
  readonly inquires: boolean;
}

/** The numbers of queued requests that need special handling, so that a queue without any is never scanned for them. */
interface Count {
  /** The `ifAvailable` requests. */
  readonly probes: number;
  /** The `steal` requests. */
  readonly thieves: number;
  readonly inquiries: number;
  readonly groups: number;
}

const NO_COUNT: Count = { probes: 0, thieves: 0, inquiries: 0, groups: 0 };

/** A shorter queue is copied on append. That is as fast, and leaves no spare capacity in the array. */
const MIN_SHARED_LENGTH = 32;

/** An immutable wait queue. The items from `#from` to `#to` never change; the shared array only grows at its end. */
export class WaitQueue implements Iterable<Waiter> {
  /** The empty queue. */
  static readonly EMPTY: WaitQueue = /* @__PURE__ */ new WaitQueue([], 0, 0, NO_COUNT);

  readonly #count: Count;
  /** Shared with the earlier and later versions of this queue. */
  readonly #items: Waiter[];
  readonly #from: number;
  readonly #to: number;

  private constructor(items: Waiter[], from: number, to: number, count: Count) {
    this.#items = items;
    this.#from = from;
    this.#to = to;
    this.#count = count;
  }

  /** Creates a queue that takes ownership of the array. */
  static of(waiters: Waiter[]): WaitQueue {
    if (waiters.length === 0) return WaitQueue.EMPTY;
    return new WaitQueue(waiters, 0, waiters.length, countOf(waiters, 0, waiters.length));
  }

  /** The number of `ifAvailable` requests. */
  get probes(): number {
    return this.#count.probes;
  }

  /** The number of `steal` requests. */
  get thieves(): number {
    return this.#count.thieves;
  }

  /** The number of requests that await the answer to `inquire`. */
  get inquiries(): number {
    return this.#count.inquiries;
  }

  /** The number of requests that belong to a group. */
  get groups(): number {
    return this.#count.groups;
  }

  /** The number of requests. */
  get length(): number {
    return this.#to - this.#from;
  }

  /** The request at the head. */
  get first(): Waiter | undefined {
    return this.at(0);
  }

  /** The request at this index, or `undefined` if the index is out of range. */
  at(index: number): Waiter | undefined {
    return index >= 0 && index < this.length ? this.#items[this.#from + index] : undefined;
  }

  /** Iterates from head to tail. */
  *[Symbol.iterator](): Generator<Waiter, void, undefined> {
    for (let index = this.#from; index < this.#to; index++) yield this.#items[index]!;
  }

  /** Copies a range into an array. */
  slice(from = 0, to: number = this.length): Waiter[] {
    return this.#items.slice(this.#from + from, this.#from + Math.min(to, this.length));
  }

  /** The index of the first match, or -1. */
  findIndex(matches: (waiter: Waiter, index: number) => boolean): number {
    for (let index = 0; index < this.length; index++)
      if (matches(this.#items[this.#from + index]!, index)) return index;
    return -1;
  }

  /** The index of the last match, or -1. */
  findLastIndex(matches: (waiter: Waiter) => boolean): number {
    for (let index = this.#to - 1; index >= this.#from; index--)
      if (matches(this.#items[index]!)) return index - this.#from;
    return -1;
  }

  /** The first match. */
  find(matches: (waiter: Waiter) => boolean): Waiter | undefined {
    return this.at(this.findIndex(matches));
  }

  /** Whether any request matches. */
  some(matches: (waiter: Waiter) => boolean): boolean {
    return this.findIndex(matches) !== -1;
  }

  /** Whether every request matches. */
  every(matches: (waiter: Waiter) => boolean): boolean {
    return !this.some((waiter) => !matches(waiter));
  }

  /** Returns a queue with the request appended. */
  plus(waiter: Waiter): WaitQueue {
    const isLast = this.#items.length === this.#to;
    if (!isLast || this.length < MIN_SHARED_LENGTH) return WaitQueue.of([...this.slice(), waiter]);
    this.#items.push(waiter);
    const count = sum(this.#count, countOf(this.#items, this.#to, this.#to + 1), 1);
    return new WaitQueue(this.#items, this.#from, this.#to + 1, count);
  }

  /** Returns a queue with the request inserted at this index. */
  plusAt(index: number, waiter: Waiter): WaitQueue {
    if (index === this.length) return this.plus(waiter);
    const items = this.slice();
    items.splice(index, 0, waiter);
    return new WaitQueue(items, 0, items.length, sum(this.#count, countOf([waiter], 0, 1), 1));
  }

  /** Returns a queue without the first `count` requests. */
  after(count: number): WaitQueue {
    const from = this.#from + count;
    // Compacts the array once half of it is removed requests, so that they can be garbage-collected.
    if (from >= this.#to - from) return WaitQueue.of(this.slice(count));
    return new WaitQueue(this.#items, from, this.#to, sum(this.#count, countOf(this.#items, this.#from, from), -1));
  }

  /** Returns a queue with the request at this index replaced. */
  with(index: number, waiter: Waiter): WaitQueue {
    return WaitQueue.of([...this.slice(0, index), waiter, ...this.slice(index + 1)]);
  }

  /** Returns a queue without the request at this index. */
  withoutAt(index: number): WaitQueue {
    const removed = this.at(index);
    if (removed === undefined) return this;
    if (index === 0) return this.after(1);
    const rest = this.slice();
    rest.splice(index, 1);
    return new WaitQueue(rest, 0, rest.length, sum(this.#count, countOf([removed], 0, 1), -1));
  }

  /** Returns a queue without the matching requests, or this queue if none matches. */
  without(matches: (waiter: Waiter) => boolean): WaitQueue {
    const first = this.findIndex(matches);
    if (first === -1) return this;
    if (first > 0) {
      const removed: Waiter[] = [];
      const rest = this.slice(0, first);
      for (let index = first; index < this.length; index++) {
        const waiter = this.at(index)!;
        (matches(waiter) ? removed : rest).push(waiter);
      }
      return new WaitQueue(rest, 0, rest.length, sum(this.#count, countOf(removed, 0, removed.length), -1));
    }
    let count = 1;
    while (count < this.length && matches(this.at(count)!)) count++;
    const rest = this.after(count);
    return rest.some(matches) ? WaitQueue.of(rest.slice().filter((waiter) => !matches(waiter))) : rest;
  }
}

function countOf(items: readonly Waiter[], from: number, to: number): Count {
  let probes = 0;
  let thieves = 0;
  let inquiries = 0;
  let groups = 0;
  for (let index = from; index < to; index++) {
    const waiter = items[index]!;
    if (waiter.probes) probes++;
    if (waiter.robsAt > 0) thieves++;
    if (waiter.inquires) inquiries++;
    if (waiter.group > 0) groups++;
  }
  return probes + thieves + inquiries + groups === 0 ? NO_COUNT : { probes, thieves, inquiries, groups };
}

function sum(one: Count, other: Count, sign: 1 | -1): Count {
  if (other === NO_COUNT) return one;
  const { probes, thieves, inquiries, groups } = other;
  return {
    probes: one.probes + sign * probes,
    thieves: one.thieves + sign * thieves,
    inquiries: one.inquiries + sign * inquiries,
    groups: one.groups + sign * groups,
  };
}
