/**
 * Moves a state and its log to higher log indexes. A cluster made from old data must not reuse an index, because
 * fencing tokens and session ids derive from indexes (docs/internals/lock-protocol.md).
 * @module
 */

import { makeEntry } from "../protocol/codec/entry-codec.ts";
import type { Entry } from "../protocol/entry.ts";
import type { Viewstamp } from "../protocol/view.ts";

/** The viewstamp moved by `skip`. It is at least 1.1, because a learner does not install a snapshot at the origin. */
export function movedViewstamp({ vid, seqno }: Viewstamp, skip: number): Viewstamp {
  return { vid: Math.max(1, vid), seqno: Math.max(1, seqno + skip) };
}

/**
 * The entries after `base`, moved by `skip`. A session opened up to `base` keeps its id, because the state refers to
 * it.
 */
export function movedEntries(entries: readonly Entry[], base: Viewstamp, skip: number): Entry[] {
  // The fields are listed because a `LazyEntry` has getters, which a spread would not copy.
  return entries.map(({ kind, vid, seqno, time, session, number, acknowledgedThrough, body }) => {
    const isFromLog = session.seqno > base.seqno;
    const movedSession = isFromLog ? { vid: session.vid, seqno: session.seqno + skip } : session;
    const moved = { kind, vid, seqno: seqno + skip, time, session: movedSession, number, acknowledgedThrough, body };
    return makeEntry(moved);
  });
}
