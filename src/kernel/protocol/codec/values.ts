/**
 * The value codec: compact, self-describing bytes for commands, replies, snapshots and infrequent messages. A value has
 * the same bytes on every engine, so replicas can compare them.
 *
 * It carries null, undefined, booleans, numbers, bigints, any JavaScript string, Uint8Array, Date, arrays, plain
 * objects, Map and Set, from any realm. Keys and members keep their order.
 *
 * This codec is our own code, so that no update of a dependency can change stored bytes.
 * @module
 */

import { BytePool } from "../../util/byte-pool.ts";
import { ViewstampError } from "../errors.ts";
import { badMessage, Reader, utf8Length, Writer } from "./bytes.ts";

/** The deepest nesting of containers. It also stops a value that contains itself. */
const MAX_DEPTH = 64;

/** A machine's state may nest deeper, because it stores inputs inside its own containers. */
export const STATE_DEPTH: number = 2 * MAX_DEPTH;

/** JavaScriptCore's bigints end at a million bits. A limit that every engine supports keeps replicas equal. */
const MAX_BIGINT_BYTES = 8192;

/** Bigints up to this size are encoded through `word`, which is several times faster than hexadecimal text. */
const MAX_WORD = 0xffff_ffff_ffff_ffffn;
const word = new DataView(new ArrayBuffer(8));

/** Limits the holes that are encoded as `undefined`. Each takes a byte, and an array may have billions of them. */
export const MAX_HOLES = 65_536;

/** The largest time of a Date. */
const MAX_TIME = 8.64e15;

/** A scratch writer that has grown beyond this is not reused. */
const MAX_SCRATCH_BYTES = 1 << 20;

// The first byte of a value. 0x00-0x7f and 0xe0-0xff are the integers 0 to 127 and -32 to -1.
const SHORT_STRING = 0x80;
const SHORT_OBJECT = 0xa0;
const SHORT_ARRAY = 0xb0;
const NULL = 0xc0;
const UNDEFINED = 0xc1;
const FALSE = 0xc2;
const TRUE = 0xc3;
const POSITIVE = 0xc4;
const NEGATIVE = 0xc5;
const DOUBLE = 0xc6;
const POSITIVE_BIGINT = 0xc7;
const NEGATIVE_BIGINT = 0xc8;
const STRING = 0xc9;
const BYTES = 0xca;
const ARRAY = 0xcb;
const OBJECT = 0xcc;
const MAP = 0xcd;
const SET = 0xce;
const DATE = 0xcf;
/** Written only if a `Marker` asks for it, and accepted only by a `MarkReader`. */
export const ARRAY_WITH_HOLES = 0xd2;
const SMALLEST_SHORT_INTEGER = -32;

/** An object that is encoded as its `data`. */
export abstract class StandIn {
  abstract get data(): unknown;
}

/**
 * Returns a byte to write before an object, or a reason to refuse the object. For an array whose holes are to stay, it
 * returns the indexes of the items.
 */
export type Marker = (value: object) => number | string | readonly number[] | undefined;

/** A reader that accepts the bytes of a `Marker`. */
export interface MarkReader {
  readMarked(mark: number, levels: number): unknown;
}

const shortLived: BytePool = /* @__PURE__ */ new BytePool();

let idleWriter: Writer | undefined = new Writer(4096);

/** @throws {ViewstampError} `InvalidInput` with the path of a function, a symbol, a class instance or a cycle */
export function encodeValue(value: unknown, levels: number = MAX_DEPTH, marker?: Marker): Uint8Array<ArrayBuffer> {
  return encode(value, levels, undefined, undefined, marker);
}

/** Like `encodeValue`, but faster. The result keeps a larger shared buffer alive, so it must not be retained. */
export function encodeShortLived(value: unknown, levels: number = MAX_DEPTH, marker?: Marker): Uint8Array<ArrayBuffer> {
  return encode(value, levels, shortLived, undefined, marker);
}

/** Like `encodeValue` or `encodeShortLived`, with another limit on the holes of an array. */
export function encodeWithHoles(value: unknown, maxHoles: number, life: "long" | "short"): Uint8Array<ArrayBuffer> {
  return encode(value, MAX_DEPTH, life === "short" ? shortLived : undefined, undefined, undefined, maxHoles);
}

