/**
 * Represents a machine's state that has `Table`s among its fields, and writes its snapshot
 * (docs/internals/disk-format.md#tables). Each handler gets its own state object, with the tables and a copy of the
 * other fields. Its changes take effect only if it succeeds.
 * @module
 */
import { nansWritten, Writer } from "../../protocol/codec/bytes.ts";
import { decodeStored, encodeStored, type Keeping } from "../../protocol/codec/stored.ts";
import { writeValue } from "../../protocol/codec/values.ts";
import { crc32 } from "../../util/crc32.ts";
import { mixed } from "../../util/digests.ts";
import type { Gauge } from "../definitions/definition.ts";
import type { HandlerRules } from "../handlers/rules.ts";
import { type BuiltIndex, IndexBuild } from "../indexes/build.ts";
import {
  checkReadable,
  type Index,
  type IndexDefinition,
  type IndexFunction,
  isReadable,
} from "../indexes/table-index.ts";
import type { Key, Rows } from "./rows.ts";
import { indexesOf, rowsOf, Table } from "./table.ts";

/**
 * The most bytes that the fields other than tables may take, because every handler gets a copy of them. The limit
 * decides whether a command succeeds, so a change needs a new feature level.
 */
export const MAX_FIELD_BYTES: number = 16 * 1024;

/** The first value of a snapshot. */
const TABLES_FORMAT = "tables 1";
/** From feature level 7: rows and fields may contain a `Buffer` or an object without a prototype. */
const MARKED_TABLES_FORMAT = "tables 2";
/** From feature level 8: arrays may also have empty slots. */
const HOLEY_TABLES_FORMAT = "tables 3";

export function isTablesFormat(value: unknown): boolean {
  return value === TABLES_FORMAT || value === MARKED_TABLES_FORMAT || value === HOLEY_TABLES_FORMAT;
}

/** Replicas compare digests of the slices, so this size cannot change. */
const SLICE_BYTES = 16 * 1024;

type Fields = Record<string, unknown>;

/** `indexes` of a definition. */
export type DeclaredIndexes = Readonly<Record<string, Readonly<Record<string, IndexFunction>> | undefined>>;

/** Returns an earlier build of this index, if there is one, from which a new build can continue. */
export type IndexSource = (table: string, index: IndexDefinition) => BuiltIndex | undefined;

/** What a build does if the index function fails for a row: throw, or mark the index as unreadable. */
export type OnFailure = "throws" | "unreadable";

/** The rows of a table, or the hidden table that stores one of its indexes. */
export interface StoredTable {
  /** The table's field. */
  readonly name: string;
  readonly index?: string;
  readonly rows: Rows;
}

export interface TableField {
  readonly name: string;
  readonly table: Table<Key, unknown>;
  readonly rows: Rows;
}

/** Returns the names of the fields that are tables. Never runs a getter, which a state without tables may have. */
export function tableNames(state: object): readonly string[] {
  if (Symbol.iterator in state) return [];
  return Object.keys(state).filter((name) => rowsOf(Object.getOwnPropertyDescriptor(state, name)?.value) !== undefined);
}

export function hasTables(state: object): boolean {
  return tableNames(state).length > 0;
}

/** Returns a table's indexes sorted by name, so that the order of their declaration has no effect. */
export function indexesIn(declared: DeclaredIndexes, table: string): IndexDefinition[] {
  const functions = (Object.hasOwn(declared, table) && declared[table]) || {};
  return Object.keys(functions)
    .sort()
    .map((name) => ({ name, partsOf: functions[name]! }));
}

export function fullName({ name, index }: Omit<StoredTable, "rows">): string {
  return index === undefined ? name : `${name}.${index}`;
}

export class TableState {
  /** Called with each result of `view`. Set while the reads of live queries are tracked. */
  onView: ((view: Fields) => void) | undefined;
  #tables: readonly TableField[] = [];
  #stored: readonly StoredTable[] = [];
  /** `undefined` until `index` is called, which never happens for an intermediate state of a migration. */
  #declared: DeclaredIndexes | undefined;
  /** The encoded state with `null` for each table, which keeps the order of the fields. */
  #fields!: Uint8Array;

  /** @throws like `commit` */
  constructor(state: object, keeping: Keeping) {
    const prototype: unknown = Object.getPrototypeOf(state);
    if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
      throw new TypeError("a state with tables must be a plain object, not an instance of a class");
    // Copy the tables, in case `init` returns the same `Table` object every time.
    this.commit(withCopiedTables(state), keeping);
  }

  get bytes(): number {
    return this.#stored.reduce((sum, { rows }) => sum + rows.bytes, this.#fields.length);
  }

  /** Each commit replaces this array, and never modifies it. */
  get encodedFields(): Uint8Array {
    return this.#fields;
  }

  get names(): readonly string[] {
    return this.#tables.map(({ name }) => name);
  }

  get tables(): readonly TableField[] {
    return this.#tables;
  }

  /** Each table, followed by its indexes. It stays the same array until a table is added, removed or replaced. */
  get stored(): readonly StoredTable[] {
    return this.#stored;
  }

