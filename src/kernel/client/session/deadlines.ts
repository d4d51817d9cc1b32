/**
 * Times out a client's calls. All their deadlines are in one heap with one timer, which is much cheaper than a timer
 * for each call.
 * @module
 */

import type { Environment, Timer } from "../../protocol/environment.ts";
import { MAX_TIMEOUT_MS } from "../../protocol/option-checks.ts";

/** An item with a deadline. `heapIndex` is -1 while the item is not in the heap. */
export interface HasDeadline {
  dueAt: number;
  heapIndex: number;
  /** Called after the deadline has passed and the item has left the heap. */
  expired(): void;
}

/** A binary heap ordered by `dueAt`. Most calls are added in the order of their deadlines, which is the cheap case. */
export class Deadlines {
  readonly #environment: Environment;
  readonly #wake: () => void;
  readonly #heap: HasDeadline[] = [];
  #timer: Timer | undefined;
  #timerAt = Number.POSITIVE_INFINITY;

  /** The timer calls `wake`, which must call `expire`. The owner can check its session in between. */
  constructor(environment: Environment, wake: () => void) {
    this.#environment = environment;
    this.#wake = wake;
  }

  get size(): number {
    return this.#heap.length;
  }

  add(item: HasDeadline): void {
    item.heapIndex = this.#heap.length;
    this.#heap.push(item);
    this.#rise(item);
    if (item.dueAt < this.#timerAt) this.#arm();
  }

  /** Does nothing if the item is absent. The timer is not reset, because firing early costs little. */
  remove(item: HasDeadline): void {
    const { heapIndex } = item;
    if (heapIndex < 0) return;
    item.heapIndex = -1;
    const last = this.#heap.pop() as HasDeadline;
    if (last === item) return;
    this.#heap[heapIndex] = last;
    last.heapIndex = heapIndex;
    this.#rise(last);
    this.#sink(last);
  }

  /** Expires everything that is due, in the order of the deadlines. */
  expire(): void {
    const now = this.#environment.now();
    for (let first = this.#heap[0]; first !== undefined && first.dueAt <= now; first = this.#heap[0]) {
      this.remove(first);
      first.expired();
    }
    this.#arm();
  }

  /** Cancels the timer when the client closes. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = Number.POSITIVE_INFINITY;
  }

  #arm(): void {
    const first = this.#heap[0];
    if (first === undefined) return;
    if (this.#timer !== undefined && this.#timerAt <= first.dueAt) return;
    this.#timer?.cancel();
    this.#timerAt = first.dueAt;
    const wait = Math.min(Math.max(0, first.dueAt - this.#environment.now()), MAX_TIMEOUT_MS);
    this.#timer = this.#environment.setTimer(wait, () => {
      this.#timer = undefined;
      this.#timerAt = Number.POSITIVE_INFINITY;
      this.#wake();
    });
  }

  #rise(item: HasDeadline): void {
    while (item.heapIndex > 0) {
      const parent = this.#heap[(item.heapIndex - 1) >> 1] as HasDeadline;
      if (parent.dueAt <= item.dueAt) return;
      this.#swap(item, parent);
    }
  }

  #sink(item: HasDeadline): void {
    for (;;) {
      const left = this.#heap[2 * item.heapIndex + 1];
      const right = this.#heap[2 * item.heapIndex + 2];
      const child = right !== undefined && left !== undefined && right.dueAt < left.dueAt ? right : left;
      if (child === undefined || child.dueAt >= item.dueAt) return;
      this.#swap(item, child);
    }
  }

  #swap(a: HasDeadline, b: HasDeadline): void {
    const heapIndex = a.heapIndex;
    a.heapIndex = b.heapIndex;
    b.heapIndex = heapIndex;
    this.#heap[a.heapIndex] = a;
    this.#heap[b.heapIndex] = b;
  }
}