const TOO_LONG: RangeError = /* @__PURE__ */ new RangeError("the value is too long");

/** Like `encodeShortLived`, but gives up with `undefined` soon after `maxBytes`. A result may be slightly longer. */
export function encodeUpTo(value: unknown, levels: number, maxBytes: number): Uint8Array<ArrayBuffer> | undefined {
  try {
    return encode(value, levels, shortLived, maxBytes);
  } catch (error) {
    if (error === TOO_LONG) return undefined;
    throw error;
  }
}

function encode(
  value: unknown,
  levels: number,
  pool: BytePool | undefined,
  maxBytes?: number,
  marker?: Marker,
  maxHoles?: number,
): Uint8Array<ArrayBuffer> {
  // A getter may call `encode` again, so the scratch writer is unavailable while it is in use.
  const writer = idleWriter ?? new Writer();
  idleWriter = undefined;
  try {
    writer.reset();
    new Encoder(writer, levels, maxBytes, marker, maxHoles).any(value);
    return writer.finish(pool);
  } finally {
    if (writer.capacity <= MAX_SCRATCH_BYTES) idleWriter = writer;
  }
}

/**
 * Byte arrays in the result are copies.
 * @throws {ViewstampError} `BadMessage` if the bytes are not exactly one encoded value
 */
export function decodeValue(bytes: Uint8Array, levels: number = MAX_DEPTH): unknown {
  const reader = new Reader(bytes);
  const value = readAny(reader, levels);
  reader.finish();
  return value;
}

/** A text of at least this many bytes may have a buffer to itself. Shorter texts are in pooled buffers. */
const LONE_TEXT_BYTES = 16 * 1024;
/** A view retains its whole buffer, so it is used only if the buffer is at most this fraction larger. */
const MAX_WASTE = 1 / 32;

/** The last text read that filled its buffer. `sharedText` is that text from the last `decodeShared`. */
let lastText: { readonly text: string; readonly encoded: Uint8Array } | undefined;
let sharedText: typeof lastText;

/** Like `decodeValue`, for bytes that never change, so that `encodedText` may return a part of them. */
export function decodeShared(bytes: Uint8Array): unknown {
  lastText = undefined;
  const value = decodeValue(bytes);
  sharedText = lastText;
  return value;
}

/**
 * Like `encodeValue(text)`, but reuses the input of the last `decodeShared` if the text nearly filled it. That saves a
 * large allocation, and V8 starts a full collection after every few hundred of those.
 */
export function encodedText(text: string): Uint8Array {
  return sharedText?.text === text ? sharedText.encoded : encodeValue(text);
}

function readText(reader: Reader): string {
  const start = reader.offset - 1;
  const text = reader.text();
  if (reader.offset - start < LONE_TEXT_BYTES) return text;
  const encoded = reader.since(start);
  // A peer may send well-formed text as UTF-16, which `encodeValue` would not.
  const isUtf8 = encoded[1]! % 2 === 0;
  if (isUtf8 && encoded.buffer.byteLength <= encoded.length * (1 + MAX_WASTE)) lastText = { text, encoded };
  return text;
}

/**
 * Decodes the first items of an encoded array, and does not look at the rest.
 * @throws {ViewstampError} `BadMessage`
 */
export function decodeFirstItems(bytes: Uint8Array, maxItems: number): unknown[] {
  return readFirstItems(new Reader(bytes), maxItems);
}

export function readFirstItems(reader: Reader, maxItems: number): unknown[] {
  const length = readArrayHead(reader);
  if (length === undefined) throw badMessage("no array");
  return readArray(reader, Math.min(maxItems, length), MAX_DEPTH);
}

/** The number of items that follow, or `undefined` if the next value is no array. */
export function readArrayHead(reader: Reader): number | undefined {
  const tag = reader.u8();
  return tag === ARRAY ? reader.count() : (tag & 0xf0) === SHORT_ARRAY ? tag & 0x0f : undefined;
}

