/**
 * What is to happen when: a binary heap ordered by time, and among equal times by the order in which it was planned, so
 * that a run never depends on the heap's shape.
 * @module
 */

/** Something planned; `cancel` makes it nothing. */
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
  /** Of the items of the heap, place by place: in an item each would be an object of its own, somewhere else in memory. */
  readonly #times: number[] = [];
  /** What is to happen at the moment of the last thing taken out, in order: most of what is planned is for now. */
  readonly #immediate: Item[] = [];
  #immediateFrom = 0;
  #now = 0;
  #order = 0;
  #live = 0;

  /** How many are planned and not cancelled. */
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

  /** One of its items was cancelled. */
  forgotten(): void {
    this.#live--;
  }

  /** The moment of the last thing taken out. */
  get now(): number {
    return this.#now;
  }

  /** Takes the next thing out, if it is planned for `until` or earlier. */
  next(until: number): (() => void) | undefined {
    while (this.#heap.length > 0 && (this.#heap[0] as Item).action === undefined) this.#removeFirst();
    const time = this.#heap.length > 0 ? (this.#times[0] as number) : Number.POSITIVE_INFINITY;
    // What the heap has for this moment was planned before it came, and so before all that is due soon.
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
    // Emptied so, it keeps its room.
    while (immediate.length > 0) immediate.pop();
    this.#immediateFrom = 0;
    return false;
  }

  #removeFirst(): void {
    const last = this.#heap.pop() as Item;
    const time = this.#times.pop() as number;
    if (this.#heap.length > 0) this.#siftDown(last, time);
  }

  /** It is the newest: among equal times it comes last. */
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
