/**
 * The storage behind a `Table`: encoded rows in the order of their keys, with their size and an undo log.
 * @module
 */
import { MAX_PACKED_STRING, type Packed, packBytes, unpackValue } from "../protocol/codec/packed.ts";
import { StoredReader } from "../protocol/codec/stored.ts";
import { decodeValue, encodeShortLived, STATE_DEPTH } from "../protocol/codec/values.ts";
import { assert } from "../protocol/errors.ts";
import { measureLeaf } from "../protocol/machine-memory.ts";
import { keyDigest, rowDigest } from "../util/digests.ts";
import { forkOf, VersionedMap } from "../util/versioned-map.ts";

type KeyPart = string | number | bigint;
export type Key = KeyPart | readonly KeyPart[];

export type { Packed };

/** The memory of a row besides its key and its encoding, on a 64-bit V8: its header and its part of the tree. */
const SHORT_ROW_BYTES = 48;
const LONG_ROW_BYTES = 256;
const ARRAY_BYTES = 72;

/** Sorts after every part of a key, because "symbol" is the last of the types' names. */
const LAST_PART = /* @__PURE__ */ Symbol() as unknown as KeyPart;

/** Copies an encoded row, so that no handler can reach or change it. */
export function pack(bytes: Uint8Array): Packed {
  return packBytes(bytes, MAX_PACKED_STRING);
}

export function unpack(row: Packed): unknown {
  return unpackValue(row, STATE_DEPTH, StoredReader);
}

/** `clear` replaces the contents as a whole, which takes constant time to undo. */
interface Contents {
  readonly map: VersionedMap<Key, Packed>;
  /** The type of every key. It means nothing while the map is empty. */
  readonly keyType: string;
}

interface Transaction {
  readonly contents: Contents;
  readonly bytes: number;
  readonly digest: number;
  /** The rows of `contents` that were replaced, oldest first. */
  readonly undo: [Key, Packed | undefined][];
}

export class Rows {
  #contents: Contents = emptyContents("string");
  #bytes = 0;
  #digest = 0;
  /** Rows are `free` until they belong to a state. From then on only a transaction changes them. */
  #access: "free" | "readOnly" | Transaction = "free";
  #changes = 0;

  get size(): number {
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

  get(key: Key): Packed | undefined {
    this.#check(key);
    return this.#contents.map.get(key);
  }

  /** Stores a row, or deletes it. Returns whether the key had one. */
  write(key: Key, row: Packed | undefined): boolean {
    const transaction = this.#beginWrite();
    const old = this.get(key);
    if (old === undefined && row === undefined) return false;
    if (this.size === 0) this.#contents = emptyContents(typeOf(key));
    const isUpdate = old !== undefined && row !== undefined;
    const own = isUpdate && typeof key !== "object" ? key : copyOf(key);
    if (transaction?.contents === this.#contents) transaction.undo.push([own, old]);
    this.#store(own, row);
    const ofKey = keyDigest(key);
    this.#digest = (this.#digest + rowDigest(ofKey, row) - rowDigest(ofKey, old)) | 0;
    this.#bytes += rowBytes(row) - rowBytes(old);
    if (!isUpdate) this.#bytes += row === undefined ? -keyBytes(key) : keyBytes(key);
    return old !== undefined;
  }

  /** Adds a row of a snapshot, whose keys are distinct and need no copy. */
  load(key: Key, row: Packed): void {
    if (this.size === 0) this.#contents = emptyContents(typeOf(key));
    this.#store(typeof key === "object" ? key.slice() : key, row);
    this.#bytes += keyBytes(key) + rowBytes(row);
    this.#digest = (this.#digest + rowDigest(keyDigest(key), row)) | 0;
  }

  clear(): void {
    this.#beginWrite();
    this.#contents = emptyContents("string");
    this.#bytes = 0;
    this.#digest = 0;
  }

  /**
   * After a change, the scan seeks its last key again. So what it yields never depends on the shape of the tree. With
   * `isPrefix`, `from` stands for the last key that begins with it.
   */
  *scan(
    direction: "entries" | "reversed",
    from: Key | undefined,
    isPrefix = false,
  ): Generator<[Key, Packed], undefined> {
    let last: Key | undefined;
    for (let changes = -1; changes !== this.#changes;) {
      changes = this.#changes;
      const visited = last;
      const start = visited ?? from;
      if (start !== undefined) this.#check(start);
      const bound = isPrefix && visited === undefined ? [...(start as KeyPart[]), LAST_PART] : start;
      for (const entry of this.#contents.map[direction](bound)) {
        if (visited !== undefined && compare(entry[0], visited) === 0) continue;
        last = entry[0];
        yield entry;
        if (changes !== this.#changes) break;
      }
    }
  }

  snapshot(): IterableIterator<[Key, Packed]> {
    return this.#contents.map.snapshot();
  }

  /** A `free` copy, made in constant time. */
  fork(): Rows {
    const fork = new Rows();
    fork.#contents = { ...this.#contents, map: forkOf(this.#contents.map) };
    fork.#bytes = this.#bytes;
    fork.#digest = this.#digest;
    return fork;
  }

  begin(): void {
    this.#access = { contents: this.#contents, bytes: this.#bytes, digest: this.#digest, undo: [] };
  }

  commit(): void {
    this.#access = "readOnly";
  }

  rollBack(): void {
    assert(typeof this.#access !== "string", "only a transaction is rolled back");
    const { contents, bytes, digest, undo } = this.#access;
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
    const type = typeOf(key);
    const { keyType } = this.#contents;
    if (type !== keyType && this.size > 0) throw new TypeError(`the keys of this table are ${keyType}s, not ${type}s`);
  }
}

function emptyContents(keyType: string): Contents {
  return { map: new VersionedMap(keyType === "array" ? compare : undefined), keyType };
}

/** @throws {TypeError} if the value is no key */
function typeOf(key: unknown): string {
  if (!Array.isArray(key)) return typeOfPart(key);
  for (const part of key) typeOfPart(part);
  return "array";
}

function typeOfPart(part: unknown): string {
  const type = typeof part;
  if (type === "string" || type === "bigint" || (type === "number" && !Number.isNaN(part))) return type;
  const given = Object(part) === part ? "an object" : String(part);
  throw new TypeError(`a table's key must be a string, a number, a bigint or an array of these, not ${given}`);
}

/** A total order. Arrays compare part by part, and parts of different types by the names of the types. */
function compare(a: Key, b: Key): number {
  if (typeof a !== "object" || typeof b !== "object") {
    if (a === b) return 0;
    return (typeof a === typeof b ? a < b : typeof a < typeof b) ? -1 : 1;
  }
  for (let at = 0; at < a.length && at < b.length; at++) if (a[at] !== b[at]) return compare(a[at]!, b[at]!);
  return a.length - b.length;
}

/** -0 becomes 0. The codec refuses a bigint that no snapshot could hold, and detaches a substring from its source. */
function copyOf(key: Key): Key {
  if (typeof key === "object") return key.map(copyOf) as KeyPart[];
  return typeof key === "number" ? key + 0 : (decodeValue(encodeShortLived(key)) as KeyPart);
}

function keyBytes(key: Key): number {
  if (typeof key === "object") return key.reduce<number>((sum, part) => sum + keyBytes(part), ARRAY_BYTES);
  return measureLeaf(key);
}

function rowBytes(row: Packed | undefined): number {
  return row === undefined ? 0 : row.length + (typeof row === "string" ? SHORT_ROW_BYTES : LONG_ROW_BYTES);
}
