/**
 * Users' values are held encoded. A decoded value can take a hundred times its encoded size, so no limit on that size
 * would bound the machine's memory.
 * @module
 */
import { type Packed, packBytes, unpackValue } from "../../../../kernel/protocol/codec/packed.ts";
import { encodeShortLived } from "../../../../kernel/protocol/codec/values.ts";
import { MAX_VALUE_DEPTH } from "../limits.ts";

export type Encoded = Packed;

const MAX_STRING_BYTES = 200;
const BLANKS: string = /* @__PURE__ */ " ".repeat(MAX_STRING_BYTES);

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
  return packBytes(bytes, MAX_STRING_BYTES);
}

/** A value of the same length and form as `copyOf(bytes)`, without the cost of a copy. */
export function standInFor(bytes: Uint8Array): Encoded {
  return bytes.length > MAX_STRING_BYTES ? bytes : BLANKS.slice(0, bytes.length);
}

export function decode(encoded: Encoded | undefined): unknown {
  return encoded === undefined ? undefined : unpackValue(encoded);
}

/** A slice would keep the whole text alive, so it is copied. */
export function cut(text: string, length: number): string {
  return decode(encode(text.slice(0, length))) as string;
}

export function lengthOf(value: Encoded | undefined): number {
  return value === undefined ? 0 : value.length;
}
