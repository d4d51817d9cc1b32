/**
 * The hash that stands for a job's id. Snapshots hold it, so a change needs a new machine version.
 * @module
 */

/** 96 bits, as two whole numbers below `HASH_END`. */
export type IdHash = readonly [high: number, low: number];

export const HASH_END: number = 2 ** 48;

const rotate = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits));

/**
 * The rounds of HalfSipHash over UTF-16 code units, with three words of output. `key` has 16 hex digits. Ids often come
 * from outside, and without the key an outsider cannot make one id take the place of another.
 */
export function hashId(key: string, id: string): IdHash {
  let a = Number.parseInt(key.slice(0, 8), 16) | 0;
  let b = Number.parseInt(key.slice(8), 16) | 0;
  let c = a ^ 0x6c796765;
  let d = b ^ 0x74656462;
  const inputs = (id.length >> 1) + 1;
  const output: number[] = [];
  for (let index = 0; index < inputs + 3; index++) {
    const isInput = index < inputs;
    // The last word has the length, which tells a missing code unit from a zero.
    const upper = index < inputs - 1 ? id.charCodeAt(2 * index + 1) : id.length;
    const word = isInput ? id.charCodeAt(2 * index) | (upper << 16) : 0;
    d ^= word;
    if (!isInput) c ^= 0xee + index - inputs;
    for (let round = isInput ? 2 : 4; round > 0; round--) {
      a = (a + b) | 0;
      b = rotate(b, 5) ^ a;
      c = (c + d) | 0;
      d = rotate(d, 8) ^ c;
      a = (rotate(a, 16) + d) | 0;
      d = rotate(d, 7) ^ a;
      c = (c + b) | 0;
      b = rotate(b, 13) ^ c;
      c = rotate(c, 16);
    }
    a ^= word;
    if (!isInput) output.push((b ^ d) >>> 0);
  }
  const [first, second, third] = output as [number, number, number];
  return [first * 0x10000 + (third >>> 16), second * 0x10000 + (third & 0xffff)];
}
