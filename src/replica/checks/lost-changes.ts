/**
 * Finds the rows that one run of a handler changed in place, and did not store afterwards.
 * @module
 */
import type { RowObserver } from "../../machine/table.ts";
import type { Key } from "../../machine/table-rows.ts";
import { tableNames } from "../../machine/table-state.ts";
import { encodeShortLived, STATE_DEPTH } from "../../protocol/codec/values.ts";
import { crc32 } from "../../util/crc32.ts";

/** A run is observed until it has read this many rows, or bytes of rows. */
const MAX_OBSERVED_ROWS = 1000;
const MAX_OBSERVED_BYTES = 1 << 20;

export class LostChanges implements RowObserver {
  /** For each table and each key that was read, the objects that have stood for its row since it was last written. */
  readonly #copies: Map<object, Map<string, unknown[]>> = new Map();
  /** The checksum of each of those objects when it was last read or stored. */
  readonly #checksums: Map<unknown, number | undefined> = new Map();
  #reads = 0;
  #bytes = 0;

  read(table: object, key: Key, row: unknown): void {
    if (++this.#reads > MAX_OBSERVED_ROWS || this.#bytes > MAX_OBSERVED_BYTES) return;
    const byKey = this.#copies.get(table) ?? new Map<string, unknown[]>();
    this.#copies.set(table, byKey.set(idOf(key), [...(byKey.get(idOf(key)) ?? []), row]));
    this.#checksums.set(row, this.#checksumOf(row));
  }

  /** A row under a key that was not read, such as an entry of a history, may well share objects that go on changing. */
  wrote(table: object, key: Key, row: unknown): void {
    this.#checksums.delete(row);
    const byKey = this.#copies.get(table);
    const earlier = byKey?.get(idOf(key));
    if (earlier === undefined) return;
    for (const copy of earlier) this.#checksums.delete(copy);
    byKey?.set(idOf(key), [row]);
    if (this.#bytes <= MAX_OBSERVED_BYTES) this.#checksums.set(row, this.#checksumOf(row));
  }

  cleared(table: object): void {
    this.#copies.delete(table);
  }

  /** The names of the state's tables that have lost a change. */
  tablesIn(state: Readonly<Record<string, object>>): string[] {
    const isChanged = (row: unknown): boolean =>
      this.#checksums.has(row) && this.#checksums.get(row) !== this.#checksumOf(row);
    if (this.#copies.size === 0) return [];
    return tableNames(state).filter((name) =>
      [...(this.#copies.get(state[name]!)?.values() ?? [])].flat().some(isChanged),
    );
  }

  /** `undefined` for a primitive, and for a row that is no longer plain data. */
  #checksumOf(row: unknown): number | undefined {
    if (typeof row !== "object") return undefined;
    try {
      const bytes = encodeShortLived(row, STATE_DEPTH);
      this.#bytes += bytes.length;
      return crc32(bytes, 0, bytes.length);
    } catch {
      return undefined;
    }
  }
}

function idOf(key: Key): string {
  return typeof key === "object" ? JSON.stringify(key.map(idOf)) : `${typeof key} ${key}`;
}
