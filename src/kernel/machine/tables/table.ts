/**
 * Provides `Table`, the sorted map in which a user's machine stores its records.
 * @module
 */
import { nansWritten } from "../../protocol/codec/bytes.ts";
import { encodeStored } from "../../protocol/codec/stored.ts";
import { runningHandler } from "../handlers/running-handler.ts";
import { entryOf, type IndexFunction, isGenerator, partsIn } from "../indexes/table-index.ts";
import { TableIndexes } from "../indexes/table-indexes.ts";
import { type BoundKind, checkBound, checkUpperEnd } from "./bounds.ts";
import { type Key as AnyKey, checkKey, compareKeys, endOfPrefix, isKeyPart, type KeyPart } from "./keys.ts";
import { type Direction, type Packed, pack, Rows, unpack } from "./rows.ts";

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

/** An iterator with JavaScript's helpers, such as `take` and `toArray`. Its `next().value` has the type `any`. */
// biome-ignore lint/suspicious/noExplicitAny: programs read `next().value` without testing `done`
export type Scan<Item> = IteratorObject<Item, any>;

/** An array of parts, or any of its beginnings. For `[room, time]`, that is also `[room]` and `[]`. */
export type KeyPrefix<Parts> = Parts extends readonly unknown[]
  ? Parts extends readonly [...infer Rest, unknown]
    ? Readonly<Parts> | KeyPrefix<Rest>
    : Readonly<Parts> | readonly []
  : never;

/**
 * Gives the parts under which an index lists a row, or `undefined` to leave the row out. It must depend on the row and
 * its key alone.
 *
 * Inside the function, reading the clock or calling `Math.random()` throws. For a `Date` in a row, return its
 * `getTime()`. If the function throws or returns anything else, `set` throws a `TypeError` and stores nothing. Write
 * the result `as const`, and the compiler checks the parts that you pass to `by`.
 *
 * A generator function lists the row under all the parts that it yields. Equal parts count once, and `set` throws a
 * `TypeError` for a row with more than 1,000 entries.
 *
 * @example
 * ```ts
 * function* byLabel(issue: { labels: readonly string[] }) {
 *   for (const label of issue.labels) yield [label] as const;
 * }
 * ```
 */
export type IndexOf<Row, Parts = readonly (string | number | bigint)[], Key = never> =
  ((row: Row, key: Key) => Parts | undefined) | ((row: ReadonlyRow<Row>, key: Key) => Parts | undefined);

/**
 * The options of `prefix`, `between` and `by`. A page that is read with `after` and `through` keeps its ends while rows
 * come and go, so the next page begins after its `through`.
 *
 * A cursor or a bound whose parts have other types than the keys', or a cursor that is too short, throws a `TypeError`.
 * An infinite number fits any part, and stands for the parts after it too.
 */
export interface ScanOptions<Position> {
  /**
   * Gives the same entries in descending order.
   * @default false
   */
  readonly reverse?: boolean | undefined;
  /**
   * Leaves out the entries up to and including this one, in the scan's order. It need not exist any more.
   * @default none
   */
  readonly after?: Position | undefined;
  /**
   * Leaves out the entries that follow this one, in the scan's order. It need not exist any more.
   * @default none
   */
  readonly through?: Position | undefined;
}

/** The options of `by`. `after` and `through` are all parts of a row, followed by its key. */
export interface IndexScanOptions<Parts extends readonly unknown[], Key> extends ScanOptions<readonly [...Parts, Key]> {
  /**
   * Starts at the rows whose parts begin with these, or else at the next ones in the scan's order. Not with `after`.
   * @default none
   */
  readonly from?: KeyPrefix<Parts> | undefined;
}

/** Not a private field, because a machine and its node may have loaded different copies of this package. */
const ROWS: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.Table.rows");
const INDEXES: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.Table.indexes");
/** The option of a scan that holds a `PageRange`. As a symbol, it never replaces the scan's own options in a spread. */
export const PAGE_RANGE: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.Table.pageRange");

/** Narrows a scan to one page. A caller chooses these cursors, so they never widen the scan. */
export interface PageRange {
  readonly after: unknown;
  readonly through: unknown;
  /** Gets the cursor and direction of each entry that the scan reaches. */
  readonly onEntry: ((position: unknown, isReversed: boolean) => void) | undefined;
}

type Cursors = [after?: AnyKey | undefined, through?: AnyKey | undefined];

