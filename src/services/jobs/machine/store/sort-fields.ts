/**
 * The head of a record, by which indexes sort it without decoding it: a date (f64), an order (u48), and fields that
 * each begin with their length as a varuint. A text has one byte for each UTF-16 unit below 0xff, and otherwise 0xff
 * and two bytes, so any string fits and compares as it does in JavaScript.
 * @module
 */
import { u32At, type Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import type { Handle, Records } from "./records.ts";

const ORDER_AT = 8;
const FIELDS_AT = 14;
const WIDE = 0xff;
const scratch: DataView = /* @__PURE__ */ new DataView(new ArrayBuffer(8));

export function writePosition(writer: Writer, date: number, order: number): void {
  const high = Math.floor(order / 2 ** 32);
  writer.f64(date);
  writer.u8(high >>> 8);
  writer.u8(high);
  writer.u32(order);
}

export function textLength(text: string): number {
  let length = text.length;
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) >= WIDE) length += 2;
  return length;
}

export function writeText(writer: Writer, text: string): void {
  writer.varuint(textLength(text));
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit >= WIDE) {
      writer.u8(WIDE);
      writer.u8(unit >>> 8);
    }
    writer.u8(unit);
  }
}

export function writeNumber(writer: Writer, value: number | undefined): void {
  writer.u8(value === undefined ? 0 : 8);
  if (value !== undefined) writer.f64(value);
}

/** Reads the head of one record at a time. Fields are numbered from 0. */
export class SortFields {
  #bytes: Uint8Array = new Uint8Array(0);
  #start = 0;
  /** The end of the field that `#open` has found. */
  #end = 0;

  of(records: Records, handle: Handle): this {
    return this.at(records.bufferOf(handle), records.startOf(handle));
  }

  at(bytes: Uint8Array, start: number): this {
    this.#bytes = bytes;
    this.#start = start;
    return this;
  }

  get date(): number {
    return this.#float(this.#start);
  }

  get order(): number {
    const at = this.#start + ORDER_AT;
    const high = (this.#bytes[at]! << 8) | this.#bytes[at + 1]!;
    return high * 2 ** 32 + u32At(this.#bytes, at + 2);
  }

  number(field: number): number | undefined {
    const at = this.#open(field);
    return at === this.#end ? undefined : this.#float(at);
  }

  text(field: number): string {
    const bytes = this.#bytes;
    const units: number[] = [];
    for (let at = this.#open(field); at < this.#end; at++)
      units.push(bytes[at] === WIDE ? (bytes[++at]! << 8) | bytes[++at]! : bytes[at]!);
    return String.fromCharCode.apply(undefined, units);
  }

  /** Negative, zero or positive as `text` is before, the same as or after the field. */
  compare(text: string, field: number): number {
    const bytes = this.#bytes;
    let index = 0;
    for (let at = this.#open(field), end = this.#end; at < end; at++) {
      if (index === text.length) return -1;
      const sign = text.charCodeAt(index++) - (bytes[at] === WIDE ? (bytes[++at]! << 8) | bytes[++at]! : bytes[at]!);
      if (sign !== 0) return sign;
    }
    return text.length - index;
  }

  endOf(field: number): number {
    this.#open(field);
    return this.#end;
  }

  /** Returns the start of the field's content. Names are limited, so a length has at most two bytes. */
  #open(field: number): number {
    const bytes = this.#bytes;
    let at = this.#start + FIELDS_AT;
    let length = 0;
    for (let left = field; left >= 0; left--) {
      at += length;
      length = bytes[at++]!;
      if (length >= 0x80) length += (bytes[at++]! - 1) << 7;
    }
    this.#end = at + length;
    return at;
  }

  #float(at: number): number {
    scratch.setUint32(0, u32At(this.#bytes, at));
    scratch.setUint32(4, u32At(this.#bytes, at + 4));
    return scratch.getFloat64(0);
  }
}
