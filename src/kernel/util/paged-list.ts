/**
 * Implements a list that grows at its end and shrinks at both ends, for the log in memory. It stores its items in
 * pages, because a plain array of a million items is copied whole when it grows or loses its first items, which blocks
 * the event loop for tens of milliseconds.
 * @module
 */

const PAGE_ITEMS = 4096;

export class PagedList<Item> {
  /** Every page but the last is full, and the last is not empty. */
  readonly #pages: (Item | undefined)[][] = [];
  /** How many slots at the start of the first page have been dropped. */
  #dropped = 0;
  #length: number;

  constructor(items: readonly Item[]) {
    for (let from = 0; from < items.length; from += PAGE_ITEMS) this.#pages.push(items.slice(from, from + PAGE_ITEMS));
    this.#length = items.length;
  }

  get length(): number {
    return this.#length;
  }

  /** `undefined` if the index is out of range. */
  get(index: number): Item | undefined {
    if (index < 0 || index >= this.#length) return undefined;
    const slot = this.#dropped + index;
    return this.#pages[Math.floor(slot / PAGE_ITEMS)]![slot % PAGE_ITEMS];
  }

  /** The index must be in the list. */
  set(index: number, item: Item): void {
    const slot = this.#dropped + index;
    this.#pages[Math.floor(slot / PAGE_ITEMS)]![slot % PAGE_ITEMS] = item;
  }

  push(item: Item): void {
    if ((this.#dropped + this.#length++) % PAGE_ITEMS === 0) this.#pages.push([item]);
    else this.#pages[this.#pages.length - 1]!.push(item);
  }

  /** Truncates the list to at most `count` items. */
  keepFirst(count: number): void {
    if (count >= this.#length) return;
    this.#length = count;
    const end = this.#dropped + count;
    this.#pages.length = Math.ceil(end / PAGE_ITEMS);
    if (end % PAGE_ITEMS > 0) this.#pages[this.#pages.length - 1]!.length = end % PAGE_ITEMS;
  }

  /** The list must have at least `count` items. */
  dropFirst(count: number): void {
    const start = this.#dropped + count;
    this.#length -= count;
    this.#pages.splice(0, Math.floor(start / PAGE_ITEMS));
    this.#dropped = start % PAGE_ITEMS;
    this.#pages[0]?.fill(undefined, 0, this.#dropped);
  }
}
