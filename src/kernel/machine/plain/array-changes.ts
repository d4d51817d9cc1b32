/**
 * Records what one handler has done to an array of a machine's state, so that the changes can be undone if the handler
 * fails, and checked if it succeeds. The record never takes much more memory than the array, however often the handler
 * changes each item.
 * @module
 */
import { mixed } from "../../util/digests.ts";
import { sparseSlice, sparseSplice } from "../../util/holes.ts";
import {
  appended,
  convertEach,
  dropRepetitions,
  including,
  NO_NUMBERS,
  type NumberList,
  numbersOf,
} from "./number-list.ts";

/** More arguments than this could overflow the stack. */
const MAX_SPREAD = 1024;
/** One undo-log entry is counted as this many array items, which is about twice its real memory. */
const SPLICE_COST = 32;

/** `full` has no holes, `holey` some, and `sparse` mostly holes. Below feature level 8, all arrays count as `full`. */
export type Density = "full" | "holey" | "sparse";

interface Splice {
  readonly start: number;
  readonly inserted: number;
  readonly removed: readonly unknown[];
  readonly density: Density;
  readonly previous: Splice | undefined;
}

export class ArrayChanges {
  /** The number of holes before the handler ran. */
  readonly holes: number;
  /** The size that a log of all changes would have, in items. */
  cost = 0;
  /** See `SparseArray.layout`. */
  layout = 0;
  /** The undo log, newest entry first. It stops growing once `#copy` is taken. */
  #log: Splice | undefined;
  /** A copy of the array, taken when the undo log became larger than the array. */
  #copy: unknown[] | undefined;
  /** The present indexes of the items that the handler has stored or deleted, possibly repeated. */
  #written: NumberList = NO_NUMBERS;
  /** The start and the growth of each splice that changed the length. */
  #resizes: NumberList = NO_NUMBERS;

  constructor(holes: number) {
    this.holes = holes;
  }

  /** Call this before a change that replaces `count` slots of an array with this many items. */
  willChange(array: readonly unknown[], items: number, density: Density, count: number): void {
    this.cost += SPLICE_COST + count;
    if (this.cost > items) this.#copy ??= density === "sparse" ? sparseSlice(array, 0, array.length) : array.slice();
  }

  /** Records a splice. `length` is the length before it. The caller must call `wrote` for the inserted slots. */
  spliced(length: number, start: number, removed: readonly unknown[], inserted: number, density: Density): void {
    if (this.#copy === undefined) this.#log = { start, inserted, removed, density, previous: this.#log };
    const growth = inserted - removed.length;
    if (growth === 0) return;
    this.#resizes = appended(appended(this.#resizes, start), growth);
    if (start === length) return;
    const end = start + removed.length;
    convertEach(this.#written, (at) => (at < start ? at : at < end ? undefined : at + growth));
  }

  wrote(index: number): void {
    this.#written = including(this.#written, index);
  }

  /** Each index once, in the order of the first writes. */
  writtenIndexes(): readonly number[] | Uint32Array {
    dropRepetitions(this.#written);
    return numbersOf(this.#written);
  }

  /** Returns a digest of the final length, and of the splices that changed the length. */
  digestOfLength(length: number): number {
    const numbers = numbersOf(this.#resizes);
    let digest = length;
    for (let at = 0; at < numbers.length; at++) digest = mixed(digest, numbers[at]!);
    return digest;
  }

  /** Returns the array as it was before the handler, which may be another object. With `copy`, changes nothing. */
  undone(changed: unknown[], copy?: (array: unknown[]) => unknown[]): unknown[] {
    const source = this.#copy ?? changed;
    const array = copy?.(source) ?? source;
    for (let splice = this.#log; splice !== undefined; splice = splice.previous)
      spliced(array, splice.start, splice.inserted, splice.removed, splice.density);
    return array;
  }
}

/** Like `splice`, for any number of items. Preserves holes, also those in `items`, unless the array is `full`. */
export function spliced(
  array: unknown[],
  start: number,
  count: number,
  items: readonly unknown[],
  density: Density,
): unknown[] {
  if (density === "sparse" || (density === "holey" && (items.length > MAX_SPREAD || items.includes(undefined))))
    return sparseSplice(array, start, count, items);
  if (start === 0 && count === 1 && items.length === 0 && (density === "full" || 0 in array)) return [array.shift()];
  // A push and an assignment are several times faster without `splice`.
  if (items.length === 1 && (start === array.length || (count === 1 && start in array))) {
    const removed = start === array.length ? [] : [array[start]];
    array[start] = items[0];
    return removed;
  }
  if (items.length <= MAX_SPREAD) return array.splice(start, count, ...items);
  const tail = array.splice(start + count);
  const removed = array.splice(start);
  for (const part of [items, tail]) for (const item of part) array.push(item);
  return removed;
}
