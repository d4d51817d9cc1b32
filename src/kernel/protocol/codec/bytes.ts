/**
 * Provides the `Reader` and `Writer` on which all binary formats of the wire and the disk are built. Numbers are
 * big-endian. A *varuint* has seven bits in each byte, the lowest first, and goes up to 2^53 - 1.
 * @module
 */
import { BytePool } from "../../util/byte-pool.ts";
import { assert, ViewstampError } from "../errors.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Up to this length, a loop is faster than `TextEncoder` and `TextDecoder`. */
const SHORT_TEXT_LENGTH = 24;

/** Up to this length, a copy loop is faster than creating a subarray. */
const FEW_BYTES = 64;

/** From this length on, a DataView is worth creating. */
const WORDWISE_BYTES = 512;

/** The buffers are small because one retained reply keeps its whole buffer alive for as long as its session lives. */
const copies = new BytePool(512);

/** Engines limit the number of arguments, so `String.fromCharCode` gets at most this many code units. */
const MAX_UNITS_PER_CALL = 4096;

/** One shared scratch view is cheaper than a DataView for each frame. */
const scratchView = new DataView(new ArrayBuffer(8));

const EMPTY = new Uint8Array(0);

/** The size of a hash table of recently read names. A lookup is cheaper than creating and hashing a new string. */
const NAME_CACHE_SLOTS = 4096;
const nameCache: string[] = new Array(NAME_CACHE_SLOTS).fill("");

export function badMessage(text: string): ViewstampError {
  return new ViewstampError("BadMessage", `bad bytes: ${text}`);
}

/** The UTF-8 length of a string, or -1 if it contains a lone surrogate and so has none. */
export function utf8Length(text: string): number {
  let bytes = text.length;
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 0x80) continue;
    if (unit < 0x800) bytes += 1;
    else if (unit < 0xd800 || unit > 0xdfff) bytes += 2;
    else {
      const low = unit < 0xdc00 ? text.charCodeAt(index + 1) : 0;
      if (!(low >= 0xdc00 && low <= 0xdfff)) return -1;
      bytes += 2;
      index++;
    }
  }
  return bytes;
}

/** Writes four bytes, big-endian. The caller ensures that they fit. */
export function putU32(target: Uint8Array, at: number, value: number): void {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
}

export function u32At(source: Uint8Array, at: number): number {
  return ((source[at]! << 24) | (source[at + 1]! << 16) | (source[at + 2]! << 8) | source[at + 3]!) >>> 0;
}

/** Writes eight bytes, big-endian. The caller ensures that they fit. */
export function putF64(target: Uint8Array, at: number, value: number): void {
  if (Number.isNaN(value)) {
    nans++;
    // Engines differ in the bits of NaN, so we write one fixed pattern.
    scratchView.setUint32(0, 0x7ff80000);
    scratchView.setUint32(4, 0);
  } else {
    scratchView.setFloat64(0, value);
  }
  for (let index = 0; index < 8; index++) target[at + index] = scratchView.getUint8(index);
}

let nans = 0;

/** Compare this before and after encoding a value, to learn without a search whether it has `NaN` or an invalid date. */
export function nansWritten(): number {
  return nans;
}

export function f64At(source: Uint8Array, at: number): number {
  for (let index = 0; index < 8; index++) scratchView.setUint8(index, source[at + index]!);
  return scratchView.getFloat64(0);
}

/** A growing buffer. `finish` returns a copy of exactly what was written. */
export class Writer {
  length = 0;
  #buffer: Uint8Array<ArrayBuffer>;

  constructor(capacity = 1024) {
    this.#buffer = new Uint8Array(capacity);
  }

  reset(): void {
    this.length = 0;
  }

  get capacity(): number {
    return this.#buffer.length;
  }

  /** Copies the bytes from `start` to `end`. A short copy shares its buffer with other copies. */
  copy(start = 0, end: number = this.length, pool: BytePool = copies): Uint8Array<ArrayBuffer> {
    const copy = pool.take(end - start);
    this.copyTo(copy, start, end);
    return copy;
  }

  /** Copies the bytes from `start` to `end` to the beginning of `target`. */
  copyTo(target: Uint8Array, start = 0, end: number = this.length): void {
    const buffer = this.#buffer;
    if (end - start > FEW_BYTES) target.set(buffer.subarray(start, end));
    else for (let index = start; index < end; index++) target[index - start] = buffer[index]!;
  }

  /** Removes the bytes from `start` to `end`. Later bytes close the gap. */
  remove(start: number, end: number): void {
    this.#buffer.copyWithin(start, end, this.length);
    this.length -= end - start;
  }

  /** A view of the written bytes. It is valid only until the next method call. */
  peek(start = 0, end: number = this.length): Uint8Array<ArrayBuffer> {
    return this.#buffer.subarray(start, end);
  }

  finish(pool?: BytePool): Uint8Array<ArrayBuffer> {
    return this.copy(0, this.length, pool);
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#buffer[this.length++] = value;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.patchU32(this.length, value);
    this.length += 4;
  }

