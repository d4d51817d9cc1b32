/**
 * Implements `forEach`, `map` and the other loops for a sparse array in a machine's state. They visit the same items as
 * the native methods, but jump over the gaps, so that an array with a huge index does not block the node.
 * @module
 */
import { indexesOf, lengthen } from "../../util/holes.ts";

export interface SparseArray {
  readonly base: unknown[];
  readonly holes: number;
  /** Changes whenever an index gets an item that had none. */
  readonly layout: number;
}

export type Visit = (item: unknown, index: number) => unknown;

/** The native methods that call a function for each item, and for no hole. */
export type Skipping = "forEach" | "map" | "flatMap" | "some" | "every";

/** Yields the indexes that have items. Like a native loop, it sees changes, but only up to the initial length. */
export function* liveIndexes(array: SparseArray, step: 1 | -1): Generator<number, undefined> {
  const { base } = array;
  const { length } = base;
  /** The remaining indexes in reverse order, so that `pop` gives the next. */
  let listed: number[] = [];
  let layout: number | undefined;
  let passedHoles = 0;
  for (let index = step > 0 ? 0 : length - 1; index >= 0 && index < length; index += step) {
    if (index in base) {
      yield index;
      continue;
    }
    if (layout !== array.layout) {
      // Step through short gaps. Otherwise a loop that adds items would list all indexes again at each gap.
      if (++passedHoles < base.length - array.holes) continue;
      listed = step > 0 ? indexesOf(base).reverse() : indexesOf(base);
      layout = array.layout;
      passedHoles = 0;
    }
    while (listed.length > 0 && (listed.at(-1)! - index) * step <= 0) listed.pop();
    if (listed.length === 0) return;
    index = listed.at(-1)! - step;
  }
}

export function visitSparse(array: SparseArray, name: Skipping, visit: Visit): unknown {
  const { base } = array;
  const indexes = liveIndexes(array, 1);
  const visitAt = (index: number): unknown => visit(base[index], index);
  if (name === "flatMap") return indexes.flatMap((index) => [visitAt(index)].flat()).toArray();
  if (name !== "map") return indexes[name](visitAt);
  const mapped = lengthen([], base.length, base.length - array.holes);
  for (const index of indexes) mapped[index] = visitAt(index);
  return mapped;
}

/** `from` contains the optional second argument of the native method. */
export function searchSparse(
  base: readonly unknown[],
  name: "includes" | "indexOf" | "lastIndexOf",
  item: unknown,
  from: readonly unknown[],
): boolean | number {
  const { length } = base;
  const given = Math.trunc(Number(from[0])) || 0;
  const first = given < 0 ? length + given : given;
  if (name === "lastIndexOf") {
    const end = from.length === 0 ? length : Math.min(first + 1, length);
    return indexesOf(base, 0, end).findLast((index) => base[index] === item) ?? -1;
  }
  const start = Math.max(0, first);
  const indexes = indexesOf(base, start, length);
  if (name === "indexOf") return indexes.find((index) => base[index] === item) ?? -1;
  return (item === undefined && indexes.length < length - start) || indexes.map((index) => base[index]).includes(item);
}
