/**
 * Stores the contents of a `Table` or of an index: encoded rows in the order of their keys. It also counts their
 * memory, and has an undo log, so that a failed command leaves no change.
 * @module
 */
import { MAX_PACKED_STRING, type Packed, packBytes, unpackValue } from "../../protocol/codec/packed.ts";
import { StoredReader } from "../../protocol/codec/stored.ts";
import { STATE_DEPTH } from "../../protocol/codec/values.ts";
import { assert } from "../../protocol/errors.ts";
import { keyDigest, rowDigest } from "../../util/digests.ts";
import { differences } from "../../util/tree-differences.ts";
import { append, firstEntry, forkOf, lastKey, type Tree, treeOf, VersionedMap } from "../../util/versioned-map.ts";
import type { KeyRange } from "../read-sets/key-ranges.ts";
import {
  checkKey,
  compareKeys,
  endOfPrefix,
  type Key,
  type KeyPart,
  keyBytes,
  kindOfKey,
  ownKey,
  shapeOf,
} from "./keys.ts";

export type { Key, Packed };

export type Direction = "entries" | "reversed";

/** The memory of a row besides its key and its encoding, on a 64-bit V8: its header and its part of the tree. */
const SHORT_ROW_BYTES = 48;
const LONG_ROW_BYTES = 256;

/** Copies an encoded row, so that no handler can reach or change it. */
export function pack(bytes: Uint8Array): Packed {
  return packBytes(bytes, MAX_PACKED_STRING);
}

/** Only strings up to this length use the decoder's string cache. Longer ones are mostly unique ids and texts. */
const MAX_NAME_BYTES = 12;

/** Reads a row, or a slice of a snapshot. */
export class RowReader extends StoredReader {
  override shortValue(byteLength: number): string {
    return byteLength > MAX_NAME_BYTES ? this.utf8(byteLength) : this.name(byteLength);
  }

  /** Reads a length-prefixed row, and packs it. */
  row(): Packed {
    const length = this.varuint();
    return length > MAX_PACKED_STRING ? pack(this.bytes(length)) : length === 0 ? "" : this.latin1(length);
  }
}

export function unpack(row: Packed): unknown {
  return unpackValue(row, STATE_DEPTH, RowReader);
}

/** `clear` replaces the contents as a whole, which takes constant time to undo. */
interface Contents {
  readonly map: VersionedMap<Key, Packed>;
  /** The type of every key. Ignored while the map is empty. */
  readonly keyType: string;
}

interface Transaction {
  readonly contents: Contents;
  readonly bytes: number;
  readonly digest: number;
  /** The rows of `contents` that were replaced, oldest first. */
  readonly undo: [Key, Packed | undefined][];
}

/** Is told of each read and write, in order to track which live queries a write affects. */
export interface RowsWatcher {
  usedKeyType(type: string): void;
  /** The query passed a bound of this shape, so it may throw if `Rows.shape` no longer begins with it. */
  usedBound(shape: string): void;
  readKey(key: Key): void;
  /** Returns the recorded range, which the scan narrows to the keys that it visits; `undefined` if not recording. */
  readRange(low: Key | undefined, high: Key | undefined, except: Key | undefined): KeyRange | undefined;
  readSize(): void;
  readAll(): void;
  wrote(key: Key): void;
  cleared(): void;
  committed(size: number, rows: Rows): void;
  rolledBack(): void;
}

export class Rows {
  /** Not copied by `fork`. */
  watcher: RowsWatcher | undefined = undefined;
  #contents: Contents = emptyContents("string");
  #bytes = 0;
  #digest = 0;
  /** `free` rows belong to no state yet, and can always be written. The rows of a state need a transaction. */
  #access: "free" | "readOnly" | Transaction = "free";
  #changes = 0;
  readonly #checkKey: (key: unknown) => void;

  constructor(check: (key: unknown) => void = checkKey) {
    this.#checkKey = check;
  }

  get size(): number {
    this.watcher?.readSize();
    return this.#contents.map.size;
  }

  /** An estimate of the memory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The sum of the rows' digests, so it depends only on the contents. */
  get digest(): number {
    return this.#digest >>> 0;
  }

