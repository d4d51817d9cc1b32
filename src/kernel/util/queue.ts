/**
 * Implements a first-in, first-out queue in a ring buffer. An array's `shift` moves all remaining items, and a `Map` or
 * `Set` that is used as a queue rebuilds its table again and again.
 * @module
 */

export class Queue<Item> {
  /** A ring whose length is a power of two. */
  #ring: (Item | undefined)[] = [undefined, undefined];
  #first = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(item: Item): void {
    if (this.#size === this.#ring.length) this.#grow();
    this.#ring[(this.#first + this.#size++) & (this.#ring.length - 1)] = item;
  }

  /** Takes the oldest item; `undefined` if there is none. */
  shift(): Item | undefined {
    if (this.#size === 0) return undefined;
    const item = this.#ring[this.#first];
    this.#ring[this.#first] = undefined;
    this.#first = (this.#first + 1) & (this.#ring.length - 1);
    this.#size--;
    return item;
  }

  /** Takes all items, oldest first. */
  takeAll(): Item[] {
    return Array.from({ length: this.#size }, () => this.shift() as Item);
  }

  #grow(): void {
    const ring = this.#ring;
    this.#ring = ring.slice(this.#first).concat(ring.slice(0, this.#first), new Array(ring.length).fill(undefined));
    this.#first = 0;
  }
}
