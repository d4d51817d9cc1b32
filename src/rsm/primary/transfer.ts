/**
 * The primary's side of a state transfer: a snapshot goes to a learner in chunks, a few on their way at a time, so that
 * it never delays a heartbeat.
 * @module
 */
import { MAX_CHUNK_BYTES } from "../../protocol/machine.ts";
import type { SnapshotWant } from "../../protocol/messages.ts";
import { sameViewstamp, type View, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"snapshots">;

/** Chunks on their way to one learner. */
const WINDOW = 8;

/** Offers the newest snapshot. A member offered one finds that it has lost data. */
export function startTransfer(node: Dependencies, view: View, progress: Progress, now: number): void {
  const { snapshots, output, config } = node;
  const snapshot = snapshots.newest;
  progress.stopReplicating();
  if (snapshot === undefined) return;
  if (progress.isLearner) begin(progress, snapshot.at, 0, now);
  output.path("snapshotOffered");
  const offer = { type: "snapshotOffer", vid: view.vid, at: snapshot.at, chunks: snapshot.chunks } as const;
  output.send(progress.peer.id, offer, config.viewWrite);
}

/**
 * The learner has part of a snapshot: from an earlier connection it goes on there if that is still the newest. Over the same
 * connection the learner itself asks again for what is lost: what is just slow must not be sent twice.
 */
export function resumeTransfer(
  node: Dependencies,
  view: View,
  progress: Progress,
  position: { readonly at: Viewstamp; readonly next: number },
  now: number,
): void {
  const snapshot = node.snapshots.newest;
  // One that has all of it, and is not done, was told of more chunks by whoever has cut the same state otherwise.
  if (snapshot === undefined || !sameViewstamp(snapshot.at, position.at) || position.next >= snapshot.chunks) {
    startTransfer(node, view, progress, now);
    return;
  }
  const { transfer } = progress.connection;
  if (transfer !== undefined && sameViewstamp(transfer.at, position.at)) {
    transfer.locatedAt = now;
    return;
  }
  node.output.path("transferResumed");
  begin(progress, position.at, position.next, now);
  // It has time for the next chunk, too, however long it was away.
  progress.advancedAt = now;
  request(node, progress);
}

export function continueTransfer(
  node: Dependencies,
  view: View,
  progress: Progress,
  want: SnapshotWant,
  now: number,
): void {
  const { transfer } = progress;
  if (node.snapshots.newest === undefined || !sameViewstamp(node.snapshots.newest.at, want.at)) {
    startTransfer(node, view, progress, now);
    return;
  }
  if (transfer === undefined || !sameViewstamp(transfer.at, want.at)) {
    begin(progress, want.at, want.next, now);
  } else {
    const moved = want.next > transfer.wanted;
    // Asked for the same chunk again after a while: what was sent is lost.
    const isLost = !moved && now - transfer.progressAt >= node.options.suspectMs;
    transfer.wanted = want.next;
    transfer.requested = isLost ? want.next : Math.max(transfer.requested, want.next);
    if (moved || isLost) transfer.progressAt = now;
    if (want.next > transfer.furthest) {
      transfer.furthest = want.next;
      progress.advancedAt = now;
    }
  }
  request(node, progress);
}

function begin(progress: Progress, at: Viewstamp, next: number, now: number): void {
  const { transfer: before } = progress;
  const knows = before !== undefined && sameViewstamp(before.at, at) && before.furthest >= next;
  const { furthest, counted } = knows ? before : { furthest: next, counted: next };
  progress.beginTransfer({ at, requested: next, wanted: next, progressAt: now, furthest, counted });
  if (knows) return;
  // What an earlier view of the same primary has sent counts too: each change of the view would else begin it anew.
  progress.loadedBytes = next * MAX_CHUNK_BYTES;
  progress.advancedAt = now;
}

function request({ snapshots, output }: Dependencies, { transfer, peer }: Progress): void {
  const snapshot = snapshots.newest;
  if (transfer === undefined || snapshot === undefined) return;
  const end = Math.min(transfer.wanted + WINDOW, snapshot.chunks);
  for (; transfer.requested < end; transfer.requested++) {
    output.push({ type: "readChunk", to: peer.id, at: transfer.at, index: transfer.requested });
  }
}
