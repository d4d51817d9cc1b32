/**
 * Decides from the nodes' wall clocks whether to correct the cluster's date, or *calendar*. The date is stored as an
 * offset from the cluster's clock. A correction needs a majority of the wall clocks to agree, so one bad clock cannot
 * move the date (docs/internals/replication.md#calendar-time).
 * @module
 */

/** Clocks agree if they are at most this far apart. */
export const AGREEMENT_MS = 2000;

/** A smaller error of the calendar is left alone, so that jitter writes no log entries. */
export const TOLERANCE_MS = 100;

/** One node's estimate of a value, such as the calendar's offset. The exact value is within `errorMs` of `ms`. */
export interface Reading {
  readonly ms: number;
  readonly errorMs: number;
}

/** Returns every group of `quorum` adjacent readings that agree, in ascending order. */
export function agreeingGroups(readings: readonly Reading[], quorum: number): (readonly Reading[])[] {
  const sorted = [...readings].sort((a, b) => a.ms - b.ms);
  return sorted
    .map((_, first) => sorted.slice(first, first + quorum))
    .filter((group) => group.length === quorum && group.at(-1)!.ms - group[0]!.ms <= AGREEMENT_MS);
}

/**
 * The value that should replace `current`, or `undefined` to keep it. A whole group must be on the same side of
 * `current`, and the value moves only as far as the group's nearest reading. So every clock of a majority supports the
 * whole move.
 */
export function correctionOf(
  readings: readonly Reading[],
  quorum: number,
  current: number | undefined,
): number | undefined {
  for (const group of agreeingGroups(readings, quorum)) {
    if (current === undefined || group.every(({ ms, errorMs }) => ms - errorMs > current + TOLERANCE_MS))
      return group[0]!.ms;
    if (group.every(({ ms, errorMs }) => ms + errorMs < current - TOLERANCE_MS)) return group.at(-1)!.ms;
  }
  return undefined;
}
