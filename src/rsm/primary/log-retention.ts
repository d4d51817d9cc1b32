/**
 * How long the primary postpones its next snapshot for a learner. A new snapshot would restart the learner's transfer,
 * or compact the entries that the learner needs next.
 * @module
 */

import { timeout } from "../../config/timeouts.ts";
import { sameViewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "snapshots">;

/** For a learner that makes progress, the log may grow by this many times `snapshotEveryBytes`. */
const RETAINED_SNAPSHOT_INTERVALS = 4;

/**
 * The log may also grow by this many times the sum of two sizes: the snapshot bytes sent so far, and the log written
 * while that snapshot was saved.
 */
const RETAINED_PER_LOADED_BYTE = 2;

/**
 * Extends the retention while a learner needs the log, and returns whether it is retained. The growth is bounded,
 * because a learner that receives more slowly than the cluster writes would never catch up.
 */
export function renewLogRetention(node: Dependencies, followers: Iterable<Progress>, now: number): boolean {
  const { policy } = node.snapshots;
  const { suspectMs, snapshotEveryBytes } = node.options;
  for (const progress of followers) {
    if (!progress.isLearner || progress.isSentThrough(node.log.end)) continue;
    const limitMs = timeout(node.options, canResumeTransfer(node, progress) ? "resumeTransfer" : "retainLog");
    if (now - progress.advancedAt > limitMs) continue;
    const loaded = progress.loadedBytes + policy.grownWhileSaved;
    const maxGrowth = RETAINED_SNAPSHOT_INTERVALS * snapshotEveryBytes + RETAINED_PER_LOADED_BYTE * loaded;
    if (policy.grown - policy.grownWhileSaved > maxGrowth) continue;
    policy.retainUntil = now + suspectMs;
    return true;
  }
  // After a view change under the same primary, the learners need a moment to join again.
  return now < policy.retainUntil;
}

/** Whether the learner lost its connection while it had part of the newest snapshot. */
export function canResumeTransfer({ snapshots }: Dependencies, { interruptedTransfer: transfer }: Progress): boolean {
  if (snapshots.newest === undefined || transfer === undefined) return false;
  return sameViewstamp(transfer.at, snapshots.newest.at) && transfer.furthest > 0;
}