/** If the next value is ASCII text of at most `maxLength` characters, skips it and returns its length. */
export function skipAscii(reader: Reader, maxLength: number): number | undefined {
  const start = reader.offset;
  const tag = reader.u8();
  // The header of a text in UTF-16 is odd.
  const length = tag === STRING ? reader.varuint() / 2 : (tag & 0xe0) === SHORT_STRING ? tag & 0x1f : Number.NaN;
  if (Number.isInteger(length) && length <= maxLength && reader.skipText(length)) return length;
  reader.offset = start;
  return undefined;
}

/** What an encoded value consists of. Keys count as values. */
export interface Census {
  values: number;
  /** Strings and bigints. */
  texts: number;
  /** Arrays, plain objects and dates. */
  objects: number;
  /** Maps, sets and byte arrays. */
  largeObjects: number;
  /** An upper bound on the memory that the contents of strings, bigints and byte arrays take. */
  contentBytes: number;
}

/**
 * Counts what decoding would create, without creating it. Containers have no end marker, so one flat pass suffices.
 * @throws {ViewstampError} `BadMessage` if the bytes end inside a value. Other faults may go unnoticed.
 */
export function censusOf(bytes: Uint8Array): Census {
  const census: Census = { values: 0, texts: 0, objects: 0, largeObjects: 0, contentBytes: 0 };
  for (const reader = new Reader(bytes); reader.left > 0; census.values++) {
    const tag = reader.u8();
    if (tag < SHORT_STRING || tag >= 0xe0) continue;
    if (tag < SHORT_OBJECT || tag === STRING) {
      const length = tag === STRING ? Math.floor(reader.varuint() / 2) : tag & 0x1f;
      census.texts++;
      census.contentBytes += reader.skipText(length) ? length : 2 * length;
    } else if (tag < NULL || tag === ARRAY || tag === OBJECT || tag === DATE) {
      census.objects++;
      if (tag === DATE) reader.f64();
      else if (tag > NULL) reader.varuint();
    } else if (tag === POSITIVE_BIGINT || tag === NEGATIVE_BIGINT || tag === BYTES) {
      if (tag === BYTES) census.largeObjects++;
      else census.texts++;
      census.contentBytes += reader.part(reader.varuint()).left;
    } else if (tag === MAP || tag === SET) {
      census.largeObjects++;
      reader.varuint();
    } else if (tag === POSITIVE || tag === NEGATIVE) reader.varuint();
    else if (tag === DOUBLE) reader.f64();
  }
  return census;
}

/** Appends a value to a larger message. */
export function writeValue(writer: Writer, value: unknown, levels: number = MAX_DEPTH, marker?: Marker): void {
  new Encoder(writer, levels, undefined, marker).any(value);
}

/** Reads one value out of a larger message. */
export function readValue(reader: Reader, levels: number = MAX_DEPTH): unknown {
  return readAny(reader, levels);
}

class Encoder {
  readonly #writer: Writer;
  readonly #levels: number;
  readonly #maxBytes: number | undefined;
  readonly #marker: Marker | undefined;
  readonly #maxHoles: number;
  /** The path to the current value, outermost first. The initial capacity suffices for most values. */
  readonly #path: unknown[] = ["", "", "", ""];
  #depth = 0;

  constructor(writer: Writer, levels: number, maxBytes?: number, marker?: Marker, maxHoles: number = MAX_HOLES) {
    this.#writer = writer;
    this.#maxHoles = maxHoles;
    this.#marker = marker;
    this.#maxBytes = maxBytes;
    this.#levels = levels;
  }

  #checkLength(comingBytes: number): void {
    if (this.#maxBytes !== undefined && this.#writer.length + comingBytes > this.#maxBytes) throw TOO_LONG;
  }

  any(value: unknown): void {
    this.#checkLength(0);
    switch (typeof value) {
      case "string":
        this.#string(value);
        break;
      case "number":
        this.#number(value);
        break;
      case "boolean":
        this.#writer.u8(value ? TRUE : FALSE);
        break;
      case "undefined":
        this.#writer.u8(UNDEFINED);
        break;
      case "bigint":
        this.#bigint(value);
        break;
      case "object":
        if (value === null) this.#writer.u8(NULL);
        else this.#object(value);
        break;
      default:
        throw this.#refusal(`a ${typeof value}`);
    }
  }

