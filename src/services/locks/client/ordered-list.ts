/**
 * A list sorted by `position`. Most items join at the end and leave from the front. For short-lived items it is cheaper
 * than a `Set`: V8 replaces a set's table as items come and go, and the old tables keep those items alive until a full
 * garbage collection.
 * @module
 */

export class OrderedList<One extends { readonly position: number }> implements Iterable<One> {
  readonly #all: One[] = [];

  get size(): number {
    return this.#all.length;
  }

  get first(): One | undefined {
    return this.#all[0];
  }

  get last(): One | undefined {
    return this.#all.at(-1);
  }

  [Symbol.iterator](): IterableIterator<One> {
    return this.#all.values();
  }

  /** Inserts the item after all others with the same position. */
  add(one: One): void {
    const { last } = this;
    if (last === undefined || last.position <= one.position) this.#all.push(one);
    else this.#all.splice(this.#indexOf(one.position + 1), 0, one);
  }

  /** Returns whether the item was in the list. */
  remove(one: One): boolean {
    if (this.#all[0] === one) {
      this.#all.shift();
      return true;
    }
    for (let index = this.#indexOf(one.position); this.#all[index]?.position === one.position; index++) {
      if (this.#all[index] !== one) continue;
      this.#all.splice(index, 1);
      return true;
    }
    return false;
  }

  /** Whether any item has a lower position. */
  hasBefore(position: number): boolean {
    const { first } = this;
    return first !== undefined && first.position < position;
  }

  /** The index of the first item at or after this position. */
  #indexOf(position: number): number {
    let low = 0;
    let high = this.#all.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#all[middle]!.position < position) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
