/**
 * The primary's side of a snapshot transfer. Only a few chunks are in flight at a time, so that they never delay a
 * heartbeat.
 * @module
 */
import { MAX_CHUNK_BYTES } from "../../protocol/machine.ts";
import type { SnapshotWant } from "../../protocol/messages.ts";
import { sameViewstamp, type View, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"snapshots">;

/** A snapshot, and the first of its chunks that the learner lacks. */
type Position = Pick<SnapshotWant, "at" | "next">;

/** The chunks in flight to one learner. */
const WINDOW_CHUNKS = 8;

/** Offers the newest snapshot. A member never needs one, so the offer shows a member that it has lost data. */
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
 * The learner reports part of a snapshot. If that is still the newest, a transfer from an earlier connection resumes.
 * On the same connection nothing is sent again, because the chunks may only be slow, and the learner asks again for
 * lost ones.
 */
export function resumeTransfer(
  node: Dependencies,
  view: View,
  progress: Progress,
  position: Position,
  now: number,
): void {
  const snapshot = node.snapshots.newest;
  // If the learner has all these chunks and still waits, its chunk count came from a node that split the state
  // differently.
  if (snapshot === undefined || !sameViewstamp(snapshot.at, position.at) || position.next >= snapshot.chunks) {
    startTransfer(node, view, progress, now);
    return;
  }
  const { transfer } = progress.connection;
  if (transfer !== undefined && sameViewstamp(transfer.at, position.at)) {
    transfer.locatedAt = now;
    // The learner's requests travel on its own connection, and are lost if only that one breaks.
    if (position.next > transfer.wanted) continueTransfer(node, view, progress, position, now);
    return;
  }
  node.output.path("transferResumed");
  begin(progress, position.at, position.next, now);
  // Restart the stall timer, however long the learner was away.
  progress.advancedAt = now;
  request(node, progress);
}

export function continueTransfer(
  node: Dependencies,
  view: View,
  progress: Progress,
  want: Position,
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
    // A repeated request for the same chunk after `suspectMs` means that the chunks in flight were lost.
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
  const isKnown = before !== undefined && sameViewstamp(before.at, at) && before.furthest >= next;
  const { furthest, counted } = isKnown ? before : { furthest: next, counted: next };
  progress.beginTransfer({ at, requested: next, wanted: next, progressAt: now, furthest, counted });
  if (isKnown) return;
  // Chunks that were sent in an earlier view count too. Otherwise each view change would shrink the log retained for
  // the learner.
  progress.loadedBytes = next * MAX_CHUNK_BYTES;
  progress.advancedAt = now;
}

function request({ snapshots, output }: Dependencies, { transfer, peer }: Progress): void {
  const snapshot = snapshots.newest;
  if (transfer === undefined || snapshot === undefined) return;
  const end = Math.min(transfer.wanted + WINDOW_CHUNKS, snapshot.chunks);
  for (; transfer.requested < end; transfer.requested++) {
    output.push({ type: "readChunk", to: peer.id, at: transfer.at, index: transfer.requested });
  }
}
