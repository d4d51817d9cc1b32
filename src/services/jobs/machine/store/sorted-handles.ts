/**
 * A sorted set of handles, at four bytes each. It stores no keys: a comparison reads the record.
 *
 * Even the index by id is such a set, because a hash table would pause to grow, and callers could choose ids that
 * collide.
 * @module
 */
import { assert } from "../../../../kernel/protocol/errors.ts";
import type { Handle } from "./records.ts";

/** Negative, zero or positive as the key is before, at or after the record. */
export type Order<Key> = (key: Key, handle: Handle) => number;

/** An upper bound on the memory of an entry, since any two neighbouring leaves hold more than `JOINED` entries. */
export const ENTRY_MEMORY = 10;

const FULL = 1024;
const JOINED = (FULL * 7) / 8;
/** A set's only leaf grows from this capacity, and shrinks again, because most sets are small. */
const SMALLEST = 16;

/** The entries lie from `start` to `end`, so a queue moves nothing when it loses its first. */
interface Leaf {
  handles: Int32Array;
  start: number;
  end: number;
}

export class SortedHandles<Key> {
  size = 0;
  readonly #order: Order<Key>;
  /** Only a sole leaf can be empty. */
  #leaves: Leaf[] = [];
  /** Where the last search ended: the number of a leaf, and a place in it. */
  #leaf = 0;
  #at = 0;

  constructor(order: Order<Key>) {
    this.#order = order;
  }

  find(key: Key): Handle | undefined {
    return this.size > 0 && this.#seek(key) ? this.#leaves[this.#leaf]!.handles[this.#at] : undefined;
  }

  /** The first entry that is not before `from`. */
  first(from?: Key): Handle | undefined {
    if (this.size === 0) return undefined;
    if (from === undefined) return this.#leaves[0]!.handles[this.#leaves[0]!.start];
    this.#seek(from);
    const { handles, end } = this.#leaves[this.#leaf]!;
    return this.#at < end ? handles[this.#at] : undefined;
  }

  /** Adds an entry, or removes it. */
  count(key: Key, handle: Handle, change: 1 | -1): void {
    if (change === 1) this.set(key, handle);
    else this.delete(key, handle);
  }

