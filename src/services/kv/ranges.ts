/**
 * Walks the keys that a caller may read, and never visits the others.
 * @module
 */
import { covers, EVERY_NAME, type NamePattern } from "../../kernel/protocol/access.ts";
import type { VersionedMap } from "../../kernel/util/versioned-map.ts";

/** The entries after `after` whose keys begin with `prefix` and match one of `readable`, in key order. */
export function* readableEntries<Value>(
  map: VersionedMap<string, Value>,
  prefix: string,
  after?: string,
  readable: readonly NamePattern[] = [EVERY_NAME],
): Generator<[string, Value], undefined, undefined> {
  for (const range of disjointRanges({ name: prefix, isPrefix: true }, readable)) {
    for (const entry of map.entries(firstKey(range.name, after))) {
      if (!covers(range, { name: entry[0], isPrefix: false })) break;
      yield entry;
    }
  }
  return undefined;
}

/** Two patterns are either disjoint or nested, and sorting puts a pattern directly before those that it covers. */
function disjointRanges(wanted: NamePattern, readable: readonly NamePattern[]): readonly NamePattern[] {
  if (readable.some((granted) => covers(granted, wanted))) return [wanted];
  const ranges: NamePattern[] = [];
  for (const pattern of readable.filter((granted) => covers(wanted, granted)).sort(byName)) {
    const last = ranges.at(-1);
    if (last === undefined || !covers(last, pattern)) ranges.push(pattern);
  }
  return ranges;
}

function byName(a: NamePattern, b: NamePattern): number {
  if (a.name === b.name) return Number(b.isPrefix) - Number(a.isPrefix);
  return a.name < b.name ? -1 : 1;
}

/** In code unit order, no string lies between `after` and `after` followed by a zero. */
function firstKey(start: string, after: string | undefined): string {
  return after === undefined || after < start ? start : `${after}\0`;
}
