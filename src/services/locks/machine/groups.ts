/**
 * Requests for several locks that are granted together. One log entry queues a group at all of its locks, so the queues
 * agree on the order of groups, and a waiting group holds nothing. The oldest group therefore waits only for holders,
 * and groups cannot deadlock with each other.
 * @module
 */
import * as v from "valibot";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import { inSlices } from "./slices.ts";

type Key = readonly [session: SessionId, first: number];

/** A group in a snapshot: its request for `names[i]` has the number `first + i`. */
export type GroupRow = [session: string, first: number, names: string[]];
export const groupSliceSchema: v.GenericSchema<{ readonly groups: GroupRow[] }> = v.strictObject({
  groups: v.array(v.strictTuple([v.string(), v.number(), v.array(v.string())])),
});

/** The lock names of each waiting `acquireAll` group. */
export class GroupTable {
  readonly #names: VersionedMap<Key, readonly string[]> = new VersionedMap<Key, readonly string[]>(bySession);

  /** The lock names of a group, in the order of its request numbers. */
  names(session: SessionId, first: number): readonly string[] {
    return this.#names.get([session, first]) ?? [];
  }

  /** Stores a waiting group. */
  put(session: SessionId, first: number, names: readonly string[]): void {
    this.#names.set([session, first], names);
  }

  /** Removes a group that is no longer waiting. */
  delete(session: SessionId, first: number): void {
    this.#names.delete([session, first]);
  }

  /** The first request number of each of the session's groups, in ascending order. */
  of(session: SessionId): number[] {
    const all: number[] = [];
    for (const [[owner, first]] of this.#names.entries([session, 0])) {
      if (owner !== session) break;
      all.push(first);
    }
    return all;
  }

  /** Snapshot slices of the groups as they are now, even while the table changes. */
  slices(): Generator<{ groups: GroupRow[] }, void> {
    return slicesOf(this.#names.snapshot());
  }
}

function* slicesOf(all: Iterable<readonly [Key, readonly string[]]>): Generator<{ groups: GroupRow[] }, void> {
  for (const slice of inSlices(all, ([, names]) => names.reduce((bytes, name) => bytes + 3 * name.length + 8, 0)))
    yield { groups: slice.map(([[session, first], names]): GroupRow => [session, first, [...names]]) };
}

function bySession([one, a]: Key, [other, b]: Key): number {
  if (one !== other) return one < other ? -1 : 1;
  return a - b;
}