  #string(text: string): void {
    if (text.length < 32 && this.#writer.taggedAscii(SHORT_STRING, text)) return;
    this.#checkLength(text.length);
    const byteLength = text.length < 32 ? utf8Length(text) : -1;
    if (byteLength >= 0 && byteLength < 32) {
      this.#writer.u8(SHORT_STRING | byteLength);
      this.#writer.utf8(text, byteLength);
    } else {
      this.#writer.u8(STRING);
      this.#writer.text(text);
    }
  }

  #number(value: number): void {
    const writer = this.#writer;
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
      writer.u8(DOUBLE);
      writer.f64(value);
    } else if (value >= 0) {
      if (value > 0x7f) writer.u8(POSITIVE);
      writer.varuint(value);
    } else if (value >= SMALLEST_SHORT_INTEGER) {
      writer.u8(0x100 + value);
    } else {
      writer.u8(NEGATIVE);
      writer.varuint(-1 - value);
    }
  }

  #bigint(value: bigint): void {
    if (value >= 0n && value <= MAX_WORD) return this.#word(value);
    const digits = (value < 0n ? -value : value).toString(16);
    const count = Math.ceil(digits.length / 2);
    if (count > MAX_BIGINT_BYTES) throw this.#refusal(`a bigint of more than ${MAX_BIGINT_BYTES * 8} bits`);
    const padded = digits.padStart(count * 2, "0");
    this.#writer.u8(value < 0n ? NEGATIVE_BIGINT : POSITIVE_BIGINT);
    this.#writer.varuint(count);
    for (let at = 0; at < padded.length; at += 2) this.#writer.u8(Number.parseInt(padded.slice(at, at + 2), 16));
  }

  #word(value: bigint): void {
    word.setBigUint64(0, value);
    let first = 0;
    while (first < 7 && word.getUint8(first) === 0) first++;
    this.#writer.u8(POSITIVE_BIGINT);
    this.#writer.varuint(8 - first);
    for (let at = first; at < 8; at++) this.#writer.u8(word.getUint8(at));
  }

  #object(value: object): void {
    if (this.#depth >= this.#levels) {
      throw this.#refusal(`more than ${this.#levels} levels, or a value that contains itself`);
    }
    const mark = this.#marker?.(value);
    if (typeof mark === "string") throw this.#refusal(mark);
    if (typeof mark === "object") return this.#arrayWithHoles(value as unknown[], mark);
    if (mark !== undefined) this.#writer.u8(mark);
    if (Array.isArray(value)) return this.#array(value);
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype || prototype === null) this.#plain(value as Record<string, unknown>);
    else if (value instanceof Uint8Array) this.#bytes(value);
    else if (prototype === Map.prototype) this.#map(value as Map<unknown, unknown>);
    else if (prototype === Set.prototype) this.#set(value as Set<unknown>);
    else if (value instanceof Date && prototype === Date.prototype) this.#date(value);
    else if (value instanceof StandIn) this.any(value.data);
    else this.#foreign(value, prototype as object);
  }

  /** Another realm (a Jest sandbox, `node:vm`, an iframe) has its own prototypes for the same kinds of data. */
  #foreign(value: object, prototype: object): void {
    const kind = builtInName(prototype);
    if (kind === "Object") this.#plain(value as Record<string, unknown>);
    else if (kind === "Map") this.#map(value as Map<unknown, unknown>);
    else if (kind === "Set") this.#set(value as Set<unknown>);
    else if (kind === "Date") this.#date(value as Date);
    else if (isBytes(value)) this.#bytes(value);
    else if (Symbol.iterator in value && "next" in value)
      throw this.#refusal("an iterator; spread it, as in [...table.values()]");
    else throw this.#refusal("an instance of a class");
  }

  #bytes(bytes: Uint8Array): void {
    this.#checkLength(bytes.length);
    this.#writer.u8(BYTES);
    this.#writer.block(bytes);
  }

  #date(date: Date): void {
    this.#writer.u8(DATE);
    this.#writer.f64(date.getTime());
  }

  #array(items: readonly unknown[]): void {
    this.#head(SHORT_ARRAY, ARRAY, items.length);
    const depth = this.#depth++;
    let holes = 0;
    for (let index = 0; index < items.length; index++) {
      this.#path[depth] = index;
      if (items[index] === undefined && !(index in items) && ++holes > this.#maxHoles)
        throw this.#refusal(`an array with more than ${this.#maxHoles} empty slots`);
      this.any(items[index]);
    }
    this.#depth--;
  }

  #arrayWithHoles(items: readonly unknown[], indexes: readonly number[]): void {
    this.#writer.u8(ARRAY_WITH_HOLES);
    this.#writer.varuint(items.length);
    this.#writer.varuint(indexes.length);
    const depth = this.#depth++;
    let next = 0;
    for (const index of indexes) {
      this.#path[depth] = index;
      this.#writer.varuint(index - next);
      this.any(items[index]);
      next = index + 1;
    }
    this.#depth--;
  }

  #plain(object: Readonly<Record<string, unknown>>): void {
    const keys = Object.keys(object);
    this.#head(SHORT_OBJECT, OBJECT, keys.length);
    const depth = this.#depth++;
    for (const key of keys) {
      this.#path[depth] = key;
      this.#string(key);
      this.any(object[key]);
    }
    this.#depth--;
  }

  #map(map: ReadonlyMap<unknown, unknown>): void {
    this.#writer.u8(MAP);
    this.#writer.varuint(map.size);
    const depth = this.#depth++;
    for (const [key, value] of map) {
      this.#path[depth] = key;
      this.any(key);
      this.any(value);
    }
    this.#depth--;
  }

  #set(set: ReadonlySet<unknown>): void {
    this.#writer.u8(SET);
    this.#writer.varuint(set.size);
    const depth = this.#depth++;
    this.#path[depth] = 0;
    for (const member of set) {
      this.any(member);
      this.#path[depth] = (this.#path[depth] as number) + 1;
    }
    this.#depth--;
  }

  #head(short: number, long: number, count: number): void {
    if (count < 16) {
      this.#writer.u8(short | count);
    } else {
      this.#writer.u8(long);
      this.#writer.varuint(count);
    }
  }

  #refusal(what: string): ViewstampError {
    const steps = this.#path.slice(0, Math.min(this.#depth, 8)).map(stepName).join("");
    const path = `value${steps}${this.#depth > 8 ? "…" : ""}`;
    return new ViewstampError("InvalidInput", `${path} cannot be encoded: ${what}`, { data: { path: path } });
  }
}

