/**
 * Tracks which fields of a state each live query has read, apart from tables. A write then affects only the queries
 * that read the changed field. This matters for a counter that every command raises. The fields are treated as one more
 * table, with their names as keys.
 * @module
 */
import { decodeStored, encodeStored, KEEPS_ALL } from "../../protocol/codec/stored.ts";
import { areSameBytes } from "../../util/buffers.ts";
import type { TableState } from "../tables/table-state.ts";
import { type ReadersOwner, TableReaders } from "./table-readers.ts";

export class FieldReaders<Query> {
  readonly readers: TableReaders<Query>;
  #encoded: Uint8Array;
  /** What a query can see without reading a value: the field names and order, the table names, and the prototype. */
  #shape = "";
  #values: ReadonlyMap<string, Uint8Array> = new Map();

  constructor(owner: ReadersOwner<Query>, state: TableState) {
    this.readers = new TableReaders(owner, 0);
    this.#encoded = state.encodedFields;
    this.#decode(state);
  }

  /** Makes a handler's copy of the state report the fields that are read from it. */
  watch(view: Record<string, unknown>): void {
    for (const name of this.#values.keys()) {
      let value = view[name];
      let isRecorded = false;
      const get = (): unknown => {
        if (!isRecorded) this.readers.readKey(name);
        isRecorded = true;
        return value;
      };
      Object.defineProperty(view, name, { get, set: (own: unknown) => void (value = own) });
    }
  }

  /** Marks the readers of changed fields as stale. Returns false if `#shape` changed, which affects every query. */
  update(state: TableState, haveTablesChanged: boolean): boolean {
    const isSame = !haveTablesChanged && areSameBytes(this.#encoded, state.encodedFields);
    this.#encoded = state.encodedFields;
    if (isSame) return true;
    const shape = this.#shape;
    const before = this.#values;
    this.#decode(state);
    if (shape !== this.#shape) return false;
    for (const [name, bytes] of this.#values) if (!areSameBytes(before.get(name)!, bytes)) this.readers.wrote(name);
    this.readers.committed(0);
    return true;
  }

  #decode({ names: tables }: TableState): void {
    const fields = decodeStored(this.#encoded) as Record<string, unknown>;
    const names = Object.keys(fields);
    const others = names.filter((name) => !tables.includes(name));
    this.#shape = JSON.stringify([names, tables, Object.getPrototypeOf(fields) === null]);
    this.#values = new Map(others.map((name) => [name, encodeStored(fields[name], KEEPS_ALL)]));
  }
}
