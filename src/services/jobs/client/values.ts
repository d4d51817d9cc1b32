/**
 * Users' values on their way to the cluster and back.
 * @module
 */

import { decodeValue, encodeUpTo } from "../../../kernel/protocol/codec/values.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { markOf } from "../machine/buffer-marks.ts";
import { MAX_VALUE_BYTES, MAX_VALUE_DEPTH } from "../machine/limits.ts";
import { explained } from "./argument-checks.ts";

export { markOf, revive } from "../machine/buffer-marks.ts";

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
