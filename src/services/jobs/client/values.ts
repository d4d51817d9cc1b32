/**
 * Users' values on their way to the cluster and back. The codec has one kind of byte array, so a mark beside each value
 * says which were `Buffer`s. It has a digit for each byte array in the order of encoding, and its last digit repeats.
 * @module
 */

import { decodeValue, encodeUpTo } from "../../../kernel/protocol/codec/values.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { MAX_NOTE_LENGTH, MAX_VALUE_BYTES, MAX_VALUE_DEPTH } from "../machine/limits.ts";
import { explained } from "./argument-checks.ts";

/** A copy of a value, which the application can no longer change. */
export interface Captured {
  readonly value: unknown;
  readonly buffers: string | undefined;
  /** Its encoded size. */
  readonly bytes: number;
}

/** The objects that `LargeValue` has decoded. */
const largeObjects: WeakSet<object> = /* @__PURE__ */ new WeakSet();

export const wasLarge = (value: unknown): boolean => largeObjects.has(value as object);

/** Stands for a value that travels in parts. The codec refuses it, so it cannot be sent by mistake. */
export class LargeValue {
  readonly encoded: Uint8Array;

  constructor(encoded: Uint8Array) {
    this.encoded = encoded;
  }

  /** @throws {ViewstampError} `BadMessage` */
  decode(): unknown {
    const value = decodeValue(this.encoded, MAX_VALUE_DEPTH);
    if (typeof value === "object" && value !== null) largeObjects.add(value);
    return value;
  }
}

export const isLarge = (value: unknown): value is LargeValue => value instanceof LargeValue;

/** Browsers have no `Buffer`. */
const runtime = globalThis as { readonly Buffer?: { isBuffer(value: unknown): boolean; readonly prototype: object } };

const MEASURED_EXCESS = 1024 * 1024;
const NOTHING: Captured = { value: undefined, buffers: undefined, bytes: 1 };

/** A value of more than `wholeBytes` becomes a `LargeValue`. @throws {ViewstampError} `InvalidInput` */
export function captureAny(value: unknown, what: string, wholeBytes: number): Captured {
  return capture(value, what, MAX_VALUE_BYTES, wholeBytes);
}

/** @throws {ViewstampError} `InvalidInput` */
export function capture(value: unknown, what: string, max: number, wholeBytes: number = max): Captured {
  if (value === undefined) return NOTHING;
  // A value near the limit is told its size. A larger one must not block the event loop only to be refused.
  const measured = max + Math.min(max, MEASURED_EXCESS);
  let encoded: Uint8Array | undefined;
  try {
    encoded = encodeUpTo(value, MAX_VALUE_DEPTH, measured);
  } catch (error) {
    throw explained(error, what, value);
  }
  const bytes = encoded?.length ?? measured;
  if (encoded === undefined || bytes > max) {
    const message = `${what} has ${encoded ? "" : "more than "}${bytes} bytes, and the limit is ${max}; store it elsewhere and pass a reference`;
    throw new ViewstampError("InvalidInput", message, { data: { bytes, max } });
  }
  if (bytes > wholeBytes) return { value: new LargeValue(encoded), buffers: markOf(value), bytes };
  if (typeof value !== "object") return { value, buffers: undefined, bytes };
  return { value: decodeValue(encoded), buffers: markOf(value), bytes };
}

/** Turns the marked byte arrays of a decoded value into `Buffer`s, in place. */
export function revive<Value>(value: Value, buffers: string | undefined): Value {
  if (buffers === undefined || runtime.Buffer === undefined) return value;
  for (const [index, bytes] of byteArraysIn(value, []).entries())
    if ((buffers[index] ?? buffers.at(-1)) === "1") Object.setPrototypeOf(bytes, runtime.Buffer.prototype);
  return value;
}

export function markOf(value: unknown): string | undefined {
  const digits = byteArraysIn(value, []).map((bytes) => (runtime.Buffer?.isBuffer(bytes) ? 1 : 0));
  if (!digits.includes(1)) return undefined;
  while (digits.at(-1) === digits.at(-2)) digits.pop();
  // Where the mark does not fit, `Buffer` is the safer guess, because it is a `Uint8Array` too.
  return digits.length <= MAX_NOTE_LENGTH ? digits.join("") : `${digits.slice(0, MAX_NOTE_LENGTH - 1).join("")}1`;
}

function byteArraysIn(value: unknown, found: object[]): object[] {
  if (typeof value !== "object" || value === null) return found;
  if (ArrayBuffer.isView(value)) found.push(value);
  else
    for (const part of Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value))
      byteArraysIn(part, found);
  return found;
}