  /** Reading this is not reported to the watcher. */
  get firstKey(): Key | undefined {
    return firstEntry(this.#contents.map)?.[0];
  }

  /** The shape (see `shapeOf`) of the first and the last key, if both are arrays of the same shape. */
  get shape(): string | undefined {
    const { map, keyType } = this.#contents;
    if (keyType !== "array" || map.size === 0) return undefined;
    const shape = shapeOf(this.firstKey!);
    return shape === shapeOf(lastKey(map)) ? shape : undefined;
  }

  get(key: Key): Packed | undefined {
    this.#check(key);
    this.watcher?.readKey(key);
    return this.#contents.map.get(key);
  }

  /** Stores or deletes a row, and returns whether the key existed. Pass the old row as `known` to save a lookup. */
  write(key: Key, row: Packed | undefined, known?: Packed): boolean {
    const transaction = this.#beginWrite();
    const old = known ?? this.get(key);
    if (old === undefined && row === undefined) return false;
    if (this.size === 0) this.#contents = emptyContents(kindOfKey(key));
    const isUpdate = old !== undefined && row !== undefined;
    const own = isUpdate && typeof key !== "object" ? key : ownKey(key);
    if (transaction?.contents === this.#contents) transaction.undo.push([own, old]);
    if (old !== row) this.watcher?.wrote(own);
    this.#store(own, row);
    const ofKey = keyDigest(key);
    this.#digest = (this.#digest + rowDigest(ofKey, row) - rowDigest(ofKey, old)) | 0;
    this.#bytes += rowBytes(row) - rowBytes(old);
    if (!isUpdate) this.#bytes += row === undefined ? -keyBytes(key) : keyBytes(key);
    return old !== undefined;
  }

  /** Adds a row while the rows are `free`. The key must be new, and is not copied. Fastest in ascending order. */
  load(key: Key, row: Packed): void {
    if (this.size === 0) this.#contents = emptyContents(kindOfKey(key));
    append(this.#contents.map, key, row);
    this.#bytes += entryBytes(key, row);
    this.#digest = (this.#digest + rowDigest(keyDigest(key), row)) | 0;
  }

  clear(): void {
    this.#beginWrite();
    if (this.size > 0) this.watcher?.cleared();
    this.#contents = emptyContents("string");
    this.#bytes = 0;
    this.#digest = 0;
  }

  /**
   * The entries from `from` through `to`, in the scan's direction, that follow `after` and do not follow `through`.
   * With `isPrefix`, the upper end stands for the last key that begins with it.
   *
   * After a change, the scan seeks its last key again. So what it yields never depends on the shape of the tree.
   */
  *scan(
    direction: Direction,
    from: Key | undefined,
    isPrefix = false,
    to?: Key,
    after?: Key,
    through?: Key,
  ): Generator<[Key, Packed], undefined> {
    if (from !== undefined) this.#check(from);
    if (to !== undefined) this.#check(to);
    if (after !== undefined) this.#check(after);
    if (through !== undefined) this.#check(through);
    const sign = direction === "entries" ? 1 : -1;
    const start = isPrefix && sign < 0 ? endOfPrefix(from as KeyPart[]) : from;
    let end = isPrefix && sign > 0 ? endOfPrefix(to as KeyPart[]) : to;
    if (through !== undefined && (end === undefined || sign * compareKeys(through, end) < 0)) end = through;
    let last = after === undefined || (start !== undefined && sign * compareKeys(after, start) < 0) ? undefined : after;
    const far = sign > 0 ? "high" : "low";
    const read = this.watcher?.readRange(sign > 0 ? (last ?? start) : end, sign > 0 ? end : (last ?? start), last);
    for (let changes = -1; changes !== this.#changes;) {
      changes = this.#changes;
      const visited = last;
      if (visited !== undefined) this.#check(visited);
      for (const entry of this.#contents.map[direction](visited ?? start)) {
        if (last === visited && visited !== undefined && compareKeys(entry[0], visited) === 0) continue;
        if (end !== undefined && sign * compareKeys(entry[0], end) > 0) return;
        last = entry[0];
        // A loop that stops here has seen nothing beyond this key.
        if (read !== undefined) read[far] = last;
        yield entry;
        if (read !== undefined) read[far] = end;
        if (changes !== this.#changes) break;
      }
    }
  }

  snapshot(): IterableIterator<[Key, Packed]> {
    this.watcher?.readAll();
    return this.#contents.map.snapshot();
  }

  /** A `free` copy, made in constant time. */
  fork(): Rows {
    this.watcher?.readAll();
    const fork = new Rows(this.#checkKey);
    fork.#contents = { ...this.#contents, map: forkOf(this.#contents.map) };
    fork.#bytes = this.#bytes;
    fork.#digest = this.#digest;
    return fork;
  }

  /** Not private, because a machine and its node may have loaded different copies of this package. */
  get tree(): Tree<Key, Packed> {
    this.watcher?.readAll();
    return treeOf(this.#contents.map);
  }

  /** True if one is a `fork` of the other, or both are forks of the same rows, and neither has been written since. */
  isCopyOf(other: Rows): boolean {
    return this.tree === other.tree;
  }

  /** Yields `[key, old row, new row]` for each changed key, and for a few unchanged keys. */
  differencesFrom(old: Rows): Iterator<[Key, Packed | undefined, Packed | undefined], undefined> {
    return differences(old.tree, this.tree, compareKeys);
  }

  begin(): void {
    this.#access = { contents: this.#contents, bytes: this.#bytes, digest: this.#digest, undo: [] };
  }

  commit(): void {
    this.watcher?.committed(this.size, this);
    this.#access = "readOnly";
  }

  rollBack(): void {
    assert(typeof this.#access !== "string", "only a transaction is rolled back");
    const { contents, bytes, digest, undo } = this.#access;
    this.watcher?.rolledBack();
    this.#contents = contents;
    this.#bytes = bytes;
    this.#digest = digest;
    for (const [key, row] of undo.reverse()) this.#store(key, row);
    this.#access = "readOnly";
  }

  #store(key: Key, row: Packed | undefined): void {
    if (row === undefined) this.#contents.map.delete(key);
    else this.#contents.map.set(key, row);
  }

  #beginWrite(): Transaction | undefined {
    if (this.#access === "readOnly")
      throw new TypeError("the table is read-only here: only a command, tick, sessionEnded or migrate can change it");
    this.#changes++;
    return this.#access === "free" ? undefined : this.#access;
  }

  #check(key: Key): void {
    this.#checkKey(key);
    const type = kindOfKey(key);
    const { keyType, map } = this.#contents;
    if (type === keyType || map.size === 0) return this.watcher?.usedKeyType(type);
    this.watcher?.readAll();
    throw new TypeError(`the keys of this table are ${keyType}s, not ${type}s`);
  }
}

function emptyContents(keyType: string): Contents {
  return { map: new VersionedMap(keyType === "array" ? compareKeys : undefined), keyType };
}

export function entryBytes(key: Key, row: Packed): number {
  return keyBytes(key) + rowBytes(row);
}

function rowBytes(row: Packed | undefined): number {
  return row === undefined ? 0 : row.length + (typeof row === "string" ? SHORT_ROW_BYTES : LONG_ROW_BYTES);
}
