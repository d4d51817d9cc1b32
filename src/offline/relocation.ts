/**
 * Moves a state and the log after it to later places: a cluster made of old data must not use a place again that the
 * old one may have used, for fencing tokens and session ids come from places (docs/internals/lock-protocol.md).
 * @module
 */

import { makeEntry } from "../protocol/codec/entry-codec.ts";
import type { Entry } from "../protocol/entry.ts";
import type { Viewstamp } from "../protocol/view.ts";

/** A place moved on by `skip`, in a view that was, and beyond the beginning: of that no learner would take a snapshot. */
export function movedPlace({ vid, seqno }: Viewstamp, skip: number): Viewstamp {
  return { vid: Math.max(1, vid), seqno: Math.max(1, seqno + skip) };
}

/** The entries after `base`, moved on by `skip`. A session that was opened before `base` keeps its id, which the state has. */
export function movedEntries(entries: readonly Entry[], base: Viewstamp, skip: number): Entry[] {
  // Each field by its name: those of an entry that was read are no properties that could be copied.
  return entries.map(({ kind, vid, seqno, time, session, number, acknowledgedThrough, body }) => {
    const isFromLog = session.seqno > base.seqno;
    const whose = isFromLog ? { vid: session.vid, seqno: session.seqno + skip } : session;
    const moved = { kind, vid, seqno: seqno + skip, time, session: whose, number, acknowledgedThrough, body };
    return makeEntry(moved);
  });
}
