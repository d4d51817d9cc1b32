/**
 * The queue of future events: a binary heap ordered by time. Events at the same time run in the order of scheduling, so
 * a run never depends on the heap's shape.
 * @module
 */

export interface Scheduled {
  cancel(): void;
}

class Item implements Scheduled {
  readonly order: number;
  action: (() => void) | undefined;
  readonly #queue: EventQueue;

  constructor(queue: EventQueue, order: number, action: () => void) {
    this.#queue = queue;
    this.order = order;
    this.action = action;
  }

  cancel(): void {
    if (this.action === undefined) return;
    this.action = undefined;
    this.#queue.forgotten();
  }
}

export class EventQueue {
  readonly #heap: Item[] = [];
  /** The times of the heap's items, by index. As fields of the items, the engine would box each one separately. */
  readonly #times: number[] = [];
  /** The events for the current time, in order. Most events are of this kind, and they bypass the heap. */
  readonly #immediate: Item[] = [];
  #immediateFrom = 0;
  #now = 0;
  #order = 0;
  #live = 0;

  /** How many events are scheduled and not cancelled. */
  get size(): number {
    return this.#live;
  }

  add(time: number, action: () => void): Scheduled {
    const item = new Item(this, this.#order++, action);
    this.#live++;
    if (time === this.#now) this.#immediate.push(item);
    else this.#siftUp(item, time);
    return item;
  }

  /** Called when an item is cancelled or taken. */
  forgotten(): void {
    this.#live--;
  }

  /** The time of the last event taken. */
  get now(): number {
    return this.#now;
  }

  /** Takes the next event, if it is due by `until`. */
  next(until: number): (() => void) | undefined {
    while (this.#heap.length > 0 && (this.#heap[0] as Item).action === undefined) this.#removeFirst();
    const time = this.#heap.length > 0 ? (this.#times[0] as number) : Number.POSITIVE_INFINITY;
    // Heap items for the current time were scheduled before any immediate one, so they run first.
    if (time > this.#now && this.#hasImmediate())
      return this.#now > until ? undefined : this.#take(this.#immediate[this.#immediateFrom++] as Item);
    if (this.#heap.length === 0 || time > until) return undefined;
    const first = this.#heap[0] as Item;
    this.#removeFirst();
    this.#now = time;
    return this.#take(first);
  }

  #take(item: Item): (() => void) | undefined {
    const { action } = item;
    item.cancel();
    return action;
  }

  #hasImmediate(): boolean {
    const immediate = this.#immediate;
    while (this.#immediateFrom < immediate.length && (immediate[this.#immediateFrom] as Item).action === undefined)
      this.#immediateFrom++;
    if (this.#immediateFrom < immediate.length) return true;
    // Popping keeps the array's capacity.
    while (immediate.length > 0) immediate.pop();
    this.#immediateFrom = 0;
    return false;
  }

  #removeFirst(): void {
    const last = this.#heap.pop() as Item;
    const time = this.#times.pop() as number;
    if (this.#heap.length > 0) this.#siftDown(last, time);
  }

  /** The item is the newest, so it stays below items with the same time. */
  #siftUp(item: Item, time: number): void {
    let at = this.#heap.push(item) - 1;
    this.#times.push(time);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if ((this.#times[parent] as number) <= time) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#heap[at] = item;
    this.#times[at] = time;
  }

  #siftDown(item: Item, time: number): void {
    const heap = this.#heap;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.#isBefore(child + 1, heap[child] as Item, this.#times[child] as number))
        child++;
      if (!this.#isBefore(child, item, time)) break;
      this.#move(child, at);
      at = child;
    }
    heap[at] = item;
    this.#times[at] = time;
  }

  #isBefore(at: number, item: Item, time: number): boolean {
    const other = this.#times[at] as number;
    return other < time || (other === time && (this.#heap[at] as Item).order < item.order);
  }

  #move(from: number, to: number): void {
    this.#heap[to] = this.#heap[from] as Item;
    this.#times[to] = this.#times[from] as number;
  }
}
