/**
 * An encoded value as a machine holds it. A short one is a string with one character for each byte, because a byte
 * array has 200 bytes of overhead.
 * @module
 */
import { Reader } from "./bytes.ts";
import { readValue } from "./values.ts";

export type Packed = string | Uint8Array;

/** No caller's `maxStringBytes` may exceed this. */
export const MAX_PACKED_STRING = 512;

const scratch: Uint8Array = /* @__PURE__ */ new Uint8Array(MAX_PACKED_STRING);

/** Copies an encoded value. */
export function packBytes(bytes: Uint8Array, maxStringBytes: number): Packed {
  const { length } = bytes;
  if (length > maxStringBytes) return new Uint8Array(bytes);
  // An array is spread into arguments faster than a byte array.
  const units = new Array<number>(length);
  for (let at = 0; at < length; at++) units[at] = bytes[at]!;
  return String.fromCharCode.apply(undefined, units);
}

export function unpackValue(packed: Packed, maxDepth?: number, ReaderType: typeof Reader = Reader): unknown {
  if (typeof packed === "string") for (let at = 0; at < packed.length; at++) scratch[at] = packed.charCodeAt(at);
  const reader = new ReaderType(typeof packed === "string" ? scratch : packed, 0, packed.length);
  const value = readValue(reader, maxDepth);
  reader.finish();
  return value;
}
