/**
 * Sorts many items without blocking the event loop for long. It sorts short batches as they fill, and merges them as
 * the items are taken out.
 * @module
 */

const BATCH_LENGTH = 2048;

export class BatchSorter<Item> {
  readonly #compare: (a: Item, b: Item) => number;
  #open: Item[] = [];
  /** Each batch is sorted in descending order. The batches are ordered by their lowest item, also descending. */
  readonly #batches: Item[][] = [];

  constructor(compare: (a: Item, b: Item) => number) {
    this.#compare = compare;
  }

  add(item: Item): void {
    if (this.#open.push(item) === BATCH_LENGTH) this.#close();
  }

  /** Removes the lowest item. */
  take(): Item | undefined {
    if (this.#open.length > 0) this.#close();
    const batch = this.#batches.pop();
    const item = batch?.pop();
    if (batch !== undefined && batch.length > 0) this.#insert(batch);
    return item;
  }

  #close(): void {
    this.#insert(this.#open.sort(this.#compare).reverse());
    this.#open = [];
  }

  #insert(batch: Item[]): void {
    const batches = this.#batches;
    const lowest = batch[batch.length - 1]!;
    let low = 0;
    // Binary search that tries the end first, which is where the batch belongs if the input was nearly sorted.
    for (let high = batches.length, middle = high - 1; low < high; middle = (low + high) >>> 1) {
      const other = batches[middle]!;
      if (this.#compare(other[other.length - 1]!, lowest) >= 0) low = middle + 1;
      else high = middle;
    }
    if (low === batches.length) batches.push(batch);
    else batches.splice(low, 0, batch);
  }
}
