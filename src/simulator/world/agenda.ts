/**
 * What is to happen when: a binary heap ordered by time, and among equal times by the order in which it was planned, so
 * that a run never depends on the heap's shape.
 * @module
 */

/** Something planned; `cancel` makes it nothing. */
export interface Planned {
  cancel(): void;
}

class Item implements Planned {
  readonly order: number;
  action: (() => void) | undefined;
  readonly #agenda: Agenda;

  constructor(agenda: Agenda, order: number, action: () => void) {
    this.#agenda = agenda;
    this.order = order;
    this.action = action;
  }

  cancel(): void {
    if (this.action === undefined) return;
    this.action = undefined;
    this.#agenda.forgotten();
  }
}

export class Agenda {
  readonly #heap: Item[] = [];
  /** Of the items of the heap, place by place: in an item each would be an object of its own, somewhere else in memory. */
  readonly #times: number[] = [];
  /** What is to happen at the moment of the last thing taken out, in order: most of what is planned is for now. */
  readonly #soon: Item[] = [];
  #soonFrom = 0;
  #now = 0;
  #order = 0;
  #live = 0;

  /** How many are planned and not cancelled. */
  get size(): number {
    return this.#live;
  }

  add(time: number, action: () => void): Planned {
    const item = new Item(this, this.#order++, action);
    this.#live++;
    if (time === this.#now) this.#soon.push(item);
    else this.#rise(item, time);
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
    if (time > this.#now && this.#hasSoon())
      return this.#now > until ? undefined : this.#take(this.#soon[this.#soonFrom++] as Item);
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

  #hasSoon(): boolean {
    const soon = this.#soon;
    while (this.#soonFrom < soon.length && (soon[this.#soonFrom] as Item).action === undefined) this.#soonFrom++;
    if (this.#soonFrom < soon.length) return true;
    // Emptied so, it keeps its room.
    while (soon.length > 0) soon.pop();
    this.#soonFrom = 0;
    return false;
  }

  #removeFirst(): void {
    const last = this.#heap.pop() as Item;
    const time = this.#times.pop() as number;
    if (this.#heap.length > 0) this.#sink(last, time);
  }

  /** It is the newest: among equal times it comes last. */
  #rise(item: Item, time: number): void {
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

  #sink(item: Item, time: number): void {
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
    const its = this.#times[at] as number;
    return its < time || (its === time && (this.#heap[at] as Item).order < item.order);
  }

  #move(from: number, to: number): void {
    this.#heap[to] = this.#heap[from] as Item;
    this.#times[to] = this.#times[from] as number;
  }
}
