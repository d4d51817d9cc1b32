/**
 * Handles sparse arrays, whose empty slots are called *holes*. An array indexed by id may have millions, and most
 * native methods take time or memory for each. These functions avoid that. Their cost grows with the number of items,
 * apart from scans of up to `MAX_SCANNED_SLOTS` slots.
 * @module
 */

export const MAX_ARRAY_LENGTH: number = 2 ** 32 - 1;

/**
 * The most holes that a command may add to a stored array at once. A `for … of` or a spread visits every hole, on every
 * node and in every replay, so a huge index from a client must not create billions of them.
 */
export const MAX_KEPT_HOLES: number = 2 ** 20;

/** V8 allocates every slot of an array up to this length, however few its items. */
const ALWAYS_ALLOCATED = 5000;
/** Assigning this length moves an array's items into a hash table. The engine moves them back if they become dense. */
const HASHED_LENGTH = 2 ** 25 + 1;
/** Looking at this many slots is cheaper than listing the keys of a large array. */
const MAX_SCANNED_SLOTS = 4096;

/** Whether the holes so outnumber the items that a loop must skip them. */
export function isSparse(length: number, items: number): boolean {
  return length > 16 + 5 * items;
}

/** The indexes of the items from `start` to before `end`, ascending. */
export function indexesOf(array: readonly unknown[], start: number = 0, end: number = array.length): number[] {
  const isShortPart = end - start < array.length && end - start <= MAX_SCANNED_SLOTS;
  const indexes: number[] = [];
  for (let index = start; index < end; index++) {
    if (index in array) indexes.push(index);
    else if (!isShortPart && isSparse(index - start, indexes.length)) return listedIndexes(array, start, end);
  }
  return indexes;
}

function listedIndexes(array: readonly unknown[], start: number, end: number): number[] {
  const indexes: number[] = [];
  for (const key of Object.keys(array)) {
    const index = Number(key) >>> 0;
    if (index >= start && index < end && `${index}` === key) indexes.push(index);
  }
  return indexes;
}

/** The indexes of the items if the value is an array with holes, and otherwise `undefined`. */
export function indexesIfHoles(value: unknown): number[] | undefined {
  if (!Array.isArray(value) || !value.includes(undefined)) return undefined;
  const indexes = indexesOf(value);
  return indexes.length < value.length ? indexes : undefined;
}

/**
 * Appends holes up to `length`. `items` is the final item count. Simply assigning `array.length` could allocate 256 MiB
 * of slots. So it is assigned only for a short array, and only after `HASHED_LENGTH` has made that a hash table.
 */
export function lengthen(array: unknown[], length: number, items: number): unknown[] {
  if (length <= array.length) return array;
  if (length <= ALWAYS_ALLOCATED && isSparse(length, items)) {
    array.length = HASHED_LENGTH;
    array.length = length;
  } else {
    array[length - 1] = undefined;
    delete array[length - 1];
  }
  return array;
}

/** Like `slice` and then `map`, for bounds within the array. `convert` gets the index in the result. */
export function sparseSlice(
  array: readonly unknown[],
  start: number,
  end: number,
  convert: (item: unknown, index: number) => unknown = (item) => item,
): unknown[] {
  const indexes = indexesOf(array, start, end);
  const part = lengthen([], end - start, indexes.length);
  for (const index of indexes) part[index - start] = convert(array[index], index - start);
  return part;
}

/** Like `splice`, but `items` may have holes too. The result must not be too long for an array. */
export function sparseSplice(array: unknown[], start: number, count: number, items: readonly unknown[]): unknown[] {
  const { length } = array;
  const end = Math.min(start + count, length);
  const removed = sparseSlice(array, start, end);
  const growth = items.length - removed.length;
  if (growth === 0) for (const index of indexesOf(removed)) delete array[start + index];
  else {
    const moved = indexesOf(array, end, length);
    const tail = moved.map((index) => array[index]);
    array.length = start;
    lengthen(array, length + growth, moved.length);
    for (let at = 0; at < moved.length; at++) array[moved[at]! + growth] = tail[at];
  }
  for (const index of indexesOf(items)) array[start + index] = items[index];
  return removed;
}
