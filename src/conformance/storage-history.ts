/**
 * Generated histories of a storage, in which every change fits the earlier ones, as a node's do.
 * @module
 */
import type { DurableState } from "../protocol/storage.ts";
import { SeededRandom } from "../util/random.ts";
import { after, type Change, EMPTY, endOf, entriesFrom, viewNumbered } from "./storage-model.ts";

export const KINDS = [
  "machines",
  "view",
  "promised",
  "accepted",
  "level",
  "append",
  "append",
  "append",
  "truncate",
  "save",
  "saveAndBase",
  "install",
] as const;

interface Choice {
  readonly what: (typeof KINDS)[number];
  readonly number: number;
  readonly size: number;
}

export function seededHistory(seed: number): Change[] {
  const random = new SeededRandom(seed);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const choose = (): Choice => ({ what: KINDS[below(KINDS.length)]!, number: below(21), size: below(61) });
  return historyOf(Array.from({ length: below(41) }, choose));
}

export function historyOf(choices: readonly Choice[]): Change[] {
  const changes: Change[] = [{ kind: "identity", incarnation: "0123456789abcdef", clusterId: "c1" }];
  let state = changes.reduce(after, EMPTY);
  for (const choice of choices) {
    const next = fitting(state, choice);
    changes.push(...next);
    state = next.reduce(after, state);
  }
  return changes;
}

function fitting(state: DurableState, { what, number, size }: Choice): Change[] {
  const vid = state.view?.vid ?? 0;
  const end = endOf(state);
  const within = state.entries[number % Math.max(1, state.entries.length)];
  const place = within === undefined ? state.base : { vid: within.vid, seqno: within.seqno };
  const ballot = { round: (state.promised?.round ?? 0) + 1 + number, node: "a" };
  switch (what) {
    case "machines": {
      const version = { name: "kv", version: 1 + number };
      const later =
        size % 2 === 0
          ? { promised: [] }
          : { promised: [version], outcomes: [{ seqno: 1 + number, isMigrated: size % 3 === 0 }] };
      return [{ kind: "machines", origin: [version], ...later }];
    }
    case "view":
      return [{ kind: "view", view: viewNumbered(vid + 1 + (number % 2)) }];
    case "promised":
      return [{ kind: "promised", instance: vid + 1, ballot }];
    case "accepted":
      return [{ kind: "accepted", instance: vid + 1, accepted: { ballot, value: viewNumbered(vid + 1) } }];
    case "level":
      return [{ kind: "level", vid, through: end }];
    case "append":
      return [{ kind: "append", entries: entriesFrom(end, Math.max(1, end.vid, vid), number, size) }];
    case "truncate":
      return [{ kind: "truncate", seqno: Math.max(place.seqno, state.snapshot?.at.seqno ?? 0) }];
    case "save":
      return [{ kind: "saved", at: place, chunks: number % 4 }].filter(({ at }) => at.seqno > 0) as Change[];
    case "saveAndBase":
      if (place.seqno === 0) return [];
      return [
        { kind: "saved", at: place, chunks: number % 4 },
        { kind: "base", at: place },
      ];
    case "install": {
      const at = { vid: Math.max(1, end.vid, vid), seqno: end.seqno + 1 + number };
      return [
        { kind: "saved", at, chunks: 1 + (number % 3) },
        { kind: "base", at },
      ];
    }
  }
}
