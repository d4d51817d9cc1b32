/**
 * Hashes of logs and snapshots. Two logs with the same hash chain at an index are equal up to that index.
 * @module
 */
import { u32At } from "../../../kernel/protocol/codec/bytes.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";

export const ORIGIN_CHAIN = 0x811c9dc5;

/** Continues from `hash`. Like FNV-1a, but it takes four bytes at a time and folds the upper bits down. */
export function hashBytes(bytes: Uint8Array, hash: number = ORIGIN_CHAIN): number {
  const whole = bytes.length - (bytes.length % 4);
  let mixed = hash;
  for (let at = 0; at < whole; at += 4) {
    mixed = Math.imul(mixed ^ u32At(bytes, at), 0x01000193);
    mixed ^= mixed >>> 15;
  }
  for (let at = whole; at < bytes.length; at++) mixed = Math.imul(mixed ^ (bytes[at] as number), 0x01000193);
  return mixed >>> 0;
}

export function hashEntry(entry: Entry): number {
  return hashBytes(entry.bytes);
}

export function chained(before: number, entry: Entry): number {
  const mixed = Math.imul(before ^ hashEntry(entry), 0x85ebca6b);
  return (mixed ^ (mixed >>> 13)) >>> 0;
}

/** A hash of a snapshot's chunks, including their boundaries. */
export class Digest {
  #hash: number = ORIGIN_CHAIN;

  get value(): number {
    return this.#hash;
  }

  add(chunk: Uint8Array): void {
    this.#hash = hashBytes(chunk, Math.imul(this.#hash ^ chunk.length, 0x85ebca6b));
  }
}

export function digestOf(chunks: Iterator<Uint8Array>): number {
  const digest = new Digest();
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) digest.add(next.value);
  return digest.value;
}
