/**
 * The entries of a state as snapshot slices, and back. A slice is a flat list: key, value, version, key, and so on.
 * This is the whole snapshot format of version 1, and the first part of that of version 2.
 * @module
 */
import type { StateRestoration } from "../../kernel/machine/definitions/definition.ts";
import { badMessage, type Reader, Writer } from "../../kernel/protocol/codec/bytes.ts";
import { readValue, skipAscii, writeValue } from "../../kernel/protocol/codec/values.ts";
import { measureLeaf } from "../../kernel/protocol/machine-memory.ts";
import { asciiBytes, EntryMap } from "./counted-map.ts";
import {
  entryBytes,
  isValue,
  type KvKept,
  type KvPack,
  type KvState,
  packed,
  SHORT_VALUE,
  unpacked,
} from "./values.ts";

export const SLICE_BYTES: number = 32 * 1024;

/** The maximum number of entries in a `KvPack`. A read searches its keys one by one. */
const PACKED_ENTRIES = 32;

export function* entrySlices(entries: Iterable<[string, KvKept]>): Generator<unknown, undefined, undefined> {
  let slice: unknown[] = [];
  let bytes = 0;
  for (const [key, found] of entries) {
    const { value, version } = unpacked(key, found);
    slice.push(key, value, version);
    bytes += entryBytes(key, value);
    if (bytes < SLICE_BYTES) continue;
    yield slice;
    slice = [];
    bytes = 0;
  }
  yield slice;
  return undefined;
}

export class EntryRestoration implements StateRestoration<KvState> {
  readonly #state: EntryMap = new EntryMap();
  /** The pack that is being filled. */
  readonly #keys: string[] = [];
  readonly #valueBytes: number[] = [];
  readonly #starts: number[] = [];
  readonly #writer = new Writer();

  chunk(slice: unknown): void {
    if (!Array.isArray(slice)) throw badMessage("a slice of the kv snapshot is malformed");
    for (let index = 0; index < slice.length; index += 3) this.#add(slice[index], slice[index + 1], slice[index + 2]);
  }

  /** Like `chunk`, for the items of a slice that are still encoded. Most values are then copied, and never decoded. */
  read(reader: Reader, items: number): void {
    if (items % 3 !== 0) throw malformed();
    for (let left = items; left > 0; left -= 3) {
      const key = readValue(reader);
      const start = reader.offset;
      const length = skipAscii(reader, SHORT_VALUE);
      if (length === undefined) {
        this.#add(key, readValue(reader), readValue(reader));
        continue;
      }
      const value = reader.since(start);
      const version = readValue(reader);
      if (typeof key !== "string" || typeof version !== "number") throw malformed();
      this.#begin(key, version, asciiBytes(length));
      this.#writer.bytes(value);
    }
    reader.finish();
  }

  finish(): KvState {
    this.#pack();
    return this.#state;
  }

  #add(key: unknown, value: unknown, version: unknown): void {
    if (typeof key !== "string" || !isValue(value) || typeof version !== "number") throw malformed();
    if (value.length > SHORT_VALUE) {
      // The map is filled in the order of its keys, which leaves no capacity unused.
      this.#pack();
      this.#state.set(key, packed(value, version));
      return;
    }
    this.#begin(key, version, measureLeaf(value));
    writeValue(this.#writer, value);
  }

  /** Begins an entry of the pack. The caller writes its value. */
  #begin(key: string, version: number, valueBytes: number): void {
    if (this.#keys.length === PACKED_ENTRIES) this.#pack();
    this.#keys.push(key);
    this.#valueBytes.push(valueBytes);
    this.#starts.push(this.#writer.length);
    writeValue(this.#writer, version);
  }

  #pack(): void {
    if (this.#keys.length === 0) return;
    const pack: KvPack = { keys: this.#keys.splice(0), starts: this.#starts.splice(0), bytes: this.#writer.finish() };
    this.#writer.reset();
    for (let at = 0; at < pack.keys.length; at++) this.#state.addPacked(pack.keys[at]!, pack, this.#valueBytes[at]!);
    this.#valueBytes.length = 0;
  }
}

function malformed(): Error {
  return badMessage("an entry of the kv snapshot is malformed");
}
