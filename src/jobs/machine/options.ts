/**
 * The options of a job. Every other list of them derives from these tables, or is a `Record` over their keys, so the
 * compiler names the places that a new option needs. The schemas do not derive from them, because released ones must
 * not change.
 * @module
 */
import type { AddInput, RunOptions } from "./calls.ts";
import type { JobsVersion } from "./rules.ts";

export type JobOption = Exclude<keyof AddInput, "queue" | "data" | "buffers" | "trace">;

/** The version of the machine that added each option. */
const SINCE: Readonly<Record<JobOption, JobsVersion>> = {
  id: 1,
  delayMs: 1,
  at: 1,
  debounce: 2,
  key: 1,
  attempts: 1,
  backoffMs: 1,
  priority: 2,
  group: 2,
  timeLimitMs: 2,
  maxBackoffMs: 6,
  jitter: 6,
};
const NOT_IN_SCHEDULES: Readonly<Record<Exclude<JobOption, keyof RunOptions>, true>> = {
  id: true,
  delayMs: true,
  at: true,
  debounce: true,
};

export const JOB_OPTIONS: readonly string[] = Object.keys(SINCE);
export const RUN_OPTIONS: readonly string[] = /* @__PURE__ */ JOB_OPTIONS.filter((name) => !(name in NOT_IN_SCHEDULES));
export const SCHEDULE_FIELDS: readonly string[] = /* @__PURE__ */ [
  "queue",
  "data",
  "cron",
  "timeZone",
  "everyMs",
  "missed",
  "overlap",
].concat(RUN_OPTIONS);

/** Those of `JOB_OPTIONS` or `RUN_OPTIONS` that are new in a version. */
export function addedIn(version: JobsVersion, options: readonly string[]): string[] {
  return options.filter((name) => SINCE[name as JobOption] === version);
}
