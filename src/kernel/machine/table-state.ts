/**
 * A state that has tables among its fields (docs/internals/disk-format.md#tables). Each handler gets its own object,
 * with the tables and a copy of the other fields. What it does to that object counts only if it is committed.
 * @module
 */
import { badMessage, Reader, Writer } from "../protocol/codec/bytes.ts";
import { decodeStored, encodeStored } from "../protocol/codec/stored.ts";
import { readValue, writeValue } from "../protocol/codec/values.ts";
import type { TableDigests } from "../protocol/machine.ts";
import { crc32 } from "../util/crc32.ts";
import { mixed } from "../util/digests.ts";
import type { Gauge, StateRestoration } from "./definition.ts";
import { rowsOf, Table } from "./table.ts";
import { type Key, pack, type Rows } from "./table-rows.ts";

/**
 * Every step copies the fields. The limit decides whether a command succeeds, so a change needs a new feature level.
 */
export const MAX_FIELD_BYTES: number = 16 * 1024;

/** The first value of a snapshot. */
export const TABLES_FORMAT: string = "tables 1";
/** The same, but its rows and fields may have the marks of feature level 7. */
export const MARKED_TABLES_FORMAT: string = "tables 2";

/** Replicas compare digests of the slices, so this is part of the format. */
const SLICE_BYTES = 16 * 1024;

type Fields = Record<string, unknown>;

interface TableField {
  readonly name: string;
  readonly table: Table<Key, unknown>;
  readonly rows: Rows;
}

/** The fields that hold a table. Runs no getter, because a state without tables may have any. */
export function tableNames(state: object): readonly string[] {
  if (Symbol.iterator in state) return [];
  return Object.keys(state).filter((name) => rowsOf(Object.getOwnPropertyDescriptor(state, name)?.value) !== undefined);
}

export function hasTables(state: object): boolean {
  return tableNames(state).length > 0;
}

export class TableState {
  #tables: readonly TableField[] = [];
  /** The encoded state with `null` for each table, which keeps the order of the fields. */
  #fields!: Uint8Array;

  /** @throws like `commit` */
  constructor(state: object, keepsKinds: boolean) {
    const prototype: unknown = Object.getPrototypeOf(state);
    if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
      throw new TypeError("a state with tables must be a plain object, not an instance of a class");
    // With copies, a table that `init` returns every time is not shared between states.
    this.commit(withCopiedTables(state), keepsKinds);
  }

  get bytes(): number {
    return this.#tables.reduce((sum, { rows }) => sum + rows.bytes, this.#fields.length);
  }

  get names(): readonly string[] {
    return this.#tables.map(({ name }) => name);
  }

  digests(machine: string): TableDigests {
    return this.#tables.map(({ name, rows }) => [`${machine}.${name}`, rows.digest]);
  }

  /** Of the fields and all rows. */
  get digest(): number {
    return this.#tables.reduce((digest, { rows }) => mixed(digest, rows.digest), crc32(this.#fields));
  }

  get gauge(): Gauge {
    return { name: "field_bytes", value: this.#fields.length, limit: MAX_FIELD_BYTES };
  }

  /** The state for a handler. Its tables are read-only outside a transaction. */
  view(): Fields {
    const state = decodeStored(this.#fields) as Fields;
    for (const { name, table } of this.#tables) state[name] = table;
    return state;
  }

  /** A copy that may be changed freely. The time does not depend on the number of rows. */
  copy(): object {
    return withCopiedTables(this.view());
  }

  begin(): void {
    for (const { rows } of this.#tables) rows.begin();
  }

  /** Makes a view the state. @throws if no snapshot could restore it, and then commits nothing */
  commit(view: object, keepsKinds: boolean): void {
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
    const encoded = encodeStored(fields, keepsKinds);
    if (encoded.length > MAX_FIELD_BYTES)
      throw new RangeError(
        `the state's fields besides its tables take ${encoded.length} bytes, but at most ${MAX_FIELD_BYTES} are allowed; keep data that grows in a Table`,
      );
    for (const { rows } of tables) rows.commit();
    this.#tables = tables;
    this.#fields = encoded;
  }

  rollBack(): void {
    for (const { rows } of this.#tables) rows.rollBack();
  }

  /** The format, the fields, and then for each table its name and its slices. */
  *snapshot(keepsKinds: boolean): Generator<unknown> {
    const fields = this.#fields;
    const tables = this.#tables.map(({ name, rows }) => ({ name, entries: rows.snapshot() }));
    yield keepsKinds ? MARKED_TABLES_FORMAT : TABLES_FORMAT;
    yield fields;
    const slice = new Writer();
    for (const { name, entries } of tables) {
      yield name;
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

function withCopiedTables(state: object): object {
  const copied = Object.entries(state).map(([name, value]) => [name, rowsOf(value) ? new Table(value) : value]);
  return withPrototypeOf(state, Object.fromEntries(copied));
}

function withPrototypeOf(original: object, copy: Fields): Fields {
  return Object.getPrototypeOf(original) === null ? Object.setPrototypeOf(copy, null) : copy;
}

/** Takes the values of a snapshot that follow its format. */
export class TableRestoration implements StateRestoration<TableState> {
  #state: Fields | undefined;
  #rows: Rows | undefined;

  chunk(value: unknown): void {
    if (typeof value === "string" && this.#state?.[value] === null) {
      this.#state[value] = new Table();
      this.#rows = rowsOf(this.#state[value]);
    } else if (value instanceof Uint8Array && this.#state === undefined) {
      this.#state = Object(decodeStored(value));
    } else if (value instanceof Uint8Array && this.#rows !== undefined) {
      for (const slice = new Reader(value); slice.left > 0;)
        this.#rows.load(readValue(slice) as Key, pack(slice.block()));
    } else throw badMessage("a slice of a table's snapshot is malformed");
  }

  finish(): TableState {
    if (this.#state === undefined) throw badMessage("the snapshot has no state");
    // Decoded fields have only the kinds that their marks gave them.
    return new TableState(this.#state, true);
  }
}