  /** Fills in a `u32` that was written before its value was known. */
  patchU32(at: number, value: number): void {
    putU32(this.#buffer, at, value);
  }

  f64(value: number): void {
    this.#reserve(8);
    putF64(this.#buffer, this.length, value);
    this.length += 8;
  }

  varuint(value: number): void {
    if (!(Number.isSafeInteger(value) && value >= 0)) assert(false, `${value} is written as a count or an index`);
    this.#reserve(8);
    let rest = value;
    while (rest > 0x7fffffff) {
      this.#buffer[this.length++] = (rest % 128) | 0x80;
      rest = Math.floor(rest / 128);
    }
    while (rest > 0x7f) {
      this.#buffer[this.length++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    this.#buffer[this.length++] = rest;
  }

  bytes(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.length);
    this.length += bytes.length;
  }

  /** Writes the length, then the bytes. */
  block(bytes: Uint8Array): void {
    this.varuint(bytes.length);
    this.bytes(bytes);
  }

  /** Well-formed text as UTF-8; `byteLength` is its `utf8Length`. */
  utf8(text: string, byteLength: number): void {
    this.#reserve(byteLength);
    if (byteLength !== text.length || byteLength > SHORT_TEXT_LENGTH) {
      encoder.encodeInto(text, this.#buffer.subarray(this.length));
      this.length += byteLength;
      return;
    }
    this.#units(text);
  }

  /** Writes the byte `tag + length`, then the text. Writes nothing and returns false if the text is not ASCII. */
  taggedAscii(tag: number, text: string): boolean {
    const before = this.length;
    this.#reserve(1 + text.length);
    this.#buffer[this.length++] = tag + text.length;
    if (this.#units(text)) return true;
    this.length = before;
    return false;
  }

  /** Writes the low byte of each code unit. */
  latin1(text: string): void {
    this.#reserve(text.length);
    this.#units(text);
  }

  utf16(text: string): void {
    this.#reserve(text.length * 2);
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index);
      this.#buffer[this.length++] = unit >>> 8;
      this.#buffer[this.length++] = unit;
    }
  }

  /** Writes any string with its length: as UTF-8 if it is well-formed, otherwise as UTF-16 code units. */
  text(text: string): void {
    if (text.length > SHORT_TEXT_LENGTH && this.#ascii(text)) return;
    const byteLength = utf8Length(text);
    if (byteLength >= 0) {
      this.varuint(byteLength * 2);
      this.utf8(text, byteLength);
    } else {
      this.varuint(text.length * 4 + 1);
      this.utf16(text);
    }
  }

  /**
   * The fast path for long text, which is usually ASCII. Only ASCII fits into one byte per code unit, so `encodeInto`
   * detects it.
   */
  #ascii(text: string): boolean {
    const before = this.length;
    this.varuint(text.length * 2);
    this.#reserve(text.length);
    const target = this.#buffer.subarray(this.length, this.length + text.length);
    const isAscii = encoder.encodeInto(text, target).read === text.length;
    this.length = isAscii ? this.length + text.length : before;
    return isAscii;
  }

  /** Writes one byte per code unit into reserved space. Returns whether all were ASCII. */
  #units(text: string): boolean {
    const buffer = this.#buffer;
    const at = this.length;
    let bits = 0;
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index);
      bits |= unit;
      buffer[at + index] = unit;
    }
    this.length = at + text.length;
    return bits < 0x80;
  }

  #reserve(count: number): void {
    if (this.length + count > this.#buffer.length) this.#grow(this.length + count);
  }

  #grow(needed: number): void {
    const grown = new Uint8Array(Math.max(needed, this.#buffer.length * 2));
    this.copyTo(grown);
    this.#buffer = grown;
  }
}

/** Reads from `start` up to `end`; every method throws `BadMessage` instead of reading beyond it. */
export class Reader {
  offset: number;
  readonly end: number;
  readonly #source: Uint8Array;

  constructor(source: Uint8Array, start = 0, end: number = source.length) {
    this.#source = source;
    this.offset = start;
    this.end = end;
  }

  get left(): number {
    return this.end - this.offset;
  }

  u8(): number {
    return this.#source[this.#take(1)]!;
  }

