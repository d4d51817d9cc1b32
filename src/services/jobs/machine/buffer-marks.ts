/**
 * The codec has one kind of byte array, so a mark beside each value of a job says which were `Buffer`s. It has a digit
 * for each byte array in the order of encoding, and its last digit repeats. `ctx.addJob` makes marks during execution,
 * so a change needs a new feature level.
 * @module
 */
import { isBuffer, turnIntoBuffer } from "../../../kernel/util/buffers.ts";
import { MAX_NOTE_LENGTH } from "./limits.ts";

/** The codec must have accepted the value. */
export function markOf(value: unknown): string | undefined {
  const digits = byteArraysIn(value, []).map((bytes) => (isBuffer(bytes) ? 1 : 0));
  if (!digits.includes(1)) return undefined;
  while (digits.at(-1) === digits.at(-2)) digits.pop();
  // Where the mark does not fit, `Buffer` is the safer guess, because it is a `Uint8Array` too.
  return digits.length <= MAX_NOTE_LENGTH ? digits.join("") : `${digits.slice(0, MAX_NOTE_LENGTH - 1).join("")}1`;
}

/** Turns the marked byte arrays of a decoded value into `Buffer`s, in place. */
export function revive<Value>(value: Value, buffers: string | undefined): Value {
  if (buffers === undefined) return value;
  for (const [index, bytes] of byteArraysIn(value, []).entries())
    if ((buffers[index] ?? buffers.at(-1)) === "1") turnIntoBuffer(bytes);
  return value;
}

function byteArraysIn(value: unknown, found: Uint8Array[]): Uint8Array[] {
  if (typeof value !== "object" || value === null) return found;
  if (ArrayBuffer.isView(value)) found.push(value as Uint8Array);
  else
    for (const part of Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value))
      byteArraysIn(part, found);
  return found;
}
