/**
 * Moves a state to a higher log index. A cluster made from old data must not reuse an index, because
 * fencing tokens and session ids derive from indexes (docs/internals/lock-protocol.md).
 * @module
 */

import type { Viewstamp } from "../../kernel/protocol/view.ts";

/** The viewstamp moved by `skip`. It is at least 1.1, because a learner does not install a snapshot at the origin. */
export function movedViewstamp({ vid, seqno }: Viewstamp, skip: number): Viewstamp {
  return { vid: Math.max(1, vid), seqno: Math.max(1, seqno + skip) };
}
