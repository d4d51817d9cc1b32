/**
 * Computes a short hash of a query's result. A client that follows a live query sends the hash of the result that it
 * has, so that the primary answers only when the result differs.
 * @module
 */

/**
 * The result's length and a 64-bit hash of it. Each step is a bijection, so results that differ in one byte never
 * collide. The hash is not cryptographic, and nothing that concerns rights depends on it.
 */
export function fingerprintOf(bytes: Uint8Array): string {
  let first = 0x243f6a88;
  let second = 0x13198a2e;
  for (let index = 0; index < bytes.length; index++) {
    const byte = bytes[index]!;
    first = Math.imul(first ^ (first >>> 15) ^ byte, 0x9e3779b1);
    second = Math.imul((second ^ (second >>> 13)) + byte, 0x85ebca6b);
  }
  return `${bytes.length}.${(first >>> 0).toString(36)}.${(second >>> 0).toString(36)}`;
}
