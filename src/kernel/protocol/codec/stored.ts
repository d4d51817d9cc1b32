/**
 * The values that users' machines store, from feature level 7 (docs/internals/disk-format.md#values). An object without
 * a prototype and a `Buffer` keep their kinds by a *mark* before their encoding. Messages have no marks.
 * @module
 */
import { isBuffer, turnIntoBuffer } from "../../util/buffers.ts";
import { badMessage, Reader } from "./bytes.ts";
import { builtInName, encodeShortLived, isBytes, type MarkReader, readValue, STATE_DEPTH } from "./values.ts";

const NO_PROTOTYPE = 0xd0;
const BUFFER = 0xd1;

/** Like `encodeShortLived`. With `keepsKinds`, it also refuses a value that would not read back as it was. */
export function encodeStored(value: unknown, keepsKinds: boolean): Uint8Array<ArrayBuffer> {
  return encodeShortLived(value, STATE_DEPTH, keepsKinds ? markOrLossOf : undefined);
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
    // A mark counts as no level, so a chain of marks would overflow the stack.
    const isMarkedAgain = (this.u8() & 0xf0) === (NO_PROTOTYPE & 0xf0);
    this.offset--;
    const value = isMarkedAgain ? undefined : readValue(this, levels);
    if (mark === BUFFER && value instanceof Uint8Array) return turnIntoBuffer(value);
    if (mark === NO_PROTOTYPE && Object.getPrototypeOf(value ?? 0) === Object.prototype)
      return Object.setPrototypeOf(value, null);
    throw badMessage(`0x${mark.toString(16)} begins no value`);
  }
}

/** The mark that an object needs. */
export function markOf(value: object): number | undefined {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || Array.isArray(value)) return undefined;
  if (prototype === null) return NO_PROTOTYPE;
  return isBuffer(value) ? BUFFER : undefined;
}

function markOrLossOf(value: object): number | string | undefined {
  return markOf(value) ?? lossOf(value);
}

/** Describes an object of which the codec would drop a part. */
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
  // Listing the keys makes a string of each index, so the values are counted first.
  if (Object.values(array).length === array.length && !array.includes(undefined)) return undefined;
  // Indexes come before names.
  const last = Object.keys(array).at(-1);
  return last === undefined || (`${Number(last) >>> 0}` === last && Number(last) < array.length) ? undefined : last;
}
