/**
 * Computes short hashes of a table's keys and rows, so that replicas notice when their writes differ. The hashes detect
 * accidents, and are not cryptographic. Nodes store and compare them, so all nodes must hash alike. Changing the
 * algorithm therefore needs a new feature level.
 * @module
 */
import { crc32 } from "./crc32.ts";

const MIX = 0x9e3779b1;

export function keyDigest(key: unknown, before = 1): number {
  if (typeof key === "string") return textDigest(key, before);
  if (typeof key === "number" && (key | 0) === key) return mixed(mixed(before, -1), key);
  if (!Array.isArray(key)) return textDigest(String(key), mixed(before, typeof key === "number" ? -2 : -3));
  let digest = mixed(before, -4);
  for (const part of key) digest = keyDigest(part, digest);
  return digest;
}

/** Combines a key's digest with its encoded row. Returns 0 for a missing row. */
export function rowDigest(ofKey: number, row: string | Uint8Array | undefined): number {
  if (row === undefined) return 0;
  return mixed(typeof row === "string" ? textDigest(row, ofKey) : mixed(ofKey, crc32(row)), 0);
}

function textDigest(text: string, before: number): number {
  let digest = mixed(before, text.length);
  let at = 0;
  for (; at + 1 < text.length; at += 2) digest = mixed(digest, text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
  return mixed(digest, at < text.length ? text.charCodeAt(at) : 0);
}

export function mixed(digest: number, word: number): number {
  const product = Math.imul(digest ^ word, MIX);
  return product ^ (product >>> 15);
}