  /** Returns a digest of the fields and all rows. Below feature level 9, it includes the indexes. */
  digest({ derivesIndexes }: HandlerRules): number {
    let digest = crc32(this.#fields);
    for (const { rows } of derivesIndexes ? this.#tables : this.#stored) digest = mixed(digest, rows.digest);
    return digest;
  }

  get gauge(): Gauge {
    return { name: "field_bytes", value: this.#fields.length, limit: MAX_FIELD_BYTES };
  }

  /** The state for a handler. Its tables are read-only outside a transaction. */
  view(): Fields {
    const state = decodeStored(this.#fields) as Fields;
    for (const { name, table } of this.#tables) state[name] = table;
    this.onView?.(state);
    return state;
  }

  /** A copy that may be changed freely. The time does not depend on the number of rows. */
  copy(): object {
    return withCopiedTables(this.view());
  }

  /**
   * Builds the declared indexes of a new state, reusing what `source` or the tables already have.
   * @throws {TypeError} if the function of an index fails
   */
  index(declared: DeclaredIndexes, source?: IndexSource, onFailure?: OnFailure): this {
    const indexes = this.#tables.map((field) => completeIndexes(field, declared, source, onFailure));
    this.#declared = declared;
    this.#adopt(this.#tables, indexes);
    for (const { rows } of this.#stored) rows.commit();
    return this;
  }

  /** Sets the tables. `indexes[i]` replaces the indexes of `tables[i]`, unless it is `undefined`. */
  #adopt(tables: readonly TableField[], indexes: readonly (readonly Index[] | undefined)[]): void {
    for (const [at, own] of indexes.entries()) if (own !== undefined) indexesOf(tables[at]!.table)?.declare(own);
    this.#tables = tables;
    this.#stored = tables.flatMap(({ name, table, rows }) => [
      { name, rows },
      ...(indexesOf(table)?.declared ?? []).map(({ name: index, entries }) => ({ name, index, rows: entries })),
    ]);
  }

  begin(): void {
    for (const { rows } of this.#stored) rows.begin();
  }

  /** Stores a handler's view as the new state. @throws if it cannot be encoded, and then commits nothing */
  commit(view: object, keeping: Keeping, checkNaN?: (old: Uint8Array, fields: Uint8Array) => void): void {
    const fields: Fields = withPrototypeOf(view, { ...view });
    const tables: TableField[] = [];
    for (const name of Object.keys(fields)) {
      const rows = rowsOf(fields[name]);
      if (rows === undefined) continue;
      if (tables.some((other) => other.rows === rows))
        throw new TypeError(`the table in "${name}" is also in another field; copy it with new Table(table)`);
      tables.push({ name, table: fields[name] as TableField["table"], rows });
      fields[name] = null;
    }
    const nans = nansWritten();
    const encoded = encodeStored(fields, keeping);
    if (encoded.length > MAX_FIELD_BYTES)
      throw new RangeError(
        `the state's fields besides its tables take ${encoded.length} bytes, but at most ${MAX_FIELD_BYTES} are allowed; keep data that grows in a Table`,
      );
    if (nansWritten() !== nans) checkNaN?.(this.#fields, encoded);
    const before = this.#tables;
    if (tables.length !== before.length || tables.some((field, at) => !isSameField(field, before[at]!))) {
      const declared = this.#declared;
      const isNew = (field: TableField): boolean => !before.some((old) => isSameField(field, old));
      const indexes = tables.map((field) => (declared && isNew(field) ? completeIndexes(field, declared) : undefined));
      this.#adopt(tables, indexes);
    }
    for (const { rows } of this.#stored) rows.commit();
    this.#fields = encoded;
  }

  rollBack(): void {
    for (const { rows } of this.#stored) rows.rollBack();
  }

  /** The format, the fields, and then for each table and index its name and its slices. */
  *snapshot(keeping: Keeping): Generator<unknown> {
    const fields = this.#fields;
    const tables = this.#stored.map(({ name, index, rows }) => ({ name, index, entries: rows.snapshot() }));
    yield keeping.keepsHoles ? HOLEY_TABLES_FORMAT : keeping.keepsKinds ? MARKED_TABLES_FORMAT : TABLES_FORMAT;
    yield fields;
    const slice = new Writer();
    for (const { name, index, entries } of tables) {
      yield index === undefined ? name : [name, index];
      for (const [key, row] of entries) {
        writeValue(slice, key);
        slice.varuint(row.length);
        if (typeof row === "string") slice.latin1(row);
        else slice.bytes(row);
        if (slice.length < SLICE_BYTES) continue;
        yield slice.finish();
        slice.reset();
      }
      yield slice.finish();
      slice.reset();
    }
  }
}

function isSameField(a: TableField, b: TableField): boolean {
  return a.rows === b.rows && a.name === b.name;
}

/** Returns the table's declared indexes, fully built. Does not modify the table. */
function completeIndexes(
  { name, table, rows }: TableField,
  declared: DeclaredIndexes,
  source?: IndexSource,
  onFailure: OnFailure = "throws",
): Index[] {
  return indexesIn(declared, name).map((index) => {
    const kept = indexesOf(table)?.built().get(index.partsOf);
    const build = new IndexBuild(index, rows, source?.(name, index) ?? kept).complete();
    // Not `build.check`, whose result depends on `source`, which differs between replicas.
    if (onFailure === "throws" && (kept === undefined || isReadable(kept.entries))) checkReadable(build, rows);
    // Do not return the build itself: its `basis` would keep every old row in memory.
    return { ...index, entries: build.entries };
  });
}

function withCopiedTables(state: object): object {
  const copied = Object.entries(state).map(([name, value]) => [name, rowsOf(value) ? new Table(value) : value]);
  return withPrototypeOf(state, Object.fromEntries(copied));
}

function withPrototypeOf(original: object, copy: Fields): Fields {
  return Object.getPrototypeOf(original) === null ? Object.setPrototypeOf(copy, null) : copy;
}
