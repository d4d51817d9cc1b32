/**
 * `kv` counts two bytes for each character of a string. A longer text is stored as marked UTF-8, which doubles the
 * limit for most JSON.
 * @module
 */
import { type KvValue, MAX_VALUE_BYTES, weightOf } from "../../services/kv/values.ts";

/** Tells a text from the bytes of a user's own serializer. Stored values have it, so it must never change. */
const MARK = "\0keyv-utf8\0";

export function isTooLarge(value: KvValue): boolean {
  return (typeof value === "string" || value instanceof Uint8Array) && weightOf(value) > MAX_VALUE_BYTES;
}

export function storedForm(value: KvValue): KvValue {
  // UTF-8 cannot hold a lone surrogate.
  const isLongText = typeof value === "string" && isTooLarge(value) && value.isWellFormed();
  return isLongText ? new TextEncoder().encode(MARK + value) : value;
}

export function givenForm(stored: KvValue): KvValue {
  if (typeof stored === "string" || stored.length <= MAX_VALUE_BYTES / 2) return stored;
  const isText = String.fromCharCode(...stored.subarray(0, MARK.length)) === MARK;
  return isText ? new TextDecoder().decode(stored).slice(MARK.length) : stored;
}
