/**
 * Tracks the keys and ranges that each live query has read in one table or index
 * (docs/internals/machines.md#live-queries). A write that overlaps a recorded read marks the query as stale. It also
 * removes that record, so further writes spend no time on it.
 * @module
 */

import { compareKeys, type Key, type KeyPart, kindOfKey } from "../tables/keys.ts";
import type { Rows, RowsWatcher } from "../tables/rows.ts";
import { type KeyRange, KeyRanges, type RangeNode } from "./key-ranges.ts";

/** One read by a query. For the kind `key`, the key is in `low`. An array key is recorded as a `range` instead. */
export interface Read<Query> extends KeyRange {
  readonly table: TableReaders<Query>;
  readonly kind: "key" | "range" | "size" | "shape" | "all";
  /** `low` or `high`, if that end is exclusive. */
  except: Key | undefined;
  /** `query` and `node` are set while the read is in the table's interval tree. */
  query: Query | undefined;
  node: RangeNode<Read<Query>> | undefined;
}

/** What the tables of one machine share. */
export interface ReadersOwner<Query> {
  /** The reads of the query that is running; `undefined` while none is. */
  readonly recording: Read<Query>[] | undefined;
  /** The queries that must be executed again, because something that they read has been written. */
  readonly stale: Set<Query>;
}

/** After this many reads, each further read of a query counts as a read of the whole table. */
const MAX_READS = 1024;
/** Limits on the recorded shapes of bounds (see `shapeOf`). Beyond them, a query counts as reading the whole table. */
const MAX_SHAPES = 64;
const MAX_SHAPE_LENGTH = 64;

export class TableReaders<Query> implements RowsWatcher {
  readonly #owner: ReadersOwner<Query>;
  readonly #ofKey: Map<KeyPart, Set<Query>> = new Map();
  readonly #ofRange: KeyRanges<Read<Query>> = new KeyRanges();
  readonly #ofSize: Set<Query> = new Set();
  readonly #ofShape: Set<Query> = new Set();
  readonly #ofAll: Set<Query> = new Set();
  /** The types of the keys that were read. A row with a key of another type would make those reads throw. */
  readonly #keyTypes: Set<string> = new Set();
  /** The shapes of the bounds that were read. Those reads may throw once the table has a shape that they do not fit. */
  readonly #boundShapes: Set<string> = new Set();
  /** What the open transaction has written. */
  #written: Key[] | "all" = [];
  #size: number;
  /** `Rows.shape` after the last write. Tracked only while `#boundShapes` is not empty. */
  #shape: string | undefined;
  /** The last recording that has read this table whole, and so needs no other read of it. */
  #wholeIn: Read<Query>[] | undefined;
  /** The last recording that has read this table's shape. */
  #shapeIn: Read<Query>[] | undefined;

  constructor(owner: ReadersOwner<Query>, size: number) {
    this.#owner = owner;
    this.#size = size;
  }

