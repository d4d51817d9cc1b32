/**
 * Sorted indexes of the rows that are objects: workers, schedules and settings.
 * @module
 */
import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { Position } from "./rows.ts";

/** Rows by position. The keys are separate objects, because the map may retain a deleted key as a bound. */
export type Index<Row> = VersionedMap<Position, Row>;

export function newIndex<Row>(): Index<Row> {
  return new VersionedMap(byPosition);
}

export function firstOf<Key, Row>(index: VersionedMap<Key, Row>, from?: Key): Row | undefined {
  return firstEntry(index, from)?.[1];
}

/** The first rows that pass a test. They are copied out, because an index must not change while it is read. */
export function firstRows<Row>(index: Index<Row> | undefined, limit: number, test: (row: Row) => boolean): Row[] {
  const rows: Row[] = [];
  if (index === undefined || index.size === 0 || limit <= 0) return rows;
  const first = firstOf(index) as Row;
  if (limit === 1 && test(first)) return [first];
  for (const [, row] of index) if (test(row) && rows.push(row) >= limit) break;
  return rows;
}

function byPosition(a: Position, b: Position): number {
  return a.at === b.at ? a.order - b.order : a.at - b.at;
}
