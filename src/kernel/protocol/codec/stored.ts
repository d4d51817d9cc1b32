/**
 * Extends the value codec for the data that users' machines store, so that a value reads back exactly as it was written
 * (docs/internals/disk-format.md#values). From feature level 7, a *mark* byte preserves a `Buffer` or an object without
 * a prototype. From level 8, an array keeps its empty slots (*holes*). Messages have neither marks nor holes.
 * @module
 */
import { isBuffer, turnIntoBuffer } from "../../util/buffers.ts";
import { indexesIfHoles, lengthen, MAX_ARRAY_LENGTH, MAX_KEPT_HOLES } from "../../util/holes.ts";
import { badMessage, Reader } from "./bytes.ts";
import {
  ARRAY_WITH_HOLES,
  builtInName,
  deeper,
  encodeShortLived,
  isBytes,
  type Marker,
  type MarkReader,
  readValue,
  STATE_DEPTH,
} from "./values.ts";

const NO_PROTOTYPE = 0xd0;
const BUFFER = 0xd1;

/** Which properties of stored values are preserved at a feature level. */
export interface Keeping {
  /** A stored value reads back with its original type, or else the command fails. Any object graph can be saved. */
  readonly keepsKinds: boolean;
  /** The empty slots of a stored array stay empty. This implies `keepsKinds`. */
  readonly keepsHoles: boolean;
}

export const KEEPS_NOTHING: Keeping = { keepsKinds: false, keepsHoles: false };
export const KEEPS_ALL: Keeping = { keepsKinds: true, keepsHoles: true };

/** Like `encodeShortLived`. With `keepsKinds`, it also refuses a value that would not read back as it was. */
export function encodeStored(value: unknown, { keepsKinds, keepsHoles }: Keeping): Uint8Array<ArrayBuffer> {
  return encodeShortLived(value, STATE_DEPTH, keepsHoles ? markLossOrHolesOf : keepsKinds ? markOrLossOf : undefined);
}

/** Returns the marker for snapshots. It never refuses a value that would lose a part, as a snapshot must not fail. */
export function markerOf({ keepsKinds, keepsHoles }: Keeping): Marker | undefined {
  return keepsHoles ? (value) => markOf(value) ?? indexesIfHoles(value) : keepsKinds ? markOf : undefined;
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeStored(bytes: Uint8Array): unknown {
  const reader = new StoredReader(bytes);
  const value = readValue(reader, STATE_DEPTH);
  reader.finish();
  return value;
}

export class StoredReader extends Reader implements MarkReader {
  readMarked(mark: number, levels: number): unknown {
    if (mark === ARRAY_WITH_HOLES) return readArrayWithHoles(this, deeper(levels));
    // A mark does not count towards the depth limit, so a chain of marks is refused: it could overflow the stack.
    const isMarkedAgain = (this.u8() & 0xf0) === (NO_PROTOTYPE & 0xf0);
    this.offset--;
    const value = isMarkedAgain ? undefined : readValue(this, levels);
    if (mark === BUFFER && value instanceof Uint8Array) return turnIntoBuffer(value);
    if (mark === NO_PROTOTYPE && Object.getPrototypeOf(value ?? 0) === Object.prototype)
      return Object.setPrototypeOf(value, null);
    throw badMessage(`0x${mark.toString(16)} begins no value`);
  }
}

function readArrayWithHoles(reader: Reader, levels: number): unknown[] {
  const length = reader.varuint();
  const count = reader.count(2);
  if (count >= length || length > MAX_ARRAY_LENGTH) throw badMessage(`${count} items in ${length} slots`);
  const array = lengthen([], length, count);
  for (let left = count, index = -1; left > 0; left--) {
    index += reader.varuint() + 1;
    if (index >= length) throw badMessage("an index outside its array");
    array[index] = readValue(reader, levels);
  }
  return array;
}

/** Returns the mark byte for a `Buffer` or an object without a prototype, and otherwise `undefined`. */
export function markOf(value: object): number | undefined {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || Array.isArray(value)) return undefined;
  if (prototype === null) return NO_PROTOTYPE;
  return isBuffer(value) ? BUFFER : undefined;
}

function markOrLossOf(value: object): number | string | undefined {
  return markOf(value) ?? lossOf(value);
}

function markLossOrHolesOf(value: object): ReturnType<Marker> {
  const mark = markOrLossOf(value) ?? indexesIfHoles(value);
  const holes = typeof mark === "object" ? (value as unknown[]).length - mark.length : 0;
  return holes > MAX_KEPT_HOLES ? `an array with more than ${MAX_KEPT_HOLES} empty slots` : mark;
}

/** Describes the object for an error message if encoding would lose a part of it, and otherwise `undefined`. */
export function lossOf(value: object): string | undefined {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return undefined;
  const isArray = Array.isArray(value);
  if (isArray || isBytes(value)) {
    const type = isArray ? Array : Uint8Array;
    const isKept =
      prototype === type.prototype || isBuffer(value) || (prototype && builtInName(prototype)) === type.name;
    if (!isKept) return `an instance of a subclass of ${type.name}`;
    const name = isArray ? namedFieldOf(value) : undefined;
    return name === undefined ? undefined : `an array with the named field "${name}" (copy its items with [...array])`;
  }
  const type = Object.prototype.toString.call(value).slice(8, -1);
  const [name] = type === "Map" || type === "Set" || type === "Date" ? Object.keys(value) : [];
  return name === undefined ? undefined : `a ${type} with the named field "${name}"`;
}

function namedFieldOf(array: readonly unknown[]): string | undefined {
  // `Object.keys` allocates a string for each index, so try the cheaper count of the values first.
  if (Object.values(array).length === array.length && !array.includes(undefined)) return undefined;
  // `Object.keys` lists indexes first, so a named field would be last.
  const last = Object.keys(array).at(-1);
  return last === undefined || (`${Number(last) >>> 0}` === last && Number(last) < array.length) ? undefined : last;
}
