/**
 * Checks the timing of a schedule that is being declared. A stored schedule goes on firing as it did.
 * @module
 */
import { invalidOption } from "../../../kernel/protocol/option-checks.ts";
import type { FoundSchedule, ScheduleInput, Timing } from "../machine/calls.ts";
import { firstSlot } from "./slots.ts";
import { warnOnce } from "./warn-once.ts";

/** Abbreviations that mean several zones or lack summer time, and offsets whose sign is the opposite of ISO 8601's. */
const AMBIGUOUS_ZONE = /^(?!GMT|UCT|[CEMW]ET)[A-Z]{2}T$|^Etc\/GMT[+-][1-9]/i;

/**
 * The input of `schedule`, after the answer of `getSchedule`.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function scheduleInputOf(spec: ScheduleInput, { date, schedule: old }: FoundSchedule): ScheduleInput {
  return { ...spec, nextAt: checkedFirstSlot(spec, date), replaces: old?.queue };
}

/**
 * The first slot of a cron after `date`, or `undefined` for an interval.
 * @throws {ViewstampError} `InvalidOptions`, also if the timing can be read in two ways
 */
export function checkedFirstSlot(timing: Timing, date: number): number | undefined {
  const { cron, timeZone } = timing;
  if (cron === undefined) return undefined;
  const slot = firstSlot(timing, date);
  const doubt = doubtAbout(cron.trim().split(/\s+/));
  if (doubt !== undefined) throw invalidOption("cron", `cron ${JSON.stringify(cron)} ${doubt}`);
  if (AMBIGUOUS_ZONE.test(timeZone ?? "")) {
    const text = `timeZone "${timeZone}" can mean several offsets; name a place, such as "Europe/London", or "UTC"`;
    throw invalidOption("timeZone", text);
  }
  if (timeZone === undefined && namesHour(cron) && !isHostOnUtc(slot))
    warnOnce("timeZone", () => {
      const host = new Intl.DateTimeFormat().resolvedOptions().timeZone;
      const remedy = `Set timeZone (--time-zone in the CLI) to "${host}" for this host's time, or to "UTC" to keep it`;
      const next = new Date(slot).toISOString();
      return `cron ${JSON.stringify(cron)} has no time zone, so it is read in UTC and next fires at ${next}. ${remedy}`;
    });
  return slot;
}

function doubtAbout(fields: readonly string[]): string | undefined {
  if (fields.length < 5) return undefined;
  const [day, , weekday] = fields.slice(-3) as [string, string, string];
  // AWS requires a `?` in one of its two fields for days. With the seconds first, those are the hour and the month.
  if (fields.length === 6 && (fields[2] === "?" || fields[4] === "?"))
    return "may end with a year, as in AWS, or begin with seconds; drop the year, and write * for ?";
  if (day === "?" && /(^|[,-])\d/.test(weekday))
    return "may count weekdays from Sunday as 1, as Quartz and AWS do, or as 0; give them by name, such as MON";
  if (/^[*?]$/.test(day) || /^([*?]$|\+)/.test(weekday)) return undefined;
  const remedy = `for both, write "+${weekday}" as the weekday; for either, declare two schedules`;
  return `has a day of the month and a weekday, which may mean days that match both or either; ${remedy}`;
}

/** The hour is the fourth field from the end. Nicknames such as `@daily` mean midnight. */
export function namesHour(cron: string): boolean {
  return !/^([*?](\/\d+)?|@hourly)$/i.test(cron.trim().split(/\s+/).at(-4) ?? cron.trim());
}

/** London is on UTC only in winter, so this also looks half a year ahead. */
function isHostOnUtc(date: number): boolean {
  return [0, 183].every((days) => new Date(date + days * 86_400_000).getTimezoneOffset() === 0);
}
