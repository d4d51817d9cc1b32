/**
 * Implements a list of 32-bit numbers that takes little heap at any length. It records the array indexes that a handler
 * has written. One command may need a short list for each array of the state, or one list of millions.
 * @module
 */

/** A longer list moves to a typed array, outside the heap. Allocating one is too slow for short lists. */
const MAX_SHORT = 256;
/** Up to this length, checking each new number for a duplicate is cheaper than removing duplicates later. */
const MAX_SEARCHED = 32;

class LongList {
  numbers: Uint32Array;
  length: number;

  constructor(numbers: ArrayLike<number>) {
    this.numbers = new Uint32Array(2 * numbers.length);
    this.numbers.set(numbers);
    this.length = numbers.length;
  }
}

/** Functions that add a number may return a new list, so use their result. A `LongList` truncates to 32 bits. */
export type NumberList = number[] | LongList;

export const NO_NUMBERS: NumberList = [];

export function numbersOf(list: NumberList): readonly number[] | Uint32Array {
  return list instanceof LongList ? list.numbers.subarray(0, list.length) : list;
}

export function appended(list: NumberList, number: number): NumberList {
  if (list instanceof LongList || list.length === MAX_SHORT) {
    const long = list instanceof LongList && list.length < list.numbers.length ? list : new LongList(numbersOf(list));
    long.numbers[long.length++] = number;
    return long;
  }
  // Copy very short lists, because the first `push` would reserve 16 further slots.
  if (list.length === 0) return [number];
  if (list.length === 1) return [list[0]!, number];
  if (list.length === 2) return [list[0]!, list[1]!, number];
  if (list.length === 3) return [list[0]!, list[1]!, list[2]!, number];
  list.push(number);
  return list;
}

/** Like `appended`, but drops duplicates often enough that the size is bounded by the number of distinct values. */
export function including(list: NumberList, number: number): NumberList {
  if (!(list instanceof LongList))
    return list.length <= MAX_SEARCHED && list.includes(number) ? list : appended(list, number);
  if (list.length < list.numbers.length) return appended(list, number);
  dropRepetitions(list);
  // Grow the list if it is still nearly full, or duplicates would be removed again after only a few additions.
  return appended(list.length > 0.75 * list.numbers.length ? new LongList(numbersOf(list)) : list, number);
}

/** Keeps the first occurrence of each number. */
export function dropRepetitions(list: NumberList): void {
  const numbers = numbersOf(list);
  let greatest = -1;
  let isAscending = true;
  for (let at = 0; at < numbers.length; at++) {
    if (numbers[at]! > greatest) greatest = numbers[at]!;
    else isAscending = false;
  }
  if (isAscending) return;
  if (greatest > 256 * numbers.length) {
    const seen = new Set<number>();
    return convertEach(list, (number) => (seen.size < seen.add(number).size ? number : undefined));
  }
  const bits = new Uint8Array((greatest >>> 3) + 1);
  convertEach(list, (number) => {
    if (bits[number >>> 3]! & (1 << (number & 7))) return undefined;
    bits[number >>> 3]! |= 1 << (number & 7);
    return number;
  });
}

/** Replaces each number, and drops those for which `convert` gives `undefined`. */
export function convertEach(list: NumberList, convert: (number: number) => number | undefined): void {
  const numbers = list instanceof LongList ? list.numbers : list;
  let kept = 0;
  for (let at = 0; at < list.length; at++) {
    const number = convert(numbers[at]!);
    if (number !== undefined) numbers[kept++] = number;
  }
  if (kept < list.length) list.length = kept;
}
