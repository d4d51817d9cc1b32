/**
 * `Table`, the sorted map in which a user's machine keeps its records.
 * @module
 */
import { encodeStored } from "../protocol/codec/stored.ts";
import { runningHandler } from "./running-handler.ts";
import { type Key as AnyKey, type Packed, pack, Rows, unpack } from "./table-rows.ts";

/**
 * A row as a `Table` returns it. It is a copy, so a change at any depth would be lost, and assigning to it does not
 * compile.
 */
export type ReadonlyRow<Row> = Row extends string | number | bigint | boolean | null | undefined
  ? Row
  : Row extends Date
    ? Row & { readonly [Setter in keyof Date & `set${string}`]: never }
    : Row extends Uint8Array
      ? Readonly<Row> & { readonly [Method in "set" | "fill" | "sort" | "reverse" | "copyWithin"]: never }
      : Row extends ReadonlyMap<infer Key, infer Value>
        ? ReadonlyMap<ReadonlyRow<Key>, ReadonlyRow<Value>>
        : Row extends ReadonlySet<infer Member>
          ? ReadonlySet<ReadonlyRow<Member>>
          : Row extends readonly (infer Item)[]
            ? Item[] extends Row
              ? readonly ReadonlyRow<Item>[]
              : { readonly [Index in keyof Row]: ReadonlyRow<Row[Index]> }
            : Row extends object
              ? { readonly [Field in keyof Row]: ReadonlyRow<Row[Field]> }
              : Row;

/** Not a private field, because a machine and its node may have loaded different copies of this package. */
const ROWS: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.Table.rows");

/**
 * A sorted map for a field of a machine's state. It suits a large state, because a snapshot saves it in slices.
 * The state's other fields are plain data of at most 16 KiB together.
 *
 * A row is plain data. `set` stores a copy and `get` returns one, so change a row by calling `set`. A command that
 * changes a row and does not store it fails. The keys of a table are all strings, all numbers, all bigints, or
 * all arrays of these, which are ordered part by part.
 *
 * @example
 * ```ts
 * const accounts = new Table<string, { cents: number }>();
 * accounts.set("ada", { cents: 100 });
 * for (const [name, { cents }] of accounts) accounts.set(name, { cents: cents + 1 });
 * ```
 */
export class Table<Key extends string | number | bigint | readonly (string | number | bigint)[], Row> {
  readonly #rows: Rows;

  /** A table with these entries, such as those of a `Map`. Copying another table takes constant time. */
  constructor(entries: Table<Key, Row> | Iterable<readonly [Key, Row | ReadonlyRow<Row>]> = []) {
    if (new.target !== Table) throw new TypeError("Table cannot be extended, because a restart restores a plain Table");
    if (typeof entries?.[Symbol.iterator] !== "function")
      throw new TypeError("new Table takes [key, row] pairs, such as a Map or the result of Object.entries");
    const source = rowsOf(entries);
    this.#rows = source?.fork() ?? new Rows();
    const asMap = (): unknown => new Map(this);
    Object.defineProperties(this, {
      [ROWS]: { value: this.#rows },
      // Without these, a test's deep comparison would find all tables equal, and a log would show them empty.
      contents: { get: asMap, enumerable: true },
      [Symbol.for("nodejs.util.inspect.custom")]: { value: asMap },
    });
    if (source === undefined) for (const [key, row] of entries) this.set(key, row);
    // No snapshot would hold what `table[key] = row` stores.
    Object.preventExtensions(this);
  }

  /** Makes `instanceof` hold for a table of any copy of this package, such as that in the node's thread. */
  static [Symbol.hasInstance](value: unknown): boolean {
    return rowsOf(value) !== undefined;
  }

  /** The number of rows. */
  get size(): number {
    return this.#rows.size;
  }

  /** A copy of the key's row, or `undefined` if the table lacks it. */
  get(key: Key): ReadonlyRow<Row> | undefined {
    const row = this.#rows.get(key);
    return watched(this, key, row) as ReadonlyRow<Row> | undefined;
  }

  /** Whether the table has the key. */
  has(key: Key): boolean {
    const isPresent = this.#rows.get(key) !== undefined;
    runningHandler().rows?.read(this, key, undefined, undefined);
    return isPresent;
  }

  /**
   * Stores a copy of the row.
   * @throws {ViewstampError} `InvalidInput` if the row is not plain data
   * @throws {TypeError} for an invalid key, and in a query
   */
  set(key: Key, row: Row | ReadonlyRow<Row>): this {
    const { rows, keepsKinds } = runningHandler();
    const stored = pack(encodeStored(rows === undefined ? row : rows.encodable(row), keepsKinds));
    this.#rows.write(key, stored);
    rows?.wrote(this, key, row, stored);
    return this;
  }

  /** Deletes a row, and returns whether the table had it. */
  delete(key: Key): boolean {
    const wasPresent = this.#rows.write(key, undefined);
    runningHandler().rows?.wrote(this, key, undefined, undefined);
    return wasPresent;
  }

  /** Deletes every row. */
  clear(): void {
    this.#rows.clear();
    runningHandler().rows?.cleared(this);
  }

  /**
   * Iterates in order, starting at the first key that is not before `from`. The loop may change the table, and then
   * continues with the next key that the table has.
   */
  entries(from?: Key | Partial<Key>): IterableIterator<[Key, ReadonlyRow<Row>]> {
    return copies(this, this.#rows.scan("entries", copyOf(from as Key | undefined)));
  }

  /**
   * Like `entries`, in descending order, starting at the last key that is not after `from`. For keys that are arrays,
   * a prefix such as `["ada"]` starts at the last key that begins with it.
   */
  reversed(from?: Key | Partial<Key>): IterableIterator<[Key, ReadonlyRow<Row>]> {
    const isPrefix = Array.isArray(from) && !runningHandler().isLenient;
    return copies(this, this.#rows.scan("reversed", copyOf(from as Key | undefined), isPrefix));
  }

  /** The keys of `entries(from)`. */
  *keys(from?: Key | Partial<Key>): IterableIterator<Key> {
    for (const [key] of this.#rows.scan("entries", copyOf(from as Key | undefined))) yield copyOf(key as Key);
  }

  /** The rows of `entries(from)`. */
  *values(from?: Key | Partial<Key>): IterableIterator<ReadonlyRow<Row>> {
    for (const [, row] of this.entries(from)) yield row;
  }

  /** Iterates over all entries, like `entries()`. */
  [Symbol.iterator](): IterableIterator<[Key, ReadonlyRow<Row>]> {
    return this.entries();
  }

  /** Iterates in order over the current entries, unaffected by later changes. */
  snapshot(): IterableIterator<[Key, ReadonlyRow<Row>]> {
    return copies(this, this.#rows.snapshot());
  }
}

/** `undefined` unless the value is a table. */
export function rowsOf(value: unknown): Rows | undefined {
  return typeof value === "object" ? (value as { [ROWS]?: Rows } | null)?.[ROWS] : undefined;
}

function* copies<Key, Row>(table: object, entries: Iterable<[AnyKey, Packed]>): Generator<[Key, Row]> {
  for (const [key, row] of entries) yield [copyOf(key as Key), watched(table, key, row) as Row];
}

/** Decodes a row, and lets the running handler's check watch the copy. */
function watched(table: object, key: AnyKey, stored: Packed | undefined): unknown {
  const copy = stored === undefined ? undefined : unpack(stored);
  const { rows } = runningHandler();
  return rows === undefined ? copy : rows.read(table, key, copy, stored);
}

function copyOf<Key>(key: Key): Key {
  return Array.isArray(key) ? (key.slice() as Key) : key;
}
