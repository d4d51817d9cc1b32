/**
 * The four thresholds of the quota (docs/internals/memory.md). As the state fills, new jobs are refused first, then
 * other writes, then work that is under way, and locks last. Each `freeFor` is in bytes of heap.
 * @module
 */
import type { Reserve } from "../protocol/access.ts";
import { RESERVES, SHORTAGE } from "../protocol/heap-shares.ts";
import type { Gauge } from "../protocol/machine.ts";
import { type Counted, wholeBacklogOf } from "../protocol/machine-memory.ts";

/** Long values get this much of the budget outside the heap. Watches and snapshots keep the overwritten ones alive. */
export const LONG_VALUES_SHARE: number = 3 / 4;

/** The memory of the whole state. */
export interface Usage {
  /** The quota for a state that lies wholly on the heap. */
  readonly quota: number;
  readonly bytes: number;
  readonly lockBytes: number;
  /** What `bytes` take of `quota`. */
  readonly charge: number;
  /** What a byte outside the heap takes of `quota`: at most 1. */
  readonly outsideWeight: number;
  /** The same for an average byte of the jobs. */
  readonly jobWeight: number;
  readonly counted: Counted;
}

export function usageOf(
  quota: number,
  outsideWeight: number,
  counted: Counted,
  measured: Pick<Counted, "bytes" | "lockBytes">,
): Usage {
  const bytes = counted.bytes + measured.bytes;
  const valueWeight = Math.min(1, outsideWeight / LONG_VALUES_SHARE);
  const charge = bytes - (1 - outsideWeight) * counted.outsideBytes - (1 - valueWeight) * counted.valueBytes;
  const jobWeight = weightOf(
    counted.backlogBytes + counted.idBytes + counted.rateBytes,
    counted.outsideBytes,
    outsideWeight,
  );
  return { quota, bytes, lockBytes: counted.lockBytes + measured.lockBytes, charge, outsideWeight, jobWeight, counted };
}

function weightOf(bytes: number, outsideBytes: number, outsideWeight: number): number {
  return outsideBytes >= bytes ? outsideWeight : 1 - ((1 - outsideWeight) * outsideBytes) / bytes;
}

/**
 * Other queues' backlogs and ids count half, so that a full queue leaves quota for them. Ids count only against jobs
 * that have one, for which the caller gives `ownIdBytes`.
 */
export function freeForJobs(usage: Usage, ownBacklogBytes: number, ownIdBytes?: number): number {
  const { idBytes, failedBytes } = usage.counted;
  const ids = ownIdBytes === undefined ? 0 : idBytes - failedBytes + ownIdBytes;
  const bytes = (wholeBacklogOf(usage.counted) + ownBacklogBytes + ids) / 2;
  return freeForWrites(usage) - Math.ceil((bytes * usage.jobWeight) / SHORTAGE.backlogPerFree);
}

/** The free quota of a queue that had the whole backlog. No queue has less. */
export function leastFreeForJobs(usage: Usage, keepsIds: boolean): number {
  const { idBytes, failedBytes } = usage.counted;
  return freeForJobs(usage, wholeBacklogOf(usage.counted), keepsIds ? idBytes - failedBytes : undefined);
}

export function freeForWrites({ quota, charge }: Usage): number {
  return quota - charge;
}

/** Locks that use their own reserve take nothing from this one. */
export function freeForSteps({ quota, charge, lockBytes }: Usage): number {
  const reserved = Math.min(Math.max(0, charge - quota), lockBytes, quota * RESERVES.heldLocks);
  return quota * (1 + RESERVES.work) - charge + reserved;
}

/** Workers and waits for results are counted apart, so that neither keeps out the other. */
export function freeForClients(usage: Usage, kind: "worker" | "follow"): number {
  return freeAbove(usage, "work", kind === "worker" ? usage.counted.workerBytes : usage.counted.followBytes);
}

/** Steps that have used up the reserve must not keep out the commits and messages that would end their jobs. */
export function freeInReserve(usage: Usage, reserve: Reserve): number {
  if (reserve !== "work") return freeAbove(usage, reserve, usage.lockBytes);
  const begun = (usage.counted.work?.begunBytes ?? 0) * usage.jobWeight;
  return freeForSteps(usage) + Math.min(begun, usage.quota * RESERVES.work);
}

/** Other data counts only up to the quota, so data that overshoots it takes nothing from the reserve. */
function freeAbove({ quota, charge }: Usage, reserve: Reserve, ownBytes: number): number {
  return quota * (1 + RESERVES[reserve]) - Math.min(charge - ownBytes, quota) - ownBytes;
}

/** Finished jobs may fill whatever live data leaves free, and at least their reserve. In bytes as jobs count them. */
export function droppableLimits(usage: Usage): { readonly maxBytes: number; readonly reserveBytes: number } {
  const { droppableBytes, droppableOutsideBytes } = usage.counted;
  const weight = weightOf(droppableBytes, droppableOutsideBytes, usage.outsideWeight);
  const reserveBytes = (usage.quota * RESERVES.droppable) / weight;
  return { maxBytes: Math.max(freeForWrites(usage) / weight, reserveBytes), reserveBytes };
}

/** Each limit is where its value would meet its threshold, if only more of the same were added. */
export function quotaGauges(usage: Usage, longestBacklogBytes: number, mostIdBytes: number): Gauge[] {
  const { quota, bytes, charge, lockBytes, jobWeight, outsideWeight } = usage;
  const { backlogBytes, droppableBytes, idBytes, failedBytes, work } = usage.counted;
  const within = (name: string, value: number, free: number): Gauge[] =>
    value === 0 && free <= 0 ? [] : [{ name, value, limit: Math.max(0, Math.ceil(value + free)) }];
  const asJobs = (free: number): number =>
    (free / jobWeight) * (SHORTAGE.backlogPerFree / (SHORTAGE.backlogPerFree + 1));
  const freeJobBytes = asJobs(freeForJobs(usage, longestBacklogBytes));
  const gauges = [
    ...(work || backlogBytes > 0 ? within("backlog_bytes", wholeBacklogOf(usage.counted), freeJobBytes) : []),
    { name: "state_bytes", value: bytes, limit: charge === bytes ? quota : Math.round((quota * bytes) / charge) },
  ];
  if (work !== undefined) {
    const { begunBytes, shortage, unfinishedJobs } = work;
    const free = shortage ? shortage.maxBegunBytes - begunBytes : freeForSteps(usage) / outsideWeight;
    gauges.push(...within("begun_bytes", begunBytes, free), { name: "room_is_short", value: shortage ? 1 : 0 });
    if (backlogBytes > 0)
      gauges.push({
        name: "jobs_that_fit",
        value: Math.max(0, Math.ceil((freeJobBytes * unfinishedJobs) / backlogBytes)),
      });
  }
  return [
    ...gauges,
    ...within("lock_bytes", lockBytes, freeInReserve(usage, "lockRequests")),
    ...(areIdsLarger(usage)
      ? within("job_id_bytes", idBytes - failedBytes, asJobs(freeForJobs(usage, longestBacklogBytes, mostIdBytes)))
      : []),
    { name: "droppable_bytes", value: droppableBytes },
  ];
}

/** Whether the ids of finished jobs, rather than unfinished or failed jobs, are what keeps out a job with an id. */
export function areIdsLarger({ counted }: Usage): boolean {
  return counted.idBytes - counted.failedBytes > wholeBacklogOf(counted);
}
