/**
 * Stores an encoded value, such as a table's row, in as little memory as possible. A short value becomes a string with
 * one character for each byte, because a `Uint8Array` has 200 bytes of overhead.
 * @module
 */
import { latin1Of, Reader } from "./bytes.ts";
import { readValue } from "./values.ts";

export type Packed = string | Uint8Array;

/** The upper limit for the argument `maxStringBytes` of `packBytes`. */
export const MAX_PACKED_STRING = 512;

const scratch: Uint8Array = /* @__PURE__ */ new Uint8Array(MAX_PACKED_STRING);

/** Copies an encoded value. */
export function packBytes(bytes: Uint8Array, maxStringBytes: number): Packed {
  return bytes.length > maxStringBytes ? new Uint8Array(bytes) : latin1Of(bytes, 0, bytes.length);
}

export function unpackValue(packed: Packed, maxDepth?: number, ReaderType: typeof Reader = Reader): unknown {
  if (typeof packed === "string") for (let at = 0; at < packed.length; at++) scratch[at] = packed.charCodeAt(at);
  const reader = new ReaderType(typeof packed === "string" ? scratch : packed, 0, packed.length);
  const value = readValue(reader, maxDepth);
  reader.finish();
  return value;
}
