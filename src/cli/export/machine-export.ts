/**
 * Reads one machine's part of a snapshot without its definition (docs/internals/disk-format.md#tables). Rows go to
 * SQLite as they arrive.
 * @module
 */
import type { Key } from "../../kernel/machine/tables/keys.ts";
import { isTablesFormat } from "../../kernel/machine/tables/table-state.ts";
import { badMessage, Reader } from "../../kernel/protocol/codec/bytes.ts";
import { decodeStored } from "../../kernel/protocol/codec/stored.ts";
import { readValue } from "../../kernel/protocol/codec/values.ts";
import { KERNEL_MACHINE, SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import type { Store } from "../../services/kv/state.ts";
import { entriesIn } from "./key-survey.ts";
import { entryCells, rowCells, type SqlTable, type SqlTables } from "./sql-tables.ts";

/** A longer first value names no format. It may be a whole state, and is not decoded. */
const MAX_FORMAT_BYTES = 32;

const BUILT_IN_CONTENTS: ReadonlyMap<string, string> = new Map([
  [SYSTEM_MACHINE, "the leases and stored answers of the HTTP API"],
  ["locks", "the locks"],
  ["viewstampJobs", "the jobs and schedules"],
]);

interface Contents {
  take(value: Uint8Array): void;
  /** Describes what is not exported. */
  omissions(): string[];
}

/** What the survey has found, and the replicated time of the snapshot. */
export interface SurveyedKeys {
  readonly store: Store;
  readonly now: number;
}

export class MachineExport implements Contents {
  readonly #name: string;
  readonly #tables: SqlTables;
  /** Chosen by the first value, unless the machine holds the keys. */
  #contents: Contents | undefined;

  constructor(name: string, tables: SqlTables, keys: SurveyedKeys | undefined) {
    this.#name = name;
    this.#tables = tables;
    if (keys !== undefined) this.#contents = keyContents(tables.add(name, undefined), keys);
  }

  take(value: Uint8Array): void {
    if (this.#contents !== undefined) return this.#contents.take(value);
    const hasTables = value.length <= MAX_FORMAT_BYTES && isTablesFormat(decodeStored(value));
    this.#contents = hasTables ? new Tables(this.#name, this.#tables) : opaque(this.#name);
  }

  omissions(): string[] {
    if (this.#name === KERNEL_MACHINE) return [];
    return (this.#contents ?? opaque(this.#name)).omissions();
  }
}

function opaque(machine: string): Contents {
  const what = BUILT_IN_CONTENTS.get(machine) ?? `the state of ${machine}, which has no tables`;
  return { take: () => {}, omissions: () => [what] };
}

class Tables implements Contents {
  readonly #machine: string;
  readonly #tables: SqlTables;
  /** The state's fields, without the tables that have begun. */
  #fields: Set<string> | undefined;
  readonly #indexes: string[] = [];
  /** Absent while the slices of an index arrive. */
  #table: SqlTable | undefined;

  constructor(machine: string, tables: SqlTables) {
    this.#machine = machine;
    this.#tables = tables;
  }

  take(encoded: Uint8Array): void {
    const value = decodeStored(encoded);
    if (value instanceof Uint8Array) {
      if (this.#fields === undefined) this.#fields = new Set(Object.keys(Object(decodeStored(value))));
      else if (this.#table !== undefined) insertSlice(this.#table, value);
    } else if (typeof value === "string" && this.#fields?.delete(value)) {
      this.#table = this.#tables.add(this.#machine, value);
    } else if (Array.isArray(value)) {
      this.#table = undefined;
      this.#indexes.push(`${value[0]}.${value[1]}`);
    } else throw badMessage("a slice of a table's snapshot is malformed");
  }

  omissions(): string[] {
    return [
      ...[...(this.#fields ?? [])].map((field) => `the field ${this.#machine}.${field}, which is no table`),
      ...this.#indexes.map((index) => `the index ${this.#machine}.${index}`),
    ];
  }
}

function insertSlice(table: SqlTable, bytes: Uint8Array): void {
  for (const slice = new Reader(bytes); slice.left > 0;)
    table.insert(rowCells(readValue(slice) as Key, decodeStored(slice.block())));
}

function keyContents(table: SqlTable, { store, now }: SurveyedKeys): Contents {
  return {
    take(encoded) {
      const slice = decodeStored(encoded);
      if (!Array.isArray(slice)) return;
      for (const entry of entriesIn(slice)) if (!store.isExpired(entry.key, now)) table.insert(entryCells(entry));
    },
    omissions: () =>
      store.attributes.size + store.deletedFences.size > 0 ? ["the TTLs, sessions and fencing tokens of keys"] : [],
  };
}
