/**
 * The figures that the primary logs while free quota is short. `jobs/machine/quota` has the rules that read them.
 * @module
 */
import { assert } from "../../../kernel/protocol/errors.ts";
import { freeForWrites } from "../../../kernel/quota/usage.ts";
import type { Shortage, Work } from "../machine/quota/figures.ts";
import { RUNNING, SHORTAGE, WORK_RESERVE } from "../machine/quota/shares.ts";
import { freeForSteps, leastFreeForJobs, type Usage } from "./free-quota.ts";

/**
 * Free quota is short from the first threshold, at which one queue with the whole backlog would take no more jobs. It
 * is also short once parents hold too much of it, because they and their children must then start before fresh jobs.
 */
export function shortageOf(usage: Usage, { begunBytes, familyBytes, shortage: logged }: Work): Shortage | undefined {
  const reserve = usage.quota * WORK_RESERVE.share;
  const forFamilies = familyBytes ? freeForWrites(usage) - familyBytes * usage.outsideWeight : Infinity;
  if (Math.min(leastFreeForJobs(usage, false), forFamilies) > (logged ? reserve * SHORTAGE.slack : 0)) return undefined;
  const asSteps = (free: number): number => Math.floor(free / usage.outsideWeight);
  const reserveBytes = asSteps(reserve);
  // Other data that overshoots, or a node with a smaller quota, must not take the reserve from jobs that have begun.
  const promised = Math.min(logged?.maxBegunBytes ?? Infinity, begunBytes + reserveBytes);
  const maxBegunBytes = Math.max(promised, begunBytes + asSteps(freeForSteps(usage)));
  return { freeBytes: Math.max(0, asSteps(freeForWrites(usage))), reserveBytes, maxBegunBytes };
}

export function isAlike(a: Shortage | undefined, b: Shortage | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  const change = Math.max(Math.abs(a.freeBytes - b.freeBytes), Math.abs(a.maxBegunBytes - b.maxBegunBytes));
  return a.reserveBytes === b.reserveBytes && change <= a.reserveBytes * SHORTAGE.slack;
}

/**
 * The limit on running jobs, if it must be logged. One call of a worker can start a thousand, so a shortage would come
 * too late. A backlog that could all run at once needs no limit.
 */
export function newRunningLimit(usage: Usage): number | undefined {
  const { running, unfinishedJobs = 0 } = usage.jobs.work ?? {};
  if (running === undefined) return undefined;
  const free = freeForWrites(usage) + running.bytes;
  const reserve = usage.quota * WORK_RESERVE.share;
  // A full state has nothing to keep for writes, and only finishing jobs can free quota.
  const limit = Math.floor(free > reserve * SHORTAGE.slack ? free * RUNNING.share : reserve);
  if (running.maxBytes === undefined) return unfinishedJobs * RUNNING.maxJobBytes > limit ? limit : undefined;
  return Math.abs(limit - running.maxBytes) > limit * RUNNING.slack ? limit : undefined;
}

export function freeForFirstRecords({ jobs: { work }, outsideWeight }: Usage, recordBytes: number): number {
  assert(work?.shortage !== undefined, "first records are ordinary writes until free quota is short");
  const { shortage, begunBytes } = work;
  // The record itself must fit too, but waiting can free no more than the begun jobs hold.
  const needed = begunBytes + Math.min(recordBytes, begunBytes);
  return (shortage.maxBegunBytes - shortage.reserveBytes * SHORTAGE.keptForBegunJobs - needed) * outsideWeight;
}
