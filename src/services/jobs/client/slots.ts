/**
 * The slots of cron expressions.
 * @module
 */
import { Cron } from "croner";
import { checkOption, invalidOption } from "../../../kernel/protocol/option-checks.ts";
import { unlessThrown } from "../../../kernel/util/unless-thrown.ts";
import type { DueSchedule, Timing } from "../machine/calls.ts";

/**
 * `fire` needs a slot that is still in the future when the command executes. This many slots cover a delay of at least
 * as many seconds.
 */
const SLOTS_AHEAD = 8;
/** How far two releases of the time zone data are taken to differ about a zone's offset. */
const MAX_ZONE_DISAGREEMENT_MS = 2 * 3_600_000;

/**
 * The first slot after `date`.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function firstSlot(timing: Timing, date: number): number {
  return slotAfter(parse(timing), date);
}

/**
 * The input of `fire`: the latest slot that has come, and some that follow. The machine computes those of `everyMs`
 * itself.
 */
export function slotsToFire(schedule: DueSchedule, date: number): number[] {
  if (schedule.cron === undefined) return [];
  const cron = parse(schedule);
  const slots = [schedule.nextAt];
  // After a long gap, jump to its end instead of visiting every slot.
  if (slotAfter(cron, schedule.nextAt) <= date) {
    const latest = cron.previousRuns(1, new Date(date))[0]?.getTime() ?? 0;
    if (latest > schedule.nextAt && latest <= date) slots[0] = latest;
  }
  slots.push(successorOf(cron, slots[0] as number));
  while (slots.length <= SLOTS_AHEAD) slots.push(slotAfter(cron, slots.at(-1) as number));
  return slots;
}

/**
 * `slot` may come from a process with other time zone data. It then stands for the nearest slot by this process's data,
 * which must not give a second job.
 */
function successorOf(cron: Cron, slot: number): number {
  const next = slotAfter(cron, slot);
  const gap = next - slot;
  const isSameSlot = gap <= MAX_ZONE_DISAGREEMENT_MS && slotAfter(cron, slot - gap - 1) === next;
  return isSameSlot ? slotAfter(cron, next) : next;
}

function slotAfter(cron: Cron, date: number): number {
  const slot = cron.nextRun(new Date(date))?.getTime() ?? 0;
  checkOption(slot > date, "cron", "an expression that matches a future date", cron.getPattern());
  return slot;
}

/** Programs declare one timing for many customers, and checking a zone costs more than the rest of the call. */
let lastParsed: { readonly cron: string; readonly timeZone: string; readonly parsed: Cron } | undefined;

function parse({ cron, timeZone = "UTC" }: Timing): Cron {
  if (lastParsed?.timeZone === timeZone && lastParsed.cron === cron) return lastParsed.parsed;
  // croner would take a text with a colon for a single date.
  checkOption(typeof cron === "string" && !cron.includes(":"), "cron", 'an expression such as "0 9 * * *"', cron);
  checkOption(isTimeZone(timeZone), "timeZone", 'an IANA time zone such as "Europe/Paris"', timeZone);
  try {
    const parsed = new Cron(cron, { timezone: timeZone, mode: "5-or-6-parts", fixedTimeRule: "no-wildcard" });
    lastParsed = { cron, timeZone, parsed };
    return parsed;
  } catch (error) {
    throw invalidOption("cron", `cron ${JSON.stringify(cron.slice(0, 100))} is invalid: ${mistakeOf(cron, error)}`);
  }
}

/** croner's texts name its own classes, and a number of fields that is not accepted here. */
function mistakeOf(cron: string, error: unknown): string {
  const fields = cron.trim().split(/\s+/).length;
  if (fields !== 5 && fields !== 6) return 'give five fields, as in "0 9 * * *", or six with the seconds first';
  return (error as Error).message.replace(/^Cron\w*: /, "").replace(/^configuration entry \d+ \((.*)\)/, '"$1"');
}

function isTimeZone(timeZone: unknown): boolean {
  return typeof timeZone === "string" && unlessThrown(() => new Intl.DateTimeFormat("en", { timeZone })) !== undefined;
}
