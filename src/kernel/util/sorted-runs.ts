/**
 * Sorts many items without blocking the event loop for long. It sorts short batches as they fill, and merges them as
 * the items are taken out.
 * @module
 */

const RUN_LENGTH = 2048;

export class SortedRuns<Item> {
  readonly #compare: (a: Item, b: Item) => number;
  #open: Item[] = [];
  /** Each batch is descending, and the batches are in the order of their last items, the lowest last. */
  readonly #runs: Item[][] = [];

  constructor(compare: (a: Item, b: Item) => number) {
    this.#compare = compare;
  }

  add(item: Item): void {
    if (this.#open.push(item) === RUN_LENGTH) this.#close();
  }

  /** Removes the lowest item. */
  take(): Item | undefined {
    if (this.#open.length > 0) this.#close();
    const run = this.#runs.pop();
    const item = run?.pop();
    if (run !== undefined && run.length > 0) this.#insert(run);
    return item;
  }

  #close(): void {
    this.#insert(this.#open.sort(this.#compare).reverse());
    this.#open = [];
  }

  #insert(run: Item[]): void {
    const runs = this.#runs;
    const lowest = run[run.length - 1]!;
    let low = 0;
    // The search begins at the end, where a batch stays if the items came nearly sorted.
    for (let high = runs.length, middle = high - 1; low < high; middle = (low + high) >>> 1) {
      const other = runs[middle]!;
      if (this.#compare(other[other.length - 1]!, lowest) >= 0) low = middle + 1;
      else high = middle;
    }
    if (low === runs.length) runs.push(run);
    else runs.splice(low, 0, run);
  }
}
