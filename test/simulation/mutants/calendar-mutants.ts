/**
 * Mutants of calendar time.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const POLL = "src/rsm/calendar/clock-poll.ts";

const rare = {
  overrides: { work: "jobs", faults: ["wall clock set", "kill"] },
  why: "Only runs with jobs have a calendar, and a node's clock must be set in them.",
} as const;

export const CALENDAR_MUTANTS: readonly Mutant[] = [
  {
    name: "calendar: a date moved by one clock",
    rules: [24],
    patches: [{ file: POLL, within: "takeCorrection", find: "quorumOf(this.#view)", replace: "1" }],
    ...rare,
  },
  {
    name: "calendar: the primary trusts its own clock",
    rules: [24],
    patches: [
      { file: POLL, find: "ms: wallNow - (askedAt + errorMs)", replace: "ms: this.#node.wallClock.skewMs ?? 0" },
    ],
    ...rare,
  },
  {
    name: "calendar: the offset is missing from the snapshot",
    rules: [10],
    patches: [{ file: "src/rsm/state/state.ts", find: "this.#calendarOffset = header.calendarOffset;", replace: "" }],
    overrides: { work: "jobs" },
    why: "Only runs with jobs have a calendar.",
  },
];
