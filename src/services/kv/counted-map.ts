/**
 * Maps that count their memory for the quota as they change. The total is what measuring their snapshot's values would
 * give. The map does the counting, because a machine that builds on `kv` may write to it directly.
 * @module
 */
import { measureLeaf } from "../../kernel/protocol/machine-memory.ts";
import { VersionedMap } from "../../kernel/util/versioned-map.ts";
import { type KvKept, type KvLongText, type KvPack, type KvVersioned, SHORT_VALUE, unpacked } from "./values.ts";

/** What the heap holds for a long text beyond what a string would take. */
const ARRAY_BYTES = 200;
/** The most that an encoding adds to ASCII text. */
const HEADER_BYTES = 5;
const NUMBER_BYTES: number = measureLeaf(0);
const EMPTY_TEXT_BYTES: number = measureLeaf("");

abstract class CountedMap<Value> extends VersionedMap<string, Value> {
  bytes = 0;
  /** The part of `bytes` that long values take outside the heap. */
  valueBytes = 0;

  protected abstract count(key: string, value: Value, sign: 1 | -1): void;

  override set(key: string, value: Value): this {
    const old = this.get(key);
    super.set(key, value);
    if (value !== undefined) this.count(key, value, 1);
    if (old !== undefined) this.count(key, old, -1);
    return this;
  }

  /** Sets a key that the map lacks, for a caller that knows how many bytes it counts as. */
  protected add(key: string, value: Value, bytes: number): void {
    super.set(key, value);
    this.bytes += bytes;
  }

  override delete(key: string): boolean {
    const old = this.get(key);
    if (old !== undefined) this.count(key, old, -1);
    return super.delete(key);
  }

  override clear(): void {
    super.clear();
    this.bytes = 0;
    this.valueBytes = 0;
  }
}

/** What `measureLeaf` gives for ASCII text of this length. */
export function asciiBytes(length: number): number {
  return EMPTY_TEXT_BYTES + length;
}

export class EntryMap extends CountedMap<KvKept> {
  /** Sets a key that the map lacks. `valueBytes` is the `measureLeaf` of its value in the pack. */
  addPacked(key: string, pack: KvPack, valueBytes: number): void {
    this.add(key, pack, measureLeaf(key) + NUMBER_BYTES + valueBytes);
  }

  protected count(key: string, kept: KvKept, sign: 1 | -1): void {
    // Counting must not throw, whatever another machine has stored.
    const { value, text, length, starts } = Object(kept) as Partial<KvVersioned & KvLongText & KvPack>;
    let bytes = measureLeaf(key) + NUMBER_BYTES;
    if (text instanceof Uint8Array) {
      const units = length ?? text.length;
      const textBytes = text.length > units + HEADER_BYTES ? 2 * units : units;
      bytes += EMPTY_TEXT_BYTES + textBytes;
      // Text that takes three bytes a character counts as two, so it gets less of the larger budget.
      this.valueBytes += sign * (textBytes - Math.max(0, text.length - textBytes) - ARRAY_BYTES);
    } else {
      const isPack = Array.isArray(starts) && "keys" in kept;
      bytes += measureLeaf(isPack ? unpacked(key, kept).value : value);
      if (value instanceof Uint8Array && value.length > SHORT_VALUE) this.valueBytes += sign * value.length;
    }
    this.bytes += sign * bytes;
  }
}

/** Each row counts as a list of its own, which makes the estimate cover its index entries too. */
export class SideTable<Value> extends CountedMap<Value> {
  /** A row of the snapshot, without its key. */
  readonly fieldsOf: (value: Value) => readonly unknown[];

  constructor(fieldsOf: (value: Value) => readonly unknown[]) {
    super();
    this.fieldsOf = fieldsOf;
  }

  protected count(key: string, value: Value, sign: 1 | -1): void {
    const fields = this.fieldsOf(value);
    this.bytes += sign * (measureLeaf(fields) + measureLeaf(key));
    for (const field of fields) this.bytes += sign * measureLeaf(field);
  }
}
