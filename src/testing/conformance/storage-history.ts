/**
 * Written and generated histories of a storage, in which every change fits the earlier ones, as a node's do.
 * @module
 */
import { makeEntry } from "../../kernel/protocol/codec/entry-codec.ts";
import type { DurableState } from "../../kernel/protocol/storage.ts";
import { ORIGIN } from "../../kernel/protocol/view.ts";
import { SeededRandom } from "../../kernel/util/random.ts";
import { after, type Change, EMPTY, endOf, entriesFrom, entryAt, viewNumbered } from "./storage-model.ts";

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

/** By the rule that each one tests. Their sizes pass a database's usual pages and columns, in few calls. */
export function writtenHistories(): Record<string, Change[]> {
  const append = (seqno: number, vid: number, count: number): Change => ({
    kind: "append",
    entries: entriesFrom({ vid, seqno }, vid, count),
  });
  const saved = (vid: number, seqno: number): Change => ({ kind: "saved", at: { vid, seqno }, chunks: 1 });
  const base = (vid: number, seqno: number): Change => ({ kind: "base", at: { vid, seqno } });
  const promise = (round: number, node: string, instance = 1): Change => ({
    kind: "promised",
    instance,
    ballot: { round, node },
  });
  const view = (vid: number): Change => ({ kind: "view", view: viewNumbered(vid) });
  const level = (vid: number, through = ORIGIN): Change => ({ kind: "level", vid, through });
  const accepted = { ballot: { round: 5, node: "a" }, value: viewNumbered(2) };
  const accept: Change = { kind: "accepted", instance: 2, accepted };
  const far = 2 ** 32;
  const large = makeEntry({ ...entryAt({ vid: 1, seqno: far + 1 }, 256 << 10), time: 1_800_000_000_001 });
  return {
    "gives back what was acknowledged": [view(3), append(0, 3, 5), promise(7, "b", 4), level(3, { vid: 3, seqno: 5 })],
    "drops an instance's promises with the view that ends it": [view(1), accept, promise(4, "a", 2), level(1), view(2)],
    "drops a log that a snapshot replaces, without its base record": [append(0, 1, 9), saved(4, 99), append(99, 4, 2)],
    "keeps thousands of entries in order": [append(0, 1, 2600), append(2600, 2, 2600)],
    "drops thousands of entries at truncate": [append(0, 1, 2600), { kind: "truncate", seqno: 99 }, append(99, 2, 5)],
    "drops thousands of entries at base": [append(0, 1, 2600), saved(1, 2500), base(1, 2500)],
    "keeps large entries, and numbers above 32 bits": [saved(1, far), { kind: "append", entries: [large] }],
    "drops a log that has the snapshot's seqno with another vid": [append(0, 1, 9), saved(2, 5), base(2, 5)],
    "keeps the entries after a repeated base": [append(0, 1, 9), saved(1, 5), base(1, 5), base(1, 5)],
    "compares ballots by round, then by node": [promise(9, "b"), promise(9, "c"), promise(9, "a"), promise(10, "a")],
    "keeps level until a higher view": [level(9), view(9), view(10)],
  };
}

export function seededHistory(seed: number): Change[] {
  const random = new SeededRandom(seed);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const choose = (): Choice => ({ what: KINDS[below(KINDS.length)]!, number: below(21), size: below(61) });
  const changes = historyOf(Array.from({ length: below(41) }, choose));
  // The contract does not ask for snapshots without a chunk.
  return changes.map((what) => (what.kind === "saved" ? { ...what, chunks: what.chunks || 1 } : what));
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
