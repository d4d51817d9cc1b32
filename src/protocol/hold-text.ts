/**
 * Describes a switch that waits, for the log, `viewstamp status` and the dashboard.
 * @module
 */
import type { NodeStatus } from "./client-messages.ts";
import { versionsText, withoutSystem } from "./machine-versions.ts";

/** One text for each time at which something switches. A machine waits for the last of these members. */
export function holdTexts(holds: readonly NonNullable<NodeStatus["hold"]>[]): string[] {
  const all = holds.flatMap(({ machines }) => machines).sort((a, b) => (a.until ?? NEVER) - (b.until ?? NEVER));
  const latest = [...new Map(all.map((one) => [one.name, one])).values()];
  const release = holds.every((one) => one.rollbackRelease !== undefined) && holds[0]?.rollbackRelease;
  const back = release ? `also to viewstamp ${release}` : "but not to an earlier release of viewstamp";
  return [...new Set(latest.map(({ until }) => until))].map((until) => {
    const machines = withoutSystem(latest.filter((one) => one.until === until));
    const what = machines.length > 0 ? versionsText(machines) : "this release's features";
    const when = until === undefined ? "for as long as upgradeAfterMs is Infinity" : `until ${dateText(until)}`;
    return `the switch to ${what} waits ${when}; meanwhile you can roll back, ${back}. To switch now, set upgradeAfterMs (--upgrade-after) to 0`;
  });
}

const NEVER = Number.MAX_VALUE;
const DAY_SECONDS = 86_400;

/** ISO 8601 in UTC. The core may not use `Date`. */
function dateText(time: number): string {
  const seconds = Math.floor(Math.min(time, Number.MAX_SAFE_INTEGER) / 1000);
  let [year, month, day] = [1970, 1, 1 + Math.floor(seconds / DAY_SECONDS)];
  // The calendar repeats every 400 years, which bounds the loop over months.
  for (; day > 146_097; day -= 146_097) year += 400;
  while (day > daysIn(year, month)) {
    day -= daysIn(year, month);
    [year, month] = month === 12 ? [year + 1, 1] : [year, month + 1];
  }
  const two = (part: number): string => String(Math.floor(part)).padStart(2, "0");
  return `${year}-${two(month)}-${two(day)}T${two((seconds / 3600) % 24)}:${two((seconds / 60) % 60)}:${two(seconds % 60)}Z`;
}

function daysIn(year: number, month: number): number {
  if (month !== 2) return [4, 6, 9, 11].includes(month) ? 30 : 31;
  return year % (year % 100 === 0 ? 400 : 4) === 0 ? 29 : 28;
}