  /** Replaces the entry of that key, if there is one. */
  set(key: Key, handle: Handle): void {
    if (this.size === 0) {
      if (this.#leaves.length === 0) this.#leaves = [{ handles: new Int32Array(SMALLEST), start: 0, end: 0 }];
      this.#leaf = this.#at = this.#leaves[0]!.start = this.#leaves[0]!.end = 0;
    } else if (this.#seek(key)) {
      this.#leaves[this.#leaf]!.handles[this.#at] = handle;
      return;
    }
    let leaf = this.#leaves[this.#leaf]!;
    const isSplit = sizeOf(leaf) === FULL;
    const number = this.#leaf;
    if (isSplit) leaf = this.#split(leaf);
    else if (leaf.end === leaf.handles.length) {
      this.#at -= leaf.start;
      resize(leaf, leaf.start === 0 ? 2 * leaf.handles.length : leaf.handles.length);
    }
    if (this.#at < leaf.end) leaf.handles.copyWithin(this.#at + 1, this.#at, leaf.end);
    leaf.handles[this.#at] = handle;
    leaf.end++;
    this.size++;
    if (!isSplit) return;
    this.#join(number + 1);
    this.#join(number - 1);
  }

  /** The handles are sorted, and come after all entries. */
  append(handles: readonly Handle[]): void {
    for (const handle of handles) {
      let leaf = this.#leaves.at(-1);
      if (leaf === undefined || leaf.end === FULL)
        this.#leaves.push((leaf = { handles: new Int32Array(leaf ? FULL : SMALLEST), start: 0, end: 0 }));
      else if (leaf.end === leaf.handles.length) resize(leaf, 2 * leaf.end);
      leaf.handles[leaf.end++] = handle;
    }
    this.size += handles.length;
  }

  /** `handle` is the entry of `key`. */
  delete(key: Key, handle: Handle): void {
    if (this.first() === handle) {
      this.#leaf = 0;
      this.#at = this.#leaves[0]!.start;
    } else assert(this.find(key) === handle, "an index has the record that leaves it");
    this.#deleteFound();
  }

  /** Deletes and returns the entries from the key on, up to the first that fails the test. */
  deleteWhile(from: Key, test: (handle: Handle) => boolean): Handle[] {
    const deleted: Handle[] = [];
    for (let handle = this.first(from); handle !== undefined && test(handle); handle = this.first(from)) {
      this.#deleteFound();
      deleted.push(handle);
    }
    return deleted;
  }

  #deleteFound(): void {
    const leaf = this.#leaves[this.#leaf]!;
    if (this.#at === leaf.start) leaf.start++;
    else leaf.handles.copyWithin(this.#at, this.#at + 1, leaf.end--);
    this.size--;
    if (this.#leaves.length > 1) {
      if (sizeOf(leaf) === 0) this.#leaves.splice(this.#leaf, 1);
      else this.#join(this.#leaf);
      this.#join(this.#leaf - 1);
    } else if (leaf.handles.length > 4 * SMALLEST && 4 * this.size < leaf.handles.length)
      resize(leaf, leaf.handles.length / 2);
  }

  /** The entries that are not before `from`. The set must not change meanwhile. */
  *ascending(from?: Key): Generator<Handle> {
    if (this.size === 0) return;
    if (from !== undefined) this.#seek(from);
    const [first, place] = from === undefined ? [0, undefined] : [this.#leaf, this.#at];
    for (let number = first; number < this.#leaves.length; number++) {
      const { handles, start, end } = this.#leaves[number]!;
      for (let at = number === first ? (place ?? start) : start; at < end; at++) yield handles[at]!;
    }
  }

  /** The entries that are not after `from`, last first. */
  *descending(from?: Key): Generator<Handle> {
    if (this.size === 0) return;
    const isFound = from !== undefined && this.#seek(from);
    const last = from === undefined ? this.#leaves.length - 1 : this.#leaf;
    const place = from === undefined ? undefined : this.#at + Number(isFound);
    for (let number = last; number >= 0; number--) {
      const { handles, start, end } = this.#leaves[number]!;
      for (let at = number === last ? (place ?? end) : end; at > start; at--) yield handles[at - 1]!;
    }
  }

  /** A copy of the entries, in order. */
  toArray(): Int32Array {
    const all = new Int32Array(this.size);
    let at = 0;
    for (const { handles, start, end } of this.#leaves) {
      all.set(handles.subarray(start, end), at);
      at += end - start;
    }
    return all;
  }

  /** Moves to the first entry that is not before the key, or past the last one. Returns whether it is at the key. */
  #seek(key: Key): boolean {
    const leaves = this.#leaves;
    // Most searches end at the place of the previous one, or at the next.
    const near = leaves[this.#leaf];
    if (near !== undefined && this.#at >= near.start && this.#at < near.end) {
      const sign = this.#order(key, near.handles[this.#at]!);
      if (sign === 0) return true;
      if (sign < 0) {
        if (this.#at > near.start && this.#order(key, near.handles[this.#at - 1]!) > 0) return false;
      } else if (++this.#at < near.end) {
        const next = this.#order(key, near.handles[this.#at]!);
        if (next <= 0) return next === 0;
      } else if (this.#leaf === leaves.length - 1) return false;
    }
    this.#leaf = leaves.length - 1;
    this.#at = leaves[this.#leaf]!.end;
    if (this.#order(key, leaves[this.#leaf]!.handles[this.#at - 1]!) > 0) return false;
    // The jobs and journals in use are mostly the newest, and those that retention deletes are the oldest.
    const oldest = leaves[0]!;
    const fromOldest = this.#order(key, oldest.handles[oldest.start]!);
    if (fromOldest <= 0) {
      this.#leaf = 0;
      this.#at = oldest.start;
      return fromOldest === 0;
    }
    const previous = leaves.length > 2 ? leaves[this.#leaf - 1] : undefined;
    let low = previous && this.#order(key, previous.handles[previous.end - 1]!) > 0 ? this.#leaf : 0;
    for (let high = leaves.length - 1; low < high;) {
      const middle = (low + high) >>> 1;
      const { handles, end } = leaves[middle]!;
      if (this.#order(key, handles[end - 1]!) > 0) low = middle + 1;
      else high = middle;
    }
    this.#leaf = low;
    const { handles, start, end } = leaves[low]!;
    low = start;
    for (let high = end; low < high;) {
      this.#at = (low + high) >>> 1;
      const sign = this.#order(key, handles[this.#at]!);
      if (sign === 0) return true;
      if (sign > 0) low = this.#at + 1;
      else high = this.#at;
    }
    this.#at = low;
    return false;
  }

  /** Returns the half in which the search has ended. Ascending inserts leave full leaves behind. */
  #split(leaf: Leaf): Leaf {
    leaf.end = this.#at === FULL ? FULL : FULL / 2;
    const right = { handles: new Int32Array(FULL), start: 0, end: FULL - leaf.end };
    right.handles.set(leaf.handles.subarray(leaf.end));
    this.#leaves.splice(this.#leaf + 1, 0, right);
    if (this.#at < leaf.end) return leaf;
    this.#leaf++;
    this.#at -= leaf.end;
    return right;
  }

  #join(number: number): void {
    if (number < 0 || number + 1 >= this.#leaves.length) return;
    const left = this.#leaves[number]!;
    const right = this.#leaves[number + 1]!;
    if (sizeOf(left) + sizeOf(right) > JOINED) return;
    resize(left, FULL);
    left.handles.set(right.handles.subarray(right.start, right.end), left.end);
    left.end += sizeOf(right);
    this.#leaves.splice(number + 1, 1);
  }
}

function sizeOf({ start, end }: Leaf): number {
  return end - start;
}

/** Also moves the entries to the front. */
function resize(leaf: Leaf, capacity: number): void {
  const { handles, start, end } = leaf;
  if (capacity === handles.length) handles.copyWithin(0, start, end);
  else {
    leaf.handles = new Int32Array(capacity);
    for (let at = start; at < end; at++) leaf.handles[at - start] = handles[at]!;
  }
  leaf.start = 0;
  leaf.end = end - start;
}