  usedKeyType(type: string): void {
    if (this.#owner.recording !== undefined) this.#keyTypes.add(type);
  }

  usedBound(shape: string): void {
    const { recording } = this.#owner;
    if (recording === undefined) return;
    // A bound is checked even if its scan never begins, and so may be the query's only read of this table.
    if (recording !== this.#shapeIn) this.#record("shape", undefined, undefined);
    this.#shapeIn = recording;
    if (this.#boundShapes.has(shape)) return;
    if (this.#boundShapes.size < MAX_SHAPES && shape.length <= MAX_SHAPE_LENGTH) this.#boundShapes.add(shape);
    else this.readAll();
  }

  readKey(key: Key): void {
    if (this.#owner.recording === undefined) return;
    if (typeof key !== "object") return void this.#record("key", key, undefined);
    const own = key.slice();
    this.#record("range", own, own);
  }

  readRange(low: Key | undefined, high: Key | undefined, except: Key | undefined): KeyRange | undefined {
    const read = this.#record("range", low, high);
    if (read !== undefined) read.except = except;
    return read;
  }

  readSize(): void {
    this.#record("size", undefined, undefined);
  }

  readAll(): void {
    this.#record("all", undefined, undefined);
  }

  #record(kind: Read<Query>["kind"], low: Key | undefined, high: Key | undefined): Read<Query> | undefined {
    const { recording } = this.#owner;
    if (recording === undefined || recording === this.#wholeIn) return undefined;
    if (kind === "all" || recording.length >= MAX_READS) {
      this.#wholeIn = recording;
      recording.push(this.wholeRead());
      return undefined;
    }
    const read: Read<Query> = { table: this, kind, low, high, except: undefined, query: undefined, node: undefined };
    recording.push(read);
    return read;
  }

  wholeRead(): Read<Query> {
    const none = undefined;
    return { table: this, kind: "all", low: none, high: none, except: none, query: none, node: none };
  }

  wrote(key: Key): void {
    if (this.#written !== "all") this.#written.push(key);
  }

  cleared(): void {
    this.#written = "all";
  }

  committed(size: number, rows?: Rows): void {
    const written = this.#written;
    if (written !== "all" && written.length === 0) return;
    this.#written = [];
    if (size !== this.#size) this.#report(this.#ofSize);
    this.#size = size;
    if (this.#hasOutgrownBounds(rows) || written === "all") return this.reportAll();
    this.#report(this.#ofAll);
    for (const key of written) this.#reportReadersOf(key);
  }

  #hasOutgrownBounds(rows: Rows | undefined): boolean {
    const before = this.#shape;
    const shape = (this.#shape = this.#boundShapes.size === 0 ? undefined : rows?.shape);
    return shape !== undefined && shape !== before && this.#boundShapes.values().some((one) => !shape.startsWith(one));
  }

  rolledBack(): void {
    this.#written = [];
  }

  reportAll(): void {
    for (const queries of [this.#ofSize, this.#ofShape, this.#ofAll, ...this.#ofKey.values()]) this.#report(queries);
    this.#ofKey.clear();
    this.#keyTypes.clear();
    this.#boundShapes.clear();
    for (const read of this.#ofRange.containing()) this.#reportRange(read);
  }

  #reportReadersOf(key: Key): void {
    if (this.#keyTypes.size > (this.#keyTypes.has(kindOfKey(key)) ? 1 : 0)) return this.reportAll();
    if (typeof key !== "object") this.#report(this.#ofKey.get(key));
    for (const read of this.#ofRange.containing(key))
      if (read.except === undefined || compareKeys(read.except, key) !== 0) this.#reportRange(read);
  }

  #report(queries: Set<Query> | undefined): void {
    if (queries === undefined || queries.size === 0) return;
    for (const query of queries) this.#owner.stale.add(query);
    queries.clear();
  }

  #reportRange(read: Read<Query>): void {
    this.#owner.stale.add(read.query!);
    this.remove(read, read.query!);
  }

  #readersOf(kind: "size" | "shape" | "all"): Set<Query> {
    return kind === "size" ? this.#ofSize : kind === "shape" ? this.#ofShape : this.#ofAll;
  }

  add(read: Read<Query>, query: Query): void {
    if (read.kind === "key") this.#ofKey.getOrInsertComputed(read.low as KeyPart, () => new Set()).add(query);
    else if (read.kind !== "range") this.#readersOf(read.kind).add(query);
    else {
      read.query = query;
      read.node = this.#ofRange.add(read, read);
    }
  }

  /** A write may have removed the read already. Call `prune` afterwards. */
  remove(read: Read<Query>, query: Query): void {
    if (read.kind === "key") this.#ofKey.get(read.low as KeyPart)?.delete(query);
    else if (read.kind !== "range") this.#readersOf(read.kind).delete(query);
    else if (read.node !== undefined) this.#ofRange.remove(read.node);
    read.node = undefined;
  }

  /** Deletes a key without readers. Not part of `remove`: queries usually read it again, and re-adding it is slow. */
  prune({ kind, low }: Read<Query>): void {
    if (kind === "key" && this.#ofKey.get(low as KeyPart)?.size === 0) this.#ofKey.delete(low as KeyPart);
  }
}
