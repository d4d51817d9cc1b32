/**
 * Restores a state with tables (docs/internals/disk-format.md#tables), and checks each stored index against its
 * function while the rows arrive. So the check is sliced like the restore, and has ended before any handler runs.
 * @module
 */
import { badMessage, Reader } from "../protocol/codec/bytes.ts";
import { decodeStored, KEEPS_ALL } from "../protocol/codec/stored.ts";
import { readValue } from "../protocol/codec/values.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { StateRestoration } from "./definition.ts";
import { asIndexing } from "./handler-run.ts";
import { IndexCheck } from "./index-check.ts";
import type { Parts } from "./parts.ts";
import { rowsOf, Table } from "./table.ts";
import { emptyEntries } from "./table-index.ts";
import { type Key, pack, type Rows } from "./table-rows.ts";
import { indexesIn, type StoredTable, TableState } from "./table-state.ts";

/** Takes the values of a snapshot that follow its format. */
export class TableRestoration implements StateRestoration<TableState> {
  readonly #parts: Parts;
  #state: Record<string, unknown> | undefined;
  /** The table or index whose slices are arriving. */
  #loading: { readonly rows: Rows; readonly checks: readonly IndexCheck[] } | undefined;
  readonly #indexes: StoredTable[] = [];
  /** By the names of the table and of the index. */
  readonly #checks: Map<string, ReadonlyMap<string, IndexCheck>> = new Map();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  chunk(value: unknown): void {
    if (typeof value === "string" && this.#state?.[value] === null) {
      this.#state[value] = new Table();
      const checks = new Map(indexesIn(this.#parts.indexes ?? {}, value).map((one) => [one.name, new IndexCheck(one)]));
      this.#checks.set(value, checks);
      this.#loading = { rows: rowsOf(this.#state[value])!, checks: [...checks.values()] };
    } else if (Array.isArray(value) && value.length === 2 && value.every((name) => typeof name === "string")) {
      this.#loading = { rows: emptyEntries(), checks: [] };
      this.#indexes.push({ name: value[0]!, index: value[1]!, rows: this.#loading.rows });
    } else if (value instanceof Uint8Array && this.#state === undefined) {
      this.#state = Object(decodeStored(value));
    } else if (value instanceof Uint8Array && this.#loading !== undefined) {
      const { rows, checks } = this.#loading;
      if (checks.length === 0) load(value, rows, checks);
      else asIndexing(this.#parts, () => load(value, rows, checks));
    } else throw badMessage("a slice of a table's snapshot is malformed");
  }

  /** @throws {ViewstampError} `MachineFailed` if a stored index was edited or removed */
  finish(): TableState {
    if (this.#state === undefined) throw badMessage("the snapshot has no state");
    for (const stored of this.#indexes) this.#check(stored);
    // Decoded fields have only the kinds and the holes that their bytes gave them.
    const state = new TableState(this.#state, KEEPS_ALL);
    // Another replica may lack an index that was declared without a new version, so none is built here.
    const declared = Object.entries(this.#parts.indexes ?? {}).map(([table, functions = {}]) => {
      const isKept = ([index]: [string, unknown]): boolean =>
        !state.names.includes(table) || this.#stored(table, index) !== undefined;
      return [table, Object.fromEntries(Object.entries(functions).filter(isKept))];
    });
    return state.index(Object.fromEntries(declared), (table, { name }) => ({
      basis: rowsOf(this.#state![table])!,
      entries: this.#stored(table, name)!,
    }));
  }

  #stored(table: string, index: string): Rows | undefined {
    return this.#indexes.find((one) => one.name === table && one.index === index)?.rows;
  }

  /** A newer version is no excuse: the log's commands are replayed, and peers run them, with the stored version. */
  #check({ name: table, index, rows }: StoredTable): void {
    const check = this.#checks.get(table)?.get(index!);
    const difference = check?.differenceFrom(rows);
    if (check !== undefined && difference === undefined) return;
    const { name, version } = this.#parts;
    const advice =
      check === undefined
        ? `is stored, but version ${version} no longer declares it. No data was changed. Give version ${version} that index back. To remove or rename an index, raise the version: leave it out of`
        : `was stored by another function (${difference}). No data was changed. Give version ${version} its old function back. To change an index, raise the version: declare the new function only in`;
    // `WrongMachine` would stop a replica that gets this snapshot from a peer, and so cost the cluster its vote.
    throw new ViewstampError(
      "MachineFailed",
      `the index "${table}.${index}" of machine "${name}" ${advice} version ${version + 1}, with version ${version} as its previous`,
    );
  }
}

function load(bytes: Uint8Array, rows: Rows, checks: readonly IndexCheck[]): void {
  for (const slice = new Reader(bytes); slice.left > 0;) {
    const key = readValue(slice) as Key;
    const row = pack(slice.block());
    rows.load(key, row);
    for (const check of checks) check.add(key, row);
  }
}
