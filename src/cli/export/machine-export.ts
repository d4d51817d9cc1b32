/**
 * Reads one machine's part of a snapshot without its definition (docs/internals/disk-format.md#tables). Rows go to
 * SQLite as they arrive.
 * @module
 */
import type { EncodedRestoration } from "../../kernel/machine/parts.ts";
import type { Key } from "../../kernel/machine/table-keys.ts";
import { HOLEY_TABLES_FORMAT, MARKED_TABLES_FORMAT, TABLES_FORMAT } from "../../kernel/machine/table-state.ts";
import { badMessage, Reader } from "../../kernel/protocol/codec/bytes.ts";
import { decodeStored } from "../../kernel/protocol/codec/stored.ts";
import { readValue } from "../../kernel/protocol/codec/values.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { storeOf } from "../../services/kv/state.ts";
import { StoreRestoration } from "../../services/kv/state-snapshot.ts";
import { type KvEntry, unpacked } from "../../services/kv/values.ts";
import { rowCells, type SqlTable, type SqlTables } from "./sql-tables.ts";

const TABLE_FORMATS: readonly unknown[] = [TABLES_FORMAT, MARKED_TABLES_FORMAT, HOLEY_TABLES_FORMAT];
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

export class MachineExport implements EncodedRestoration {
  readonly name: string;
  readonly #tables: SqlTables;
  /** Chosen by the first value. */
  #contents: Contents | undefined;

  constructor(name: string, tables: SqlTables) {
    this.name = name;
    this.#tables = tables;
  }

  encodedChunk(value: Uint8Array): void {
    if (this.#contents !== undefined) return this.#take(value);
    const format = value.length <= MAX_FORMAT_BYTES ? decodeStored(value) : undefined;
    if (TABLE_FORMATS.includes(format)) this.#contents = new Tables(this.name, this.#tables);
    else {
      this.#contents = this.name === "kv" ? new Keys() : opaque(this.name);
      this.#take(value);
    }
  }

  chunk(): never {
    throw badMessage("an export takes encoded values");
  }

  finish(): object {
    return this;
  }

  get keys(): Keys | undefined {
    return this.#contents instanceof Keys ? this.#contents : undefined;
  }

  omissions(): string[] {
    return (this.#contents ?? opaque(this.name)).omissions();
  }

  #take(value: Uint8Array): void {
    try {
      this.#contents!.take(value);
    } catch (error) {
      // A user's machine may be named `kv`, and have a format of its own.
      if (this.keys === undefined || !hasCode(error, "BadMessage")) throw error;
      this.#contents = opaque(this.name);
    }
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

/** The keys are restored as on a node, because what follows them in the snapshot tells which have expired. */
class Keys implements Contents {
  readonly #restoration: StoreRestoration = new StoreRestoration();

  take(value: Uint8Array): void {
    this.#restoration.encodedChunk(value);
  }

  *entriesAt(now: number): Generator<KvEntry> {
    const store = storeOf(this.#restoration.finish());
    for (const [key, kept] of store.entries.entries())
      if (!store.isExpired(key, now)) yield { key, ...unpacked(key, kept) };
  }

  omissions(): string[] {
    const { attributes, deletedFences } = storeOf(this.#restoration.finish());
    return attributes.size + deletedFences.size > 0 ? ["the TTLs, sessions and fencing tokens of keys"] : [];
  }
}
