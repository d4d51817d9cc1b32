/**
 * Updates all secondary indexes of one table on each write, and scans them for `Table.by`
 * (docs/internals/machines.md#indexes).
 * @module
 */

import { compareKeys, endOfPrefix, type Key, type KeyPart } from "../tables/keys.ts";
import type { Direction, Packed, Rows } from "../tables/rows.ts";
import { type BuiltIndex, IndexBuild } from "./build.ts";
import {
  applyMove,
  checkReadable,
  contradiction,
  entriesFor,
  type Index,
  type IndexFunction,
  isGenerator,
  keyIn,
  moveOf,
} from "./table-index.ts";

const NONE: readonly Index[] = [];

/** The entries that begin with `parts`, follow `after` and do not follow `through`. */
export interface IndexRange {
  readonly direction: Direction;
  readonly parts: readonly KeyPart[];
  readonly after: Key | undefined;
  readonly through: Key | undefined;
}

/**
 * The scans that have begun since the last change of an index. They share one record, because a scan may be abandoned
 * without notice, and must then leave nothing behind.
 */
interface OpenScans {
  count: number;
  /** The declared indexes as these scans began with them; `undefined` until the next change. */
  before: ReadonlyMap<IndexFunction, Rows> | undefined;
}

export class TableIndexes {
  readonly #rows: Rows;
  /**
   * A table of a state has the indexes that its machine declares, and each write updates them. Any other table, such as
   * a copy or one in `migrate`, may contain rows that those functions were not written for. So it only remembers
   * indexes, and brings one up to date when it is read.
   */
  #mode:
    | { readonly kind: "declared"; readonly indexes: readonly Index[] }
    | { readonly kind: "onDemand"; readonly built: Map<IndexFunction, BuiltIndex> };
  #scans: OpenScans | undefined;

  /** `source` belongs to the table of which `rows` is a copy. */
  constructor(rows: Rows, source: TableIndexes | undefined) {
    this.#rows = rows;
    this.#mode = { kind: "onDemand", built: source?.built() ?? new Map() };
  }

  get declared(): readonly Index[] {
    return this.#mode.kind === "declared" ? this.#mode.indexes : NONE;
  }

  /** The indexes must be complete for the present rows. */
  declare(indexes: readonly Index[]): void {
    this.#mode = { kind: "declared", indexes };
  }

  /** What later builds can start from. The time does not depend on the number of rows. */
  built(): Map<IndexFunction, BuiltIndex> {
    if (this.#mode.kind === "onDemand") return new Map(this.#mode.built);
    return new Map(
      this.#mode.indexes.map(({ partsOf, entries }) => [
        partsOf,
        { basis: this.#rows.fork(), entries: entries.fork() },
      ]),
    );
  }

  /** Like `Rows.write`. Every function runs before anything changes, because a handler may catch its exception. */
  write(key: Key, row: Packed | undefined): boolean {
    const indexes = this.declared;
    if (indexes.length === 0) {
      this.#detachScans();
      return this.#rows.write(key, row);
    }
    const old = this.#rows.get(key);
    const moves = indexes.map((index) => moveOf(index, key, old, row));
    const wasPresent = this.#rows.write(key, row, old);
    for (let at = 0; at < moves.length; at++) {
      if (moves[at]![0].length + moves[at]![1].length === 0) continue;
      this.#detachScans();
      applyMove(indexes[at]!, moves[at]!);
    }
    return wasPresent;
  }

  clear(): void {
    this.#rows.clear();
    this.#detachScans();
    for (const { entries } of this.declared) entries.clear();
  }

  /** Must precede each change of an index. One that is built on demand never changes, so it needs no copy. */
  #detachScans(): void {
    const scans = this.#scans;
    if (scans === undefined) return;
    this.#scans = undefined;
    if (scans.count > 0) scans.before = new Map(this.declared.map(({ partsOf, entries }) => [partsOf, entries.fork()]));
  }

  /**
   * The rows of a range. The first step fixes the candidates and their order. Each is yielded as it is at its turn, if it
   * still matches then.
   */
  *scan(partsOf: IndexFunction, range: IndexRange): Generator<[key: Key, row: Packed, entry: Key], undefined> {
    const { direction, parts, after, through } = range;
    const entries = this.entriesOf(partsOf);
    const scans = (this.#scans ??= { count: 0, before: undefined });
    scans.count++;
    try {
      let last = after;
      for (const [entry] of entries.scan(direction, parts, true, parts, after, through)) {
        last = entry;
        const key = keyIn(entry);
        const row = this.#rows.get(key);
        if (row === undefined) throw contradiction(partsOf.name, key);
        yield [key, row, entry];
        if (scans.before !== undefined) break;
      }
      if (scans.before === undefined) return;
      const index = { name: partsOf.name, partsOf };
      for (const [entry] of (scans.before.get(partsOf) ?? entries).scan(direction, parts, true, parts, last, through)) {
        const key = keyIn(entry);
        const row = this.#rows.get(key);
        if (row === undefined) continue;
        // Of a row with several entries, each is a candidate of its own.
        const stillMatches = (now: Key): boolean =>
          isGenerator(partsOf) ? compareKeys(now, entry) === 0 : matches(now, range);
        if (entriesFor(index, key, row).some(stillMatches)) yield [key, row, entry];
      }
    } finally {
      scans.count--;
    }
  }

  /** @throws {TypeError} if the table has no such index, or if a row makes it unreadable */
  entriesOf(partsOf: IndexFunction): Rows {
    const index = this.#indexOf(partsOf);
    checkReadable(index, this.#rows);
    return index.entries;
  }

  #indexOf(partsOf: IndexFunction): Index {
    const mode = this.#mode;
    if (mode.kind === "declared") {
      for (const index of mode.indexes) if (index.partsOf === partsOf) return index;
      throw new TypeError(
        `this table has no index with the function "${partsOf.name}": pass the very function that is in the machine's indexes`,
      );
    }
    const { name } = partsOf;
    const built = mode.built.get(partsOf);
    if (built?.basis.isCopyOf(this.#rows)) return { name, partsOf, entries: built.entries };
    const build = new IndexBuild({ name, partsOf }, this.#rows, built).complete();
    mode.built.set(partsOf, build);
    return build;
  }
}

function matches(entry: Key, { direction, parts, after, through }: IndexRange): boolean {
  if (compareKeys(entry, parts) < 0 || compareKeys(entry, endOfPrefix(parts)) > 0) return false;
  const follows = (place: Key): boolean => (direction === "entries" ? 1 : -1) * compareKeys(entry, place) > 0;
  return (after === undefined || follows(after)) && (through === undefined || !follows(through));
}
