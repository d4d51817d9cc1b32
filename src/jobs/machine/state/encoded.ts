/**
 * Users' values are held encoded. A decoded value can take a hundred times its encoded size, so no limit on that size
 * would bound the machine's memory.
 * @module
 */
import { decodeValue, encodeShortLived } from "../../../protocol/codec/values.ts";
import { MAX_VALUE_DEPTH } from "../limits.ts";

/** A short encoding is a string with one character per byte, because each byte array costs 200 bytes by itself. */
export type Encoded = string | Uint8Array;

const MAX_STRING_BYTES = 200;
const BLANKS: string = /* @__PURE__ */ " ".repeat(MAX_STRING_BYTES);
const scratch: Uint8Array = /* @__PURE__ */ new Uint8Array(MAX_STRING_BYTES);

/** `undefined` if the value is not plain data, or is nested too deeply. */
export function tryEncode(value: unknown): Encoded | undefined {
  try {
    return encode(value);
  } catch {
    return undefined;
  }
}

export function encode(value: unknown, maxDepth: number = MAX_VALUE_DEPTH): Encoded {
  return copyOf(encodeShortLived(value, maxDepth));
}

export function copyOf(bytes: Uint8Array): Encoded {
  const { length } = bytes;
  if (length > MAX_STRING_BYTES) return new Uint8Array(bytes);
  // An array is spread into arguments faster than a byte array.
  const units = new Array<number>(length);
  for (let at = 0; at < length; at++) units[at] = bytes[at]!;
  return String.fromCharCode.apply(undefined, units);
}

/** A value of the same length and form as `copyOf(bytes)`, without the cost of a copy. */
export function standInFor(bytes: Uint8Array): Encoded {
  return bytes.length > MAX_STRING_BYTES ? bytes : BLANKS.slice(0, bytes.length);
}

export function decode(encoded: Encoded | undefined): unknown {
  if (typeof encoded !== "string") return encoded && decodeValue(encoded);
  for (let at = 0; at < encoded.length; at++) scratch[at] = encoded.charCodeAt(at);
  return decodeValue(scratch.subarray(0, encoded.length));
}

export function lengthOf(value: Encoded | undefined): number {
  return value === undefined ? 0 : value.length;
}
