/**
 * The four thresholds of the quota (docs/internals/resources.md). As the state fills, new jobs are refused first, then
 * other writes, then work that is under way, and locks last. Each `freeFor` is in bytes of heap.
 * @module
 */

import type { Gauge } from "../../../kernel/protocol/machine.ts";
import type { Usage as PlainUsage } from "../../../kernel/protocol/quota.ts";
import { freeForWrites, freeInReserve, gaugeWithin } from "../../../kernel/quota/usage.ts";
import { LOCK_RESERVES } from "../../locks/machine/reserves.ts";
import { type JobFigures, wholeBacklogOf } from "../machine/quota/figures.ts";
import { DROPPABLE_SHARE, SHORTAGE, WORK_RESERVE } from "../machine/quota/shares.ts";

/** The memory of the whole state, with the figures of the jobs. */
export interface Usage extends PlainUsage {
  /** What an average byte of the jobs takes of `quota`. */
  readonly jobWeight: number;
  readonly jobs: JobFigures;
}

export function withJobs(usage: PlainUsage, jobs: JobFigures): Usage {
  const { quota, bytes, reservedBytes, charge, outsideWeight, counted } = usage;
  const jobWeight = weightOf(jobs.backlogBytes + jobs.idBytes + jobs.rateBytes, counted.outsideBytes, outsideWeight);
  return { quota, bytes, reservedBytes, charge, outsideWeight, counted, jobWeight, jobs };
}

function weightOf(bytes: number, outsideBytes: number, outsideWeight: number): number {
  return outsideBytes >= bytes ? outsideWeight : 1 - ((1 - outsideWeight) * outsideBytes) / bytes;
}

/**
 * Other queues' backlogs and ids count half, so that a full queue leaves quota for them. Ids count only against jobs
 * that have one, for which the caller gives `ownIdBytes`.
 */
export function freeForJobs(usage: Usage, ownBacklogBytes: number, ownIdBytes?: number): number {
  const { idBytes, failedBytes } = usage.jobs;
  const ids = ownIdBytes === undefined ? 0 : idBytes - failedBytes + ownIdBytes;
  const bytes = (wholeBacklogOf(usage.jobs) + ownBacklogBytes + ids) / 2;
  return freeForWrites(usage) - Math.ceil((bytes * usage.jobWeight) / SHORTAGE.backlogPerFree);
}

/** The free quota of a queue that had the whole backlog. No queue has less. */
export function leastFreeForJobs(usage: Usage, keepsIds: boolean): number {
  const { idBytes, failedBytes } = usage.jobs;
  return freeForJobs(usage, wholeBacklogOf(usage.jobs), keepsIds ? idBytes - failedBytes : undefined);
}

/** Locks that use their own reserve take nothing from this one. */
export function freeForSteps({ quota, charge, reservedBytes }: Usage): number {
  const reserved = Math.min(Math.max(0, charge - quota), reservedBytes, quota * LOCK_RESERVES.held.share);
  return quota * (1 + WORK_RESERVE.share) - charge + reserved;
}

/** Workers and waits for results are counted apart, so that neither keeps out the other. */
export function freeForClients(usage: Usage, kind: "worker" | "follow"): number {
  return freeInReserve(usage, WORK_RESERVE, kind === "worker" ? usage.jobs.workerBytes : usage.jobs.followBytes);
}

/** Steps that have used up the reserve must not keep out the commits and messages that would end their jobs. */
export function freeForWork(usage: Usage): number {
  const begun = (usage.jobs.work?.begunBytes ?? 0) * usage.jobWeight;
  return freeForSteps(usage) + Math.min(begun, usage.quota * WORK_RESERVE.share);
}

/** Finished jobs may fill whatever live data leaves free, and at least their reserve. In bytes as jobs count them. */
export function droppableLimits(usage: Usage): { readonly maxBytes: number; readonly reserveBytes: number } {
  const { droppableBytes, droppableOutsideBytes } = usage.jobs;
  const weight = weightOf(droppableBytes, droppableOutsideBytes, usage.outsideWeight);
  const reserveBytes = (usage.quota * DROPPABLE_SHARE) / weight;
  return { maxBytes: Math.max(freeForWrites(usage) / weight, reserveBytes), reserveBytes };
}

/** The gauges of the jobs, by where they stand among those of the other thresholds. */
export function jobGauges(
  usage: Usage,
  longestBacklogBytes: number,
  mostIdBytes: number,
): Record<"backlog" | "work" | "finished", Gauge[]> {
  const { backlogBytes, droppableBytes, idBytes, failedBytes, work } = usage.jobs;
  const asJobs = (free: number): number =>
    (free / usage.jobWeight) * (SHORTAGE.backlogPerFree / (SHORTAGE.backlogPerFree + 1));
  const freeJobBytes = asJobs(freeForJobs(usage, longestBacklogBytes));
  const freeIdBytes = asJobs(freeForJobs(usage, longestBacklogBytes, mostIdBytes));
  return {
    backlog: work || backlogBytes > 0 ? gaugeWithin("backlog_bytes", wholeBacklogOf(usage.jobs), freeJobBytes) : [],
    work: workGauges(usage, freeJobBytes),
    finished: [
      ...(areIdsLarger(usage) ? gaugeWithin("job_id_bytes", idBytes - failedBytes, freeIdBytes) : []),
      { name: "droppable_bytes", value: droppableBytes },
    ],
  };
}

function workGauges(usage: Usage, freeJobBytes: number): Gauge[] {
  const { backlogBytes, work } = usage.jobs;
  if (work === undefined) return [];
  const { begunBytes, shortage, unfinishedJobs } = work;
  const free = shortage ? shortage.maxBegunBytes - begunBytes : freeForSteps(usage) / usage.outsideWeight;
  const fitting = Math.max(0, Math.ceil((freeJobBytes * unfinishedJobs) / backlogBytes));
  return [
    ...gaugeWithin("begun_bytes", begunBytes, free),
    { name: "room_is_short", value: shortage ? 1 : 0 },
    ...(backlogBytes > 0 ? [{ name: "jobs_that_fit", value: fitting }] : []),
  ];
}

/** Whether the ids of finished jobs, rather than unfinished or failed jobs, are what keeps out a job with an id. */
export function areIdsLarger({ jobs }: Usage): boolean {
  return jobs.idBytes - jobs.failedBytes > wholeBacklogOf(jobs);
}
