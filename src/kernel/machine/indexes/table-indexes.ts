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
 * The scans that have begun since the last change to an index. They share one record, because a caller may abandon a
 * scan without closing it, and a record for each scan would then leak.
 */
interface OpenScans {
  count: number;
  /** A copy of the declared indexes as these scans first saw them. Made just before the next change. */
  before: ReadonlyMap<IndexFunction, Rows> | undefined;
}

export class TableIndexes {
  readonly #rows: Rows;
  /**
   * `declared`: the table is part of a state, and each write updates the indexes that its machine declares. `onDemand`:
   * any other table, such as a copy or a table in `migrate`. Its rows may not suit the index functions, so an index is
   * updated only when it is read.
   */
  #mode:
    | { readonly kind: "declared"; readonly indexes: readonly Index[] }
    | { readonly kind: "onDemand"; readonly built: Map<IndexFunction, BuiltIndex> };
  #scans: OpenScans | undefined;

  /** If `rows` is a copy of another table, `source` is that table's indexes. */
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

  /** Returns copies of the indexes, from which later builds can start. Takes constant time for each index. */
  built(): Map<IndexFunction, BuiltIndex> {
    if (this.#mode.kind === "onDemand") return new Map(this.#mode.built);
    return new Map(
      this.#mode.indexes.map(({ partsOf, entries }) => [
        partsOf,
        { basis: this.#rows.fork(), entries: entries.fork() },
      ]),
    );
  }

  /** Like `Rows.write`. All index functions run before any change, because a handler may catch their exceptions. */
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

  /** Call this before each change, to give open scans a copy of the declared indexes. On-demand ones are immutable. */
  #detachScans(): void {
    const scans = this.#scans;
    if (scans === undefined) return;
    this.#scans = undefined;
    if (scans.count > 0) scans.before = new Map(this.declared.map(({ partsOf, entries }) => [partsOf, entries.fork()]));
  }

  /**
   * Yields the rows of a range. The first `next` fixes which rows are visited, and in what order. Each row is yielded
   * with its current contents, and skipped if it no longer matches.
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
        // A generator gives a row several entries, so check this exact entry, and not only the range.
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
