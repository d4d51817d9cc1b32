/**
 * Who waits for a lock, in order. A queue is never changed: each step gives another one. Yet the two that happen all the
 * time, one more at the end and the first ones gone, copy nothing, for tens of thousands may wait for one lock.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { LockMode } from "./words.ts";

/** A request that waits in line. Like everything in the state it is replaced, never changed in place. */
export interface Waiter {
  /** Whose it is. */
  readonly session: SessionId;
  /** Numbers the requests of a session, so that an answer or notice finds the one it is meant for. */
  readonly xid: number;
  /** What it asks for. */
  readonly mode: LockMode;
  /** Replicated time at which it began to wait. */
  readonly since: number;
  /** Who wants it, for people. */
  readonly owner: string;
  /** 0 for a lock; of a semaphore, how many may hold it at a time. */
  readonly permits: number;
  /** If its session is lost while it holds the lock exclusively, nobody gets the lock for so long after that. */
  readonly delayMs: number;
  /** Number of the first request of those that are granted together; 0: it is granted by itself. */
  readonly group: number;
  /** Its client would keep the lock after use. */
  readonly keeps: boolean;
  /** It does not wait for anybody's use of the lock, only for the answer of those who may keep it unused. */
  readonly probes: boolean;
  /**
   * Not 0: it steals, and is in line only for the same answer. What is in use it robs as soon as it knows that, and what it
   * has no answer about, at this moment of replicated time.
   */
  readonly robsAt: number;
  /** Its client is to be told when it is known that it waits for a use. */
  readonly inquires: boolean;
}

/** Those among them who need more than their turn. */
interface Count {
  readonly probes: number;
  readonly thieves: number;
  readonly inquiries: number;
  readonly groups: number;
}

const NOBODY: Count = { probes: 0, thieves: 0, inquiries: 0, groups: 0 };

/** Shorter lists are copied: that is as fast, and they take no more room than they need. */
const SHORT = 32;

/** Invariant: what lies in `#items` from `#from` to `#to` never changes; beyond the end of the longest queue it grows. */
export class Queue implements Iterable<Waiter> {
  /** Nobody waits. */
  static readonly EMPTY: Queue = new Queue([], 0, 0, NOBODY);

  readonly #count: Count;
  /** Shared with the queues that this one came from, and those that come from it. */
  readonly #items: Waiter[];
  readonly #from: number;
  readonly #to: number;

  private constructor(items: Waiter[], from: number, to: number, count: Count) {
    this.#items = items;
    this.#from = from;
    this.#to = to;
    this.#count = count;
  }

  /** Of these, which become its own. */
  static of(waiters: Waiter[]): Queue {
    if (waiters.length === 0) return Queue.EMPTY;
    return new Queue(waiters, 0, waiters.length, countOf(waiters, 0, waiters.length));
  }

  /** How many of them probe. Nobody has to look for some among thousands where there are none. */
  get probes(): number {
    return this.#count.probes;
  }

  /** How many steal. */
  get thieves(): number {
    return this.#count.thieves;
  }

  /** How many inquire. */
  get inquiries(): number {
    return this.#count.inquiries;
  }

  /** How many stand for other locks as well. */
  get groups(): number {
    return this.#count.groups;
  }

  /** How many wait. */
  get length(): number {
    return this.#to - this.#from;
  }

  /** The next one. */
  get first(): Waiter | undefined {
    return this.at(0);
  }

  /** The one in this place, from 0; nobody in any other. */
  at(index: number): Waiter | undefined {
    return index >= 0 && index < this.length ? this.#items[this.#from + index] : undefined;
  }

