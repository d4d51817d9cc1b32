/**
 * Decides how long the primary postpones its next snapshot for a *learner*, a node that is catching up. A new snapshot
 * would restart the learner's transfer, or compact the entries that the learner needs next.
 *
 * The log may grow only so far meanwhile. The limit suffices for a state of any size, if the learner receives data 1.5
 * times as fast as the cluster writes. A slower learner keeps restarting its transfer, and `status` reports that.
 * @module
 */

import { timeout } from "../../config/timeouts.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";
import type { Repair } from "./repairs.ts";
import type { SnapshotTransfer } from "./transfer.ts";

type Dependencies = Uses<"log" | "snapshots">;

/** For a learner that makes progress, the log may grow by this many times `snapshotEveryBytes`. */
const RETAINED_SNAPSHOT_INTERVALS = 4;

/**
 * The log may also grow by this many times the sum of two sizes: the snapshot bytes sent so far, and the log written
 * while that snapshot was saved.
 */
const RETAINED_PER_LOADED_BYTE = 2;

/**
 * Extends the retention while a learner or a repair needs the log, and returns whether it is retained. The growth is
 * bounded, because a learner that receives more slowly than the cluster writes would never catch up.
 */
export function renewLogRetention(
  node: Dependencies,
  followers: Iterable<Progress>,
  repairs: Iterable<Repair>,
  now: number,
): boolean {
  for (const progress of followers) {
    if (!progress.isLearner || progress.isSentThrough(node.log.end)) continue;
    const { transfer, advancedAt } = progress;
    if (renewFor(node, transfer, Math.max(advancedAt, transfer.advancedAt), now)) return true;
  }
  for (const { transfer } of repairs) if (renewFor(node, transfer, transfer.advancedAt, now)) return true;
  // After a view change under the same primary, the learners need a moment to join again.
  return now < node.snapshots.policy.retainUntil;
}

function renewFor(node: Dependencies, transfer: SnapshotTransfer, advancedAt: number, now: number): boolean {
  const { policy } = node.snapshots;
  const { suspectMs, snapshotEveryBytes } = node.options;
  if (now - advancedAt > timeout(node.options, transfer.canResume ? "resumeTransfer" : "retainLog")) return false;
  const loaded = transfer.loadedBytes + policy.grownWhileSaved;
  const maxGrowth = RETAINED_SNAPSHOT_INTERVALS * snapshotEveryBytes + RETAINED_PER_LOADED_BYTE * loaded;
  if (policy.grown - policy.grownWhileSaved > maxGrowth) return false;
  policy.retainUntil = now + suspectMs;
  return true;
}