/**
 * A sorted map for a field of a machine's state. It suits a large state, because a snapshot saves it in slices.
 * The state's other fields are plain data of at most 16 KiB together.
 *
 * A row is plain data. `set` stores a copy and `get` returns one, so change a row by calling `set`. A command that
 * changes a row and does not store it fails. The keys of a table are all strings, all numbers, all bigints, or
 * all arrays of these, which are ordered part by part.
 *
 * A handler cannot return a table. To return its rows, write `[...table.values()]`.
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
  readonly #indexes: TableIndexes;

  /** The table begins with `entries`, such as those of a `Map`, or empty. Copying a table takes constant time. */
  constructor(entries: Table<Key, Row> | Iterable<readonly [Key, Row | ReadonlyRow<Row>]> = []) {
    if (new.target !== Table) throw new TypeError("Table cannot be extended, because a restart restores a plain Table");
    if (typeof entries?.[Symbol.iterator] !== "function")
      throw new TypeError("new Table takes [key, row] pairs, such as a Map or the result of Object.entries");
    const source = rowsOf(entries);
    this.#rows = source?.fork() ?? new Rows();
    this.#indexes = new TableIndexes(this.#rows, indexesOf(entries));
    const asMap = (): unknown => new Map(this);
    Object.defineProperties(this, {
      [ROWS]: { value: this.#rows },
      [INDEXES]: { value: this.#indexes },
      // Without these, a test's deep comparison would find all tables equal, and a log would show them empty.
      contents: { get: asMap, enumerable: true },
      [Symbol.for("nodejs.util.inspect.custom")]: { value: asMap },
    });
    if (source === undefined) for (const [key, row] of entries) this.set(key, row);
    // Make `table[key] = row` throw, because no snapshot would contain that row.
    Object.preventExtensions(this);
  }

  /** Makes `instanceof` true for a table of any copy of this package, such as that in the node's thread. */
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
   * Stores a copy of the row. Of a getter, the copy has only the current value.
   *
   * A `Buffer`, an object without a prototype and an array's empty slots are stored as they are. A call's result
   * carries them as a `Uint8Array`, an ordinary object and `undefined`. Empty slots are limited, so use a `Map` for ids
   * that may be far apart.
   * @throws {ViewstampError} `InvalidInput` if the row is not plain data
   * @throws {TypeError} for an invalid key, if the function of an index fails, and in a query
   */
  set(key: Key, row: Row | ReadonlyRow<Row>): this {
    const running = runningHandler();
    const { rows } = running;
    const nans = nansWritten();
    const stored = pack(encodeStored(rows === undefined ? row : rows.encodable(row), running));
    if (nansWritten() !== nans) running.checkNaN?.(this, key, stored);
    this.#indexes.write(key, stored);
    rows?.wrote(this, key, row, stored);
    return this;
  }

  /** Deletes a row, and returns whether the table had it. */
  delete(key: Key): boolean {
    const wasPresent = this.#indexes.write(key, undefined);
    runningHandler().rows?.wrote(this, key, undefined, undefined);
    return wasPresent;
  }

  /** Deletes every row. */
  clear(): void {
    this.#indexes.clear();
    runningHandler().rows?.cleared(this);
  }

  /**
   * Iterates over `[key, row]` pairs in ascending order, starting at the first key that is not before `from`. So does
   * `for … of` on the table. The loop may change the table, and then continues with the next key that the table has.
   */
  entries(from?: Key | Partial<Key>): Scan<[Key, ReadonlyRow<Row>]> {
    return copies(this, this.#rows.scan("entries", this.#start(from)));
  }

  /**
   * Like `entries`, in descending order, starting at the last key that is not after `from`. For keys that are arrays,
   * a prefix such as `["ada"]` starts at the last key that begins with it.
   */
  reversed(from?: Key | Partial<Key>): Scan<[Key, ReadonlyRow<Row>]> {
    const isPrefix = Array.isArray(from) && !runningHandler().isLenient;
    return copies(this, this.#rows.scan("reversed", this.#start(from), isPrefix));
  }

  /**
   * Iterates like `entries` over exactly the keys that begin with these parts. The keys must be arrays.
   *
   * A cursor or `parts` whose types do not fit the stored keys throws a `TypeError`, as does a short cursor.
   *
   * @example
   * ```ts
   * const messages = new Table<[room: string, time: number], string>();
   * const newest = messages.prefix(["lobby"], { reverse: true }).take(20).toArray();
   * ```
   */
  prefix(parts: KeyPrefix<Key>, options?: ScanOptions<Key>): IteratorObject<[Key, ReadonlyRow<Row>], undefined> {
    const own = partsArgument(this.#rows, parts, "parts", "the parts of prefix");
    const direction = directionOf("prefix", options);
    return copies(this, reported(this.#rows.scan(direction, own, true, own, ...this.#cursors(options)), options));
  }

  /**
   * Iterates like `entries` over exactly the keys from `from` through `to`. `from` is the lower end, also in reverse.
   * @throws {TypeError} if `to` is no key of the table, but the beginning of one; use `prefix` for those keys
   * @throws {TypeError} if the types of an end or a cursor do not fit the stored keys. An infinite number fits any
   * part.
   */
  between(from: Key, to: Key, options?: ScanOptions<Key>): IteratorObject<[Key, ReadonlyRow<Row>], undefined> {
    const low = fitting(this.#rows, keyArgument(from), "end", "the lower end of between");
    const high = fitting(this.#rows, keyArgument(to), "end", "the upper end of between");
    if (!runningHandler().takesAnyBound) checkUpperEnd(this.#rows, high);
    const direction = directionOf("between", options);
    const [start, end] = direction === "entries" ? [low, high] : [high, low];
    return copies(this, reported(this.#rows.scan(direction, start, false, end, ...this.#cursors(options)), options));
  }

  /**
   * Iterates over the rows whose parts in an index begin with `parts`, ordered by their parts and then by their keys.
   *
   * The loop may change the table. It visits the rows that matched when it began, in the order that they had then, so it
   * meets no row twice and no added row. It gets each row with its current contents, and skips one that has been deleted
   * or no longer matches. A nested loop begins with the table as it is then.
   *
   * The options `after` and `through` are all parts of a row, followed by its key. A cursor or `parts` whose types or
   * length do not fit the index throws a `TypeError`.
   *
   * `index` must be one of the table's functions in the machine's `indexes`. A table that is not in a running machine's
   * state, as in `migrate` or a unit test, accepts any function, and indexes its rows on first use.
   * @throws {TypeError} while the function fails for a stored row, as it can after an edit; delete or replace that row
   */
  by<Parts extends readonly (string | number | bigint)[]>(
    index: IndexOf<Row, Parts, Key>,
    parts?: NoInfer<KeyPrefix<Parts>>,
    options?: NoInfer<IndexScanOptions<Parts, Key>>,
  ): IteratorObject<[Key, ReadonlyRow<Row>], undefined>;
  /**
   * For a generator function, gives `[key, row, parts]` once for each matching entry, so a row can come several times.
   * A loop that changes the table skips an entry that its row no longer has. An entry's cursor is `[...parts, key]`.
   */
  by<Parts extends readonly (string | number | bigint)[]>(
    index: IndexOf<Row, Generator<Parts, void>, Key>,
    parts?: NoInfer<KeyPrefix<Parts>>,
    options?: NoInfer<IndexScanOptions<Parts, Key>>,
  ): IteratorObject<[Key, ReadonlyRow<Row>, Parts], undefined>;
  by(index: IndexFunction, parts?: unknown, options?: ScanOptions<unknown>): IteratorObject<unknown, undefined> {
    if (typeof index !== "function") throw new TypeError("by takes a function of the machine's indexes, not its name");
    const direction = directionOf("by", options);
    const entries = this.#indexes.entriesOf(index);
    const own = parts === undefined ? [] : partsArgument(entries, parts, "parts", "the parts of by");
    const [after, through] = withinPage(
      [positionOf(entries, direction, options), entryArgument(entries, options?.through, "the option through of by")],
      options,
      (cursor) => entryArgument(entries, cursor, "the cursor of a page"),
    );
    const found = reported(this.#indexes.scan(index, { direction, parts: own, after, through }), options);
    if (!isGenerator(index)) return copies(this, found);
    return found.map(([key, row, entry]) => [copyOf(key), watched(this, key, row), partsIn(entry)]);
  }

  /** The keys of `entries(from)`. */
  *keys(from?: Key | Partial<Key>): Scan<Key> {
    for (const [key] of this.#rows.scan("entries", this.#start(from))) yield copyOf(key as Key);
  }

  /** The rows of `entries(from)`. */
  *values(from?: Key | Partial<Key>): Scan<ReadonlyRow<Row>> {
    for (const [, row] of this.entries(from)) yield row;
  }

  /** Iterates over all entries, like `entries()`. */
  [Symbol.iterator](): Scan<[Key, ReadonlyRow<Row>]> {
    return this.entries();
  }

  /** Iterates in order over the current entries, unaffected by later changes. */
  snapshot(): Scan<[Key, ReadonlyRow<Row>]> {
    return copies(this, this.#rows.snapshot());
  }

  /** Checks only an array key here. `Rows.scan` rejects any invalid key. */
  #start(from: unknown): AnyKey | undefined {
    const own = copyOf(from as AnyKey | undefined);
    return Array.isArray(own) && own.every(isKeyPart) ? fitting(this.#rows, own, "end", "the start of a scan") : own;
  }

  #cursors(options: ScanOptions<unknown> | undefined): Cursors {
    if (options === undefined) return [];
    const cursor = (key: unknown, what: string): AnyKey | undefined =>
      key === undefined ? undefined : fitting(this.#rows, keyArgument(key), "cursor", what);
    const own: Cursors = [cursor(options.after, "the option after"), cursor(options.through, "the option through")];
    return withinPage(own, options, (key) => cursor(key, "the cursor of a page"));
  }
}

/** `undefined` unless the value is a table. */
export function rowsOf(value: unknown): Rows | undefined {
  return typeof value === "object" ? (value as { [ROWS]?: Rows } | null)?.[ROWS] : undefined;
}

/** `undefined` unless the value is a table, or if it comes from an older copy of this package without indexes. */
export function indexesOf(value: object): TableIndexes | undefined {
  return (value as { [INDEXES]?: TableIndexes })[INDEXES];
}

function keyArgument(key: unknown): AnyKey {
  checkKey(key);
  return copyOf(key as AnyKey);
}

function fitting<Bound extends AnyKey>(rows: Rows, bound: Bound, kind: BoundKind, what: string): Bound {
  if (!runningHandler().takesAnyBound) checkBound(rows, bound, kind, what);
  return bound;
}

function partsArgument(rows: Rows, parts: unknown, kind: BoundKind, what: string): KeyPart[] {
  if (!Array.isArray(parts)) throw new TypeError(`${what} must be an array, such as ["ada"]`);
  return fitting(rows, keyArgument(parts) as KeyPart[], kind, what);
}

/** Also checks the options' names, because a misspelt one would give other entries. */
function directionOf(method: "prefix" | "between" | "by", options: ScanOptions<unknown> | undefined): Direction {
  if (options === undefined) return "entries";
  const known = method === "by" ? ["reverse", "after", "through", "from"] : ["reverse", "after", "through"];
  const isObject = typeof options === "object" && options !== null;
  if (!isObject || Object.keys(options).some((name) => !known.includes(name)))
    throw new TypeError(`the options of ${method} must be an object with any of ${known.join(", ")}`);
  const { reverse = false } = options;
  if (typeof reverse !== "boolean") throw new TypeError(`the option reverse of ${method} must be true or false`);
  return reverse ? "reversed" : "entries";
}

/** Returns the position after which an index scan begins. `from` is inclusive, as no entry equals its bare parts. */
function positionOf(
  entries: Rows,
  direction: Direction,
  { from, after }: { from?: unknown; after?: unknown } = {},
): AnyKey | undefined {
  if (from === undefined) return entryArgument(entries, after, "the option after of by");
  if (after !== undefined) throw new TypeError("by takes only one of the options from and after");
  const parts = partsArgument(entries, from, "end", "the option from of by");
  return direction === "entries" ? parts : endOfPrefix(parts);
}

function entryArgument(entries: Rows, cursor: unknown, what: string): AnyKey | undefined {
  if (cursor === undefined) return undefined;
  if (!Array.isArray(cursor) || cursor.length === 0)
    throw new TypeError(`${what} must be the parts of a row followed by its key, such as ["ada", 7]`);
  const entry = entryOf(keyArgument(cursor.slice(0, -1)) as KeyPart[], keyArgument(cursor.at(-1)));
  return fitting(entries, entry, "cursor", what);
}

function pageRangeOf(options: object | undefined): PageRange | undefined {
  return options && Reflect.get(options, PAGE_RANGE);
}

/** Returns the cursors of what both the scan's `own` cursors and its page cover. */
function withinPage(
  own: Cursors,
  options: ScanOptions<unknown> | undefined,
  keyOf: (cursor: unknown) => AnyKey | undefined,
): Cursors {
  const page = pageRangeOf(options);
  if (page === undefined) return own;
  const inOrder = (...keys: (AnyKey | undefined)[]): AnyKey[] =>
    keys.filter((key) => key !== undefined).sort((a, b) => (options!.reverse ? compareKeys(b, a) : compareKeys(a, b)));
  return [inOrder(own[0], keyOf(page.after)).at(-1), inOrder(own[1], keyOf(page.through))[0]];
}

/** Tells the scan's page, if it has one, of each entry that the scan reaches. */
function reported<Found extends [key: AnyKey, row: Packed, entry?: AnyKey]>(
  scan: IteratorObject<Found, undefined>,
  options: object | undefined,
): IteratorObject<Found, undefined> {
  const report = pageRangeOf(options)?.onEntry;
  if (report === undefined) return scan;
  return scan.map((found) => {
    const [key, , entry] = found;
    report(entry === undefined ? key : [...partsIn(entry), key], Reflect.get(options!, "reverse") === true);
    return found;
  });
}

function* copies<Key, Row>(
  table: object,
  entries: Iterable<[AnyKey, Packed, ...unknown[]]>,
): Generator<[Key, Row], undefined> {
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