  u32(): number {
    return u32At(this.#source, this.#take(4));
  }

  f64(): number {
    return f64At(this.#source, this.#take(8));
  }

  varuint(): number {
    const at = this.offset;
    if (at >= this.end) throw this.#truncated(1);
    const first = this.#source[at]!;
    this.offset = at + 1;
    return first < 0x80 ? first : this.#longVaruint(first);
  }

  #longVaruint(first: number): number {
    let value = first & 0x7f;
    let factor = 128;
    for (let count = 1; count < 8; count++) {
      const byte = this.u8();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) throw badMessage("a number beyond 2^53 - 1");
        if (byte === 0) throw badMessage("a number in more bytes than it needs");
        return value;
      }
      factor *= 128;
    }
    throw badMessage("a number beyond 2^53 - 1");
  }

  /** Reads a count of items, and checks that the remaining bytes can contain that many items of `minItemBytes` each. */
  count(minItemBytes = 1): number {
    const count = this.varuint();
    if (count * minItemBytes > this.left) throw badMessage(`${count} items announced, ${this.left} bytes left`);
    return count;
  }

  flag(): boolean {
    const byte = this.u8();
    if (byte > 1) throw badMessage(`${byte} is no flag`);
    return byte === 1;
  }

  /** Returns a view of the source, not a copy. */
  bytes(length: number): Uint8Array {
    const at = this.#take(length);
    return length === 0 ? EMPTY : this.#source.subarray(at, at + length);
  }

  block(): Uint8Array {
    return this.bytes(this.varuint());
  }

  /** A reader of just the next `length` bytes. */
  part(length: number): Reader {
    const at = this.#take(length);
    return new Reader(this.#source, at, at + length);
  }

  /** A view of the bytes from `start` to the current offset. */
  since(start: number): Uint8Array {
    return this.#source.subarray(start, this.offset);
  }

  /** See `latin1Of`. */
  latin1(length: number): string {
    return latin1Of(this.#source, this.#take(length), length);
  }

  utf8(byteLength: number): string {
    const at = this.#take(byteLength);
    if (byteLength <= SHORT_TEXT_LENGTH) {
      const ascii = this.#ascii(at, byteLength);
      if (ascii !== undefined) return ascii;
    }
    try {
      return decoder.decode(this.#source.subarray(at, at + byteLength));
    } catch {
      throw badMessage("text that is not UTF-8");
    }
  }

  /** Like `utf8`, but cached, for the few strings that recur, such as keys of objects. */
  name(byteLength: number): string {
    if (byteLength > SHORT_TEXT_LENGTH || byteLength > this.left) return this.utf8(byteLength);
    const source = this.#source;
    const start = this.offset;
    let slot = byteLength;
    for (let index = start; index < start + byteLength; index++) slot = (Math.imul(slot, 31) + source[index]!) | 0;
    slot &= NAME_CACHE_SLOTS - 1;
    const known = nameCache[slot]!;
    if (known.length === byteLength && this.#matches(known)) {
      this.offset = start + byteLength;
      return known;
    }
    const text = this.utf8(byteLength);
    if (text.length === byteLength) nameCache[slot] = text;
    return text;
  }

  /** Reads a short string that is not an object's key. A subclass overrides this to bypass the cache. */
  shortValue(byteLength: number): string {
    return this.name(byteLength);
  }

  utf16(units: number): string {
    const at = this.#take(units * 2);
    let text = "";
    for (let start = at; start < this.offset; start += 2 * MAX_UNITS_PER_CALL) {
      const some: number[] = [];
      const end = Math.min(start + 2 * MAX_UNITS_PER_CALL, this.offset);
      for (let index = start; index < end; index += 2)
        some.push((this.#source[index]! << 8) | this.#source[index + 1]!);
      text += String.fromCharCode(...some);
    }
    return text;
  }

  text(): string {
    const header = this.varuint();
    if (header % 2 === 0) return this.utf8(header / 2);
    if (header % 4 !== 1) throw badMessage("half a UTF-16 code unit");
    return this.utf16((header - 1) / 4);
  }

  /** Skips `byteLength` bytes, and returns whether they are all ASCII. */
  skipText(byteLength: number): boolean {
    const source = this.#source;
    let bits = 0;
    let at = this.#take(byteLength);
    const end = this.offset;
    if (byteLength >= WORDWISE_BYTES) {
      const words = new DataView(source.buffer, source.byteOffset);
      for (; at + 8 <= end; at += 8) bits |= words.getInt32(at, true) | words.getInt32(at + 4, true);
    }
    for (; at < end; at++) bits |= source[at]!;
    return (bits & 0x80808080) === 0;
  }

  /** Throws unless everything has been read. */
  finish(): void {
    if (this.left !== 0) throw badMessage(`${this.left} bytes too many`);
  }

  #take(count: number): number {
    if (count > this.end - this.offset) throw this.#truncated(count);
    const at = this.offset;
    this.offset = at + count;
    return at;
  }

  #truncated(count: number): ViewstampError {
    return badMessage(`cut short: ${count} bytes wanted, ${this.left} left`);
  }

  /** Whether the next bytes equal this ASCII text. */
  #matches(text: string): boolean {
    for (let index = 0; index < text.length; index++)
      if (this.#source[this.offset + index] !== text.charCodeAt(index)) return false;
    return true;
  }

  #ascii(at: number, length: number): string | undefined {
    let bits = 0;
    for (let index = at; index < at + length; index++) bits |= this.#source[index]!;
    return bits < 0x80 ? latin1Of(this.#source, at, length) : undefined;
  }
}

/** Reused arrays, one for each length. A fresh array would allocate eight times the memory of the string. */
const unitsByLength: number[][] = [];

/** Returns a flat string with one character for each byte. `length` must be at most a few hundred. */
export function latin1Of(bytes: Uint8Array, at: number, length: number): string {
  // An array is spread into arguments faster than a byte array.
  const units = (unitsByLength[length] ??= Array.from({ length }, () => 0));
  for (let index = 0; index < length; index++) units[index] = bytes[at + index]!;
  return String.fromCharCode.apply(undefined, units);
}
