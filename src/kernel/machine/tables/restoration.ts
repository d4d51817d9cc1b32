/**
 * Restores a state with tables (docs/internals/disk-format.md#tables), and checks each stored index against its
 * function while the rows arrive. An index that differs or is missing is built from the rows, before any handler runs.
 * @module
 */
import { badMessage } from "../../protocol/codec/bytes.ts";
import { decodeStored, KEEPS_ALL } from "../../protocol/codec/stored.ts";
import { readValue } from "../../protocol/codec/values.ts";
import type { Parts } from "../definitions/parts.ts";
import { asIndexing } from "../handlers/handler-execution.ts";
import { IndexBuild } from "../indexes/build.ts";
import { IndexCheck } from "../indexes/check.ts";
import { checkReadable, emptyEntries, type IndexDefinition, type IndexFunction } from "../indexes/table-index.ts";
import { type Key, RowReader, type Rows } from "./rows.ts";
import { rowsOf, Table } from "./table.ts";
import { type IndexSource, indexesIn, TableState } from "./table-state.ts";

export interface Rebuilding {
  /** False below feature level 9, where indexes are hashed: building a missing one would make this replica differ. */
  readonly buildsMissing: boolean;
  /** `cause` is the part of the text that does not depend on the rows. */
  readonly log: (text: string, cause: string) => void;
}

interface RestoredIndex extends IndexDefinition {
  readonly table: string;
  readonly rows: Rows;
  readonly check: IndexCheck;
  entries: Rows | undefined;
}

/** Consumes the values of a snapshot that come after the format name. */
export class TableRestoration {
  readonly #parts: Parts;
  readonly #rebuilding: Rebuilding;
  #state: Record<string, unknown> | undefined;
  /** Takes the slices of the table or index that is arriving. */
  #load: ((slice: Uint8Array) => void) | undefined;
  /** The declared indexes of the tables that have arrived. */
  readonly #indexes: RestoredIndex[] = [];
  #rebuilds: Iterator<void> | undefined;

  constructor(parts: Parts, rebuilding: Rebuilding) {
    this.#parts = parts;
    this.#rebuilding = rebuilding;
  }

  chunk(value: unknown): void {
    if (typeof value === "string" && this.#state?.[value] === null) this.#beginTable(this.#state, value);
    else if (isIndexHead(value)) this.#beginIndex(...value);
    else if (value instanceof Uint8Array && this.#state === undefined) this.#state = Object(decodeStored(value));
    else if (value instanceof Uint8Array && this.#load !== undefined) this.#load(value);
    else throw badMessage("a slice of a table's snapshot is malformed");
  }

  #beginTable(state: Record<string, unknown>, table: string): void {
    const rows = rowsOf((state[table] = new Table()))!;
    const indexes = indexesIn(this.#parts.indexes ?? {}, table);
    const checks = indexes.map((index) => new IndexCheck(index));
    this.#indexes.push(
      ...indexes.map((index, at) => ({ ...index, table, rows, check: checks[at]!, entries: undefined })),
    );
    this.#load = (slice) =>
      checks.length === 0 ? load(slice, rows, checks) : asIndexing(this.#parts, () => load(slice, rows, checks));
  }

  /** An index that is no longer declared is dropped. */
  #beginIndex(table: string, name: string): void {
    const index = this.#find(table, name);
    if (index !== undefined) index.entries = emptyEntries();
    this.#load = (slice) => index && load(slice, index.entries!, []);
  }

  #find(table: string, name: string): RestoredIndex | undefined {
    return this.#indexes.find((one) => one.table === table && one.name === name);
  }

  /** See `Restoration.rebuild`. */
  rebuild(): boolean {
    return (this.#rebuilds ??= this.#rebuildAll()).next().done !== true;
  }

  *#rebuildAll(): Generator<void, void> {
    const { buildsMissing, log } = this.#rebuilding;
    for (const index of this.#indexes) {
      const { table, name, rows, check } = index;
      if (index.entries === undefined && !buildsMissing) continue;
      if (index.entries === undefined || !check.matches(index.entries)) {
        const why = index.entries === undefined ? "is not stored" : "differs from what its function gives";
        const cause = `the index "${table}.${name}" ${why}`;
        log(`${cause}, so it is rebuilt from ${rows.size} rows`, cause);
        const build = new IndexBuild(index, rows, undefined);
        index.entries = build.entries;
        while (!build.isComplete) yield void asIndexing(this.#parts, () => build.step());
      }
      try {
        asIndexing(this.#parts, () => checkReadable({ ...index, entries: index.entries! }, rows));
      } catch (error) {
        const cause = `"${table}.${name}" is unreadable`;
        log(`${(error as TypeError).message}. ${cause} until each such row is deleted or replaced`, cause);
      }
    }
  }

  finish(): TableState {
    if (this.#state === undefined) throw badMessage("the snapshot has no state");
    while (this.rebuild());
    const declared = Object.entries(this.#parts.indexes ?? {}).map(([table, functions = {}]) => {
      const isKept = ([name]: [string, IndexFunction]): boolean =>
        this.#find(table, name) === undefined || this.#find(table, name)!.entries !== undefined;
      return [table, Object.fromEntries(Object.entries(functions).filter(isKept))];
    });
    // `KEEPS_ALL` is safe at any feature level: decoded fields contain only what the snapshot's format could store.
    return new TableState(this.#state, KEEPS_ALL).index(Object.fromEntries(declared), this.#source, "unreadable");
  }

  readonly #source: IndexSource = (table, { name }) => {
    const { rows, entries } = this.#find(table, name)!;
    return { basis: rows, entries: entries! };
  };
}

/** Whether a value of the snapshot begins an index. */
export function isIndexHead(value: unknown): value is [table: string, index: string] {
  return Array.isArray(value) && value.length === 2 && value.every((name) => typeof name === "string");
}

function load(bytes: Uint8Array, rows: Rows, checks: readonly IndexCheck[]): void {
  for (const slice = new RowReader(bytes); slice.left > 0;) {
    const key = readValue(slice) as Key;
    const row = slice.row();
    // `slice` drops the decoded array's spare capacity, which saves memory.
    rows.load(typeof key === "object" ? key.slice() : key, row);
    for (const check of checks) check.add(key, row);
  }
}