/** The name of the built-in class that has this prototype. A user's class that is called `Map` does not count. */
export function builtInName(prototype: object): string | undefined {
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, "constructor")?.value;
  if (typeof type !== "function" || type.prototype !== prototype) return undefined;
  return /^function (\w+)\(\) \{\s*\[native code\]\s*\}$/.exec(Function.prototype.toString.call(type))?.[1];
}

export function isBytes(value: object): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === "Uint8Array";
}

export function stepName(step: unknown): string {
  if (typeof step === "number") return `[${step}]`;
  if (typeof step !== "string") return `[${typeof step}]`;
  return /^[A-Za-z_$][\w$]*$/.test(step) ? `.${step}` : `[${JSON.stringify(step)}]`;
}

function readAny(reader: Reader, depth: number): unknown {
  const tag = reader.u8();
  if (tag < SHORT_STRING) return tag;
  if (tag < SHORT_OBJECT) return reader.shortValue(tag & 0x1f);
  if (tag < SHORT_ARRAY) return readObject(reader, tag & 0x0f, depth);
  if (tag < NULL) return readArray(reader, tag & 0x0f, depth);
  if (tag >= 0xe0) return tag - 0x100;
  switch (tag) {
    case NULL:
      return null;
    case UNDEFINED:
      return undefined;
    case FALSE:
      return false;
    case TRUE:
      return true;
    case POSITIVE:
      return reader.varuint();
    case NEGATIVE:
      return readNegative(reader);
    case DOUBLE:
      return reader.f64();
    case POSITIVE_BIGINT:
      return readMagnitude(reader);
    case NEGATIVE_BIGINT:
      return -readMagnitude(reader);
    case STRING:
      return readText(reader);
    case BYTES:
      return new Uint8Array(reader.block());
    case ARRAY:
      return readArray(reader, reader.count(), depth);
    case OBJECT:
      return readObject(reader, reader.count(2), depth);
    case MAP:
      return readMap(reader, reader.count(2), depth);
    case SET:
      return readSet(reader, reader.count(), depth);
    case DATE:
      return readDate(reader);
    default:
      if ("readMarked" in reader) return (reader as MarkReader).readMarked(tag, depth);
      throw badMessage(`0x${tag.toString(16)} begins no value`);
  }
}

