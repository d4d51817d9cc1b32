/**
 * A plain model of the storage contract, and records for it.
 * @module
 */
import { type Ballot, compareBallots } from "../../kernel/protocol/ballot.ts";
import { makeEntry } from "../../kernel/protocol/codec/entry-codec.ts";
import type { Entry } from "../../kernel/protocol/entry.ts";
import type { DurableState, StorageRecord } from "../../kernel/protocol/storage.ts";
import { ORIGIN, type View, type Viewstamp } from "../../kernel/protocol/view.ts";

/** What happens to a storage: a record, or a snapshot that is committed. */
export type Change = StorageRecord | { readonly kind: "saved"; readonly at: Viewstamp; readonly chunks: number };

export const EMPTY: DurableState = {
  identity: undefined,
  machines: undefined,
  setAside: undefined,
  view: undefined,
  promised: undefined,
  accepted: undefined,
  level: undefined,
  snapshot: undefined,
  base: ORIGIN,
  entries: [],
};

/** Only the promises of the next instance matter, so the model forgets others at once. */
export function after(state: DurableState, what: Change): DurableState {
  const { entries, base, promised } = state;
  const raised = (ballot: Ballot): Ballot => (promised && compareBallots(promised, ballot) > 0 ? promised : ballot);
  switch (what.kind) {
    case "identity":
      return { ...state, identity: { incarnation: what.incarnation, clusterId: what.clusterId } };
    case "machines": {
      const { kind: _, ...machines } = what;
      return { ...state, machines };
    }
    case "view": {
      const { level } = state;
      const kept = level !== undefined && level.vid >= what.view.vid ? level : undefined;
      return { ...state, view: what.view, promised: undefined, accepted: undefined, level: kept };
    }
    case "promised":
      return { ...state, promised: raised(what.ballot) };
    case "accepted":
      return { ...state, promised: raised(what.accepted.ballot), accepted: what.accepted };
    case "level":
      return { ...state, level: { vid: what.vid, through: what.through } };
    case "append":
      return { ...state, entries: [...entries, ...what.entries] };
    case "truncate":
      return { ...state, entries: entries.filter((entry) => entry.seqno <= what.seqno) };
    case "base": {
      const has = contains(state, what.at);
      return { ...state, base: what.at, entries: has ? entries.filter((entry) => entry.seqno > what.at.seqno) : [] };
    }
    case "saved": {
      const snapshot = { at: what.at, chunks: what.chunks };
      const saved = { ...state, snapshot };
      return contains(state, what.at) || what.at.seqno < base.seqno ? saved : { ...saved, base: what.at, entries: [] };
    }
  }
}

function contains({ base, entries }: DurableState, at: Viewstamp): boolean {
  const same = (one: Viewstamp): boolean => one.vid === at.vid && one.seqno === at.seqno;
  return same(base) || entries.some(same);
}

export function viewNumbered(vid: number, incarnation = "a1"): View {
  const member = { id: "a", incarnation, url: "ws://a" };
  return { vid, members: [member], acceptors: [member], barred: [], invited: [], primary: "a" };
}

export function entryAt({ vid, seqno }: Viewstamp, size = 8): Entry {
  const body = new Uint8Array(size).fill(seqno % 251);
  return makeEntry({
    kind: "command",
    vid,
    seqno,
    time: seqno,
    session: { vid: 1, seqno: 1 },
    number: seqno,
    acknowledgedThrough: 0,
    body,
  });
}

/** The entries after `end`, stamped in view `vid`. */
export function entriesFrom(end: Viewstamp, vid: number, count: number, size?: number): Entry[] {
  return Array.from({ length: count }, (_, index) => entryAt({ vid, seqno: end.seqno + index + 1 }, size));
}

export function endOf({ base, entries }: DurableState): Viewstamp {
  const last = entries.at(-1);
  return last === undefined ? base : { vid: last.vid, seqno: last.seqno };
}

/** The chunk `index` of the snapshot at `at`. */
export function chunkOf(at: Viewstamp, index: number): Uint8Array {
  return new Uint8Array(30 + index).fill((at.seqno + index) % 251);
}
