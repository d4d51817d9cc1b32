/**
 * Warns when a machine's `deadline` hook returns a date or a non-number. The hook must return a time on the cluster's
 * own clock (`ctx.now`). Any other deadline never comes, so `tick` would silently not be called. The warning does not
 * affect execution.
 * @module
 */
import type { DeadlineHook } from "./deadlines.ts";
import type { Faults } from "./faults.ts";

const YEAR_MS = 365 * 24 * 3_600_000;

/**
 * A number counts as a date only if it is this close to today, so a long duration or `Number.MAX_SAFE_INTEGER` does
 * not. A date further ahead is reported once it is within a year.
 */
const NEAR_MS = YEAR_MS;
/** With a smaller offset, as under a test's clock, a date and a replicated time cannot be told apart. */
const MIN_OFFSET_MS = 20 * YEAR_MS;

const A_DATE =
  "it returns a date, but deadline counts in ctx.now, so tick is not called: compute it from ctx.now, or return the date from calendarDeadline";
const NO_NUMBER: Readonly<Record<DeadlineHook, string>> = {
  deadline:
    "it returns something other than a number, so tick is not called: return a time of ctx.now, or date.getTime() from calendarDeadline",
  calendarDeadline: "it returns something other than a number, so tick is not called: return date.getTime()",
};

export class DeadlineCheck {
  readonly #faults: Faults;
  readonly #mistakes: Map<DeadlineHook, string> = new Map();
  readonly #reported: Set<string> = new Set();

  constructor(faults: Faults) {
    this.#faults = faults;
  }

  /** Checks the `value` that a hook returned. `now` is the approximate replicated time of that call. */
  saw(hook: DeadlineHook, value: unknown, now: number, calendarOffset: number = 0): void {
    const mistake = mistakeIn(hook, value, now, calendarOffset);
    if (mistake === undefined) return void (this.#mistakes.size > 0 && this.#mistakes.delete(hook));
    this.#mistakes.set(hook, mistake);
    if (this.#reported.has(mistake)) return;
    this.#reported.add(mistake);
    this.#faults.report(hook, undefined, mistake);
  }

  /** Returns the current warnings for `status`. `read` must call the deadline hooks, so that `saw` is called again. */
  notes(machine: string, read: () => void): string[] {
    this.#mistakes.clear();
    read();
    return [...this.#mistakes].map(([hook, mistake]) => `${hook} of machine "${machine}" is wrong: ${mistake}`);
  }
}

/** `null`, `false` and `NaN` are ways to say that nothing is due. */
function mistakeIn(hook: DeadlineHook, value: unknown, now: number, calendarOffset: number): string | undefined {
  if (typeof value !== "number") return value && value !== true ? NO_NUMBER[hook] : undefined;
  const isDate = calendarOffset > MIN_OFFSET_MS && Math.abs(value - now - calendarOffset) < NEAR_MS;
  return hook === "deadline" && isDate ? A_DATE : undefined;
}
