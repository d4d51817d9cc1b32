/**
 * Defines the keys of tables and their indexes: which values are valid keys, how they are ordered, and how much memory
 * they take.
 * @module
 */
import { decodeValue, encodeShortLived } from "../../protocol/codec/values.ts";
import { measureLeaf } from "../../protocol/machine-memory.ts";

export type KeyPart = string | number | bigint;
export type Key = KeyPart | readonly KeyPart[];

const ARRAY_BYTES = 72;

/** Sorts after every key part, because types are ordered by name. Shared by all copies of this package. */
const LAST_PART = /* @__PURE__ */ Symbol.for("viewstamp.lastPart") as unknown as KeyPart;

/** A bound after every key that begins with these parts, and before every later one. */
export function endOfPrefix(parts: readonly KeyPart[]): Key {
  return [...parts, LAST_PART];
}

/** The type that all keys of one table share. */
export function kindOfKey(key: Key): string {
  return typeof key === "object" ? "array" : typeof key;
}

/**
 * Returns one letter for the type of each part, then a full stop: `["a", 1]` gives "sn.". Without the stop, the shape
 * of a prefix is a prefix of the key's shape. `k` and `K` are the `false` and `true` in an index entry.
 */
export function shapeOf(key: Key): string {
  let shape = "";
  for (const part of key as readonly unknown[]) shape += part === false ? "k" : part === true ? "K" : (typeof part)[0];
  return `${shape}.`;
}

export function isKeyPart(part: unknown): part is KeyPart {
  return typeof part === "string" || typeof part === "bigint" || (typeof part === "number" && !Number.isNaN(part));
}

/** @throws {TypeError} if the value is not a valid key */
export function checkKey(key: unknown): void {
  if (!Array.isArray(key)) checkPart(key);
  else for (const part of key) checkPart(part);
}

function checkPart(part: unknown): void {
  if (isKeyPart(part)) return;
  const given = Object(part) === part ? "an object" : String(part);
  throw new TypeError(`a table's key must be a string, a number, a bigint or an array of these, not ${given}`);
}

/** A total order. Arrays compare part by part, and parts of different types by the names of the types. */
export function compareKeys(a: Key, b: Key): number {
  if (typeof a !== "object" || typeof b !== "object") return a === b ? 0 : compareUnequal(a, b);
  for (let at = 0; at < a.length && at < b.length; at++) if (a[at] !== b[at]) return compareUnequal(a[at]!, b[at]!);
  return a.length - b.length;
}

function compareUnequal(a: Key, b: Key): number {
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : 1;
  if (typeof a === "number" && typeof b === "number") return a < b ? -1 : 1;
  if (typeof a === typeof b) return a < b ? -1 : 1;
  // The boolean that ends the parts of an index's entry sorts before any further part.
  if (typeof a === "boolean" || typeof b === "boolean") return typeof a === "boolean" ? -1 : 1;
  return typeof a < typeof b ? -1 : 1;
}

/** Copies a key for storage. -0 becomes 0, an oversized bigint throws, and a substring stops retaining its source. */
export function ownKey(key: Key): Key {
  if (typeof key === "object") return key.map(ownKey) as KeyPart[];
  if (typeof key === "number") return key + 0;
  return typeof key === "boolean" ? key : (decodeValue(encodeShortLived(key)) as KeyPart);
}

export function keyBytes(key: Key): number {
  if (typeof key !== "object") return measureLeaf(key);
  let bytes = ARRAY_BYTES;
  for (let at = 0; at < key.length; at++) bytes += measureLeaf(key[at]);
  return bytes;
}