  /** From the first to the last. */
  *[Symbol.iterator](): Generator<Waiter, void, undefined> {
    for (let index = this.#from; index < this.#to; index++) yield this.#items[index]!;
  }

  /** A list of those from one place to before another. */
  slice(from = 0, to: number = this.length): Waiter[] {
    return this.#items.slice(this.#from + from, this.#from + Math.min(to, this.length));
  }

  /** The place of the first that is so; -1: none is. */
  findIndex(isIt: (waiter: Waiter, place: number) => boolean): number {
    for (let place = 0; place < this.length; place++) if (isIt(this.#items[this.#from + place]!, place)) return place;
    return -1;
  }

  /** The same of the last. */
  findLastIndex(isIt: (waiter: Waiter) => boolean): number {
    for (let index = this.#to - 1; index >= this.#from; index--)
      if (isIt(this.#items[index]!)) return index - this.#from;
    return -1;
  }

  /** The first that is so. */
  find(isIt: (waiter: Waiter) => boolean): Waiter | undefined {
    return this.at(this.findIndex(isIt));
  }

  /** Whether one is so. */
  some(isIt: (waiter: Waiter) => boolean): boolean {
    return this.findIndex(isIt) !== -1;
  }

  /** Whether all are. */
  every(isIt: (waiter: Waiter) => boolean): boolean {
    return !this.some((waiter) => !isIt(waiter));
  }

  /** With one more at the end. */
  plus(waiter: Waiter): Queue {
    const isLast = this.#items.length === this.#to;
    if (!isLast || this.length < SHORT) return Queue.of([...this.slice(), waiter]);
    this.#items.push(waiter);
    const count = sum(this.#count, countOf(this.#items, this.#to, this.#to + 1), 1);
    return new Queue(this.#items, this.#from, this.#to + 1, count);
  }

  /** With one more in this place, before whoever has it now. */
  plusAt(place: number, waiter: Waiter): Queue {
    if (place === this.length) return this.plus(waiter);
    const items = this.slice();
    items.splice(place, 0, waiter);
    return new Queue(items, 0, items.length, sum(this.#count, countOf([waiter], 0, 1), 1));
  }

  /** Without the first so many. */
  after(count: number): Queue {
    const from = this.#from + count;
    // Those that are gone are let go when they are as many as those that are left.
    if (from >= this.#to - from) return Queue.of(this.slice(count));
    return new Queue(this.#items, from, this.#to, sum(this.#count, countOf(this.#items, this.#from, from), -1));
  }

  /** With another instead of the one in this place. */
  with(place: number, waiter: Waiter): Queue {
    return Queue.of([...this.slice(0, place), waiter, ...this.slice(place + 1)]);
  }

  /** Without the one in this place. */
  withoutAt(place: number): Queue {
    const gone = this.at(place);
    if (gone === undefined) return this;
    if (place === 0) return this.after(1);
    const rest = this.slice();
    rest.splice(place, 1);
    return new Queue(rest, 0, rest.length, sum(this.#count, countOf([gone], 0, 1), -1));
  }

  /** Without those that are so; itself if none is. */
  without(isOut: (waiter: Waiter) => boolean): Queue {
    const first = this.findIndex(isOut);
    if (first === -1) return this;
    if (first > 0) {
      const gone: Waiter[] = [];
      const rest = this.slice(0, first);
      for (let place = first; place < this.length; place++) {
        const waiter = this.at(place)!;
        (isOut(waiter) ? gone : rest).push(waiter);
      }
      return new Queue(rest, 0, rest.length, sum(this.#count, countOf(gone, 0, gone.length), -1));
    }
    let count = 1;
    while (count < this.length && isOut(this.at(count)!)) count++;
    const rest = this.after(count);
    return rest.some(isOut) ? Queue.of(rest.slice().filter((waiter) => !isOut(waiter))) : rest;
  }
}

function countOf(items: readonly Waiter[], from: number, to: number): Count {
  let [probes, thieves, inquiries, groups] = [0, 0, 0, 0];
  for (let index = from; index < to; index++) {
    const waiter = items[index]!;
    if (waiter.probes) probes++;
    if (waiter.robsAt > 0) thieves++;
    if (waiter.inquires) inquiries++;
    if (waiter.group > 0) groups++;
  }
  return probes + thieves + inquiries + groups === 0 ? NOBODY : { probes, thieves, inquiries, groups };
}

function sum(one: Count, other: Count, sign: 1 | -1): Count {
  if (other === NOBODY) return one;
  const { probes, thieves, inquiries, groups } = other;
  return {
    probes: one.probes + sign * probes,
    thieves: one.thieves + sign * thieves,
    inquiries: one.inquiries + sign * inquiries,
    groups: one.groups + sign * groups,
  };
}
