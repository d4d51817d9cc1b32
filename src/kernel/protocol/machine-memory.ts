/**
 * Estimates the memory that values take, on the heap and outside it. Encoded size is no guide: an empty object is one
 * byte in a snapshot and about fifty in memory. The figures are rounded up from those of a 64-bit V8.
 * @module
 */

import { indexesIfHoles } from "../util/holes.ts";
import { censusOf, STATE_DEPTH } from "./codec/values.ts";

/** A reference, with the spare capacity of the array or table that contains it. */
const SLOT_BYTES = 16;
const STRING_BYTES = 16;
const OBJECT_BYTES = 56;
/** An empty Map or Set, or a byte array with its buffer. */
const LARGE_OBJECT_BYTES = 200;

/** The cost of visiting one value, expressed in bytes because slices of work are measured in bytes. */
export const VISIT_WORK: number = 32;
export const STEP_WORK: number = 32 * 1024;

/** One step of a measurement. */
export interface Measured {
  /** The memory of the values that this step visited. */
  readonly bytes: number;
  /** What the step cost, comparable to the bytes of an executed entry. */
  readonly work: number;
  /** Whether the values count towards `Counted.reservedBytes`. */
  readonly isReserved?: boolean;
}

/** Memory figures, summed over machines. */
export interface Counted {
  /** The bytes that count towards the quota. Memory that a `quota` tick can free is excluded. */
  readonly bytes: number;
  /** The part of `bytes` that counts towards the reserves above the quota. */
  readonly reservedBytes: number;
  /** The part of `bytes` that lies outside the heap. */
  readonly outsideBytes: number;
  /** The part of `bytes` that long values take outside the heap. It is not in `outsideBytes`. */
  readonly valueBytes: number;
}

export const NOTHING_COUNTED: Counted = { bytes: 0, reservedBytes: 0, outsideBytes: 0, valueBytes: 0 };

/** The memory of a machine, or of a part of it, as `status` reports it. */
export interface MemoryUse {
  readonly machine: string;
  readonly queue?: string | undefined;
  readonly bytes: number;
  /** Whether the queue has stopped starting new work because too little quota is free. */
  readonly isHeldBack?: boolean | undefined;
}

/** A command of a machine. Every call of that command has the same object. */
export interface Callee {
  /** For example `"stock.add"`. */
  readonly name: string;
  /** Whether the machine counts its own memory, so that the command's effect is known without a measurement. */
  readonly isCounted: boolean;
}

/**
 * Walks a value in steps. The value may change between steps, which only makes the result less exact. With `seen`, an
 * object that the value contains twice counts once.
 * @throws {RangeError} if the value is too deep for a snapshot
 */
export function* measureValue(root: unknown, seen?: Set<unknown>): Generator<Measured, undefined, undefined> {
  const path: Iterator<unknown>[] = [[root].values()];
  let bytes = 0;
  let work = 0;
  for (let parent = path.at(-1); parent !== undefined; parent = path.at(-1)) {
    const { done, value } = parent.next();
    if (done === true) {
      path.pop();
      continue;
    }
    const isRepeated = seen !== undefined && typeof value === "object" && seen.size === seen.add(value).size;
    const own = isRepeated ? 0 : ownBytes(value);
    bytes += SLOT_BYTES + own;
    work += workOf(value, own);
    const children = isRepeated ? undefined : childrenOf(value);
    if (children !== undefined && path.push(children) > STATE_DEPTH + 1) throw new RangeError("the value is too deep");
    if (work < STEP_WORK) continue;
    yield { bytes, work };
    bytes = 0;
    work = 0;
  }
  yield { bytes, work };
  return undefined;
}

/** The work of measuring a value whose own size is `bytes`. */
export function workOf(value: unknown, bytes: number): number {
  return VISIT_WORK + (typeof value === "string" ? value.length : Math.floor(bytes / 256));
}

/** The extra bytes that a machine needs for each object, beyond the object's data. */
export interface Overhead {
  /** For an array, a plain object or a date. */
  readonly object: number;
  /** For a `Map`, a `Set` or bytes. */
  readonly largeObject: number;
}

/**
 * Returns what `measureValue` would report for the decoded value. Overestimates text that is not ASCII.
 * @throws {ViewstampError} `BadMessage`
 */
export function measureEncoded(bytes: Uint8Array, overhead?: Overhead): number {
  const { values, texts, objects, largeObjects, contentBytes } = censusOf(bytes);
  const headers = texts * STRING_BYTES + objects * OBJECT_BYTES + largeObjects * LARGE_OBJECT_BYTES;
  const added = overhead === undefined ? 0 : objects * overhead.object + largeObjects * overhead.largeObject;
  return values * SLOT_BYTES + headers + contentBytes + added;
}

/** Returns the size of the value itself, without the values that it contains. */
export function measureLeaf(value: unknown): number {
  return SLOT_BYTES + ownBytes(value);
}

function ownBytes(value: unknown): number {
  if (typeof value === "string") return STRING_BYTES + value.length * (isAscii(value) ? 1 : 2);
  if (typeof value === "bigint") return STRING_BYTES + Math.ceil((value < 0n ? -value : value).toString(16).length / 2);
  if (typeof value !== "object" || value === null) return 0;
  if (ArrayBuffer.isView(value)) return LARGE_OBJECT_BYTES + value.byteLength;
  return value instanceof Map || value instanceof Set ? LARGE_OBJECT_BYTES : OBJECT_BYTES;
}

/** A loop is quicker than a regular expression for most keys. */
function isAscii(text: string): boolean {
  if (text.length > 32) return !/[\u0080-\uffff]/.test(text);
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 0x7f) return false;
  return true;
}

function childrenOf(value: unknown): Iterator<unknown> | undefined {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return undefined;
  if (value instanceof Set) return value.values();
  // A sparse array is stored as a dictionary, so its indexes count too.
  if (Array.isArray(value)) return (indexesIfHoles(value)?.flatMap((index) => [index, value[index]]) ?? value).values();
  return value instanceof Map ? entriesOf(value) : fieldsOf(value as Record<string, unknown>);
}

function* entriesOf(map: ReadonlyMap<unknown, unknown>): Generator<unknown> {
  for (const [key, value] of map) {
    yield key;
    yield value;
  }
}

/** The keys count too, because an object may be a dictionary of a client's names. */
function* fieldsOf(object: Readonly<Record<string, unknown>>): Generator<unknown> {
  for (const key of Object.keys(object)) {
    yield key;
    yield object[key];
  }
}