function readNegative(reader: Reader): number {
  const value = -1 - reader.varuint();
  if (!Number.isSafeInteger(value)) throw badMessage("a number below -(2^53 - 1)");
  return value;
}

function readMagnitude(reader: Reader): bigint {
  const length = reader.varuint();
  if (length <= 8) {
    for (let at = 0; at < 8; at++) word.setUint8(at, at < 8 - length ? 0 : reader.u8());
    return word.getBigUint64(0);
  }
  const bytes = reader.bytes(length);
  if (length > MAX_BIGINT_BYTES) throw badMessage(`a bigint of ${length} bytes`);
  return BigInt(`0x0${bytes.toHex()}`);
}

function readDate(reader: Reader): Date {
  const time = reader.f64();
  if (!Number.isNaN(time) && !(Number.isInteger(time) && Math.abs(time) <= MAX_TIME))
    throw badMessage("no time of a Date");
  return new Date(time);
}

export function deeper(depth: number): number {
  if (depth === 0) throw badMessage("too many levels");
  return depth - 1;
}

function readArray(reader: Reader, count: number, depth: number): unknown[] {
  const inner = deeper(depth);
  const items: unknown[] = [];
  for (let index = 0; index < count; index++) items.push(readAny(reader, inner));
  return items;
}

function readObject(reader: Reader, count: number, depth: number): Record<string, unknown> {
  const inner = deeper(depth);
  const object: Record<string, unknown> = {};
  let isSparse = false;
  for (let index = 0; index < count; index++) {
    const key = readKey(reader);
    if (!isSparse && isFarIndex(key, count)) {
      isSparse = true;
      makeSparse(object);
    }
    const value = readAny(reader, inner);
    if (key === "__proto__") defineOwn(object, key, value);
    else object[key] = value;
  }
  return object;
}

function readKey(reader: Reader): string {
  const tag = reader.u8();
  if (tag >= SHORT_STRING && tag < SHORT_OBJECT) return reader.name(tag & 0x1f);
  if (tag !== STRING) throw badMessage("a key that is no string");
  return reader.text();
}

/**
 * Whether the key is an index so large that an engine may allocate every slot below it. A few bytes would then take
 * kilobytes.
 */
function isFarIndex(key: string, count: number): boolean {
  const first = key.charCodeAt(0);
  return first >= 0x31 && first <= 0x39 && Number(key) > 4 * count + 16;
}

const LAST_INDEX = 2 ** 32 - 2;

/** Setting the largest index switches the object to sparse storage, and it stays sparse after the delete. */
function makeSparse(object: Record<string, unknown>): void {
  object[LAST_INDEX] = 0;
  delete object[LAST_INDEX];
}

/** Assigning to `__proto__` would change the prototype instead. */
function defineOwn(object: Record<string, unknown>, key: string, value: unknown): void {
  Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
}

function readMap(reader: Reader, count: number, depth: number): Map<unknown, unknown> {
  const inner = deeper(depth);
  const map = new Map<unknown, unknown>();
  for (let index = 0; index < count; index++) map.set(readAny(reader, inner), readAny(reader, inner));
  if (map.size !== count) throw badMessage("a key twice in a map");
  return map;
}

function readSet(reader: Reader, count: number, depth: number): Set<unknown> {
  const inner = deeper(depth);
  const set = new Set<unknown>();
  for (let index = 0; index < count; index++) set.add(readAny(reader, inner));
  if (set.size !== count) throw badMessage("a member twice in a set");
  return set;
}
