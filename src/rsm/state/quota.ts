/**
 * Divides the quota among kinds of commands (docs/reference/limits.md#the-quota-on-state). As the state fills, finished
 * jobs give way first, then new jobs are refused, then other writes, and locks last.
 * @module
 */
import type { Reserve } from "../../protocol/access.ts";
import { RESERVES } from "../../protocol/heap-shares.ts";
import type { Counted } from "../../protocol/machine-memory.ts";

/** The memory of the whole state. */
export interface Usage extends Counted {
  readonly quota: number;
}

/** Other machines count only up to the quota, so one that overshoots it takes nothing from the reserve. */
export function roomForLocks({ quota, bytes, lockBytes }: Usage, reserve: Reserve): number {
  return quota * (1 + RESERVES[reserve]) - Math.min(bytes - lockBytes, quota) - lockBytes;
}

/**
 * A backlog leaves room for its handlers, in proportion to its size. The queue's own backlog counts twice: alone it
 * stops at three quarters of the room, while other queues go on, up to six sevenths for all together.
 */
export function roomForJobs({ quota, bytes, backlogBytes }: Usage, ownBacklogBytes: number): number {
  return quota - bytes - Math.ceil((backlogBytes + ownBacklogBytes) / 6);
}

/** Locks that use their own reserve take nothing from this one. */
export function roomForWorkers({ quota, bytes, lockBytes }: Usage): number {
  return quota * (1 + RESERVES.workers) - bytes + Math.min(lockBytes, quota * RESERVES.heldLocks);
}

/** Finished jobs may fill whatever live data leaves free. */
export function maxDroppableBytes({ quota, bytes }: Usage): number {
  return Math.max(quota - bytes, quota * RESERVES.droppable);
}
