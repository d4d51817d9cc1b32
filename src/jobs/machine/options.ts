/**
 * The options of a job. Every other list of them derives from this table, or is a `Record` over its keys, so the
 * compiler names the places that a new option needs. The schemas do not derive from it, because released ones must not
 * change.
 * @module
 */
import type { AddInput, RunOptions } from "./calls.ts";
import type { JobsVersion } from "./rules.ts";

export type JobOption = Exclude<keyof AddInput, "queue" | "data" | "buffers" | "trace">;

/** `since` is the version of the machine that added the option. */
const OPTIONS: {
  readonly [Name in JobOption]: {
    readonly since: JobsVersion;
    readonly inSchedules: Name extends keyof RunOptions ? true : false;
  };
} = {
  id: { since: 1, inSchedules: false },
  delayMs: { since: 1, inSchedules: false },
  at: { since: 1, inSchedules: false },
  debounce: { since: 2, inSchedules: false },
  key: { since: 1, inSchedules: true },
  attempts: { since: 1, inSchedules: true },
  backoffMs: { since: 1, inSchedules: true },
  priority: { since: 2, inSchedules: true },
  group: { since: 2, inSchedules: true },
  timeLimitMs: { since: 2, inSchedules: true },
  maxBackoffMs: { since: 6, inSchedules: true },
  jitter: { since: 6, inSchedules: true },
};

export const JOB_OPTIONS: readonly string[] = Object.keys(OPTIONS);
export const RUN_OPTIONS: readonly string[] = /* @__PURE__ */ JOB_OPTIONS.filter(
  (name) => OPTIONS[name as JobOption].inSchedules,
);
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
  return options.filter((name) => OPTIONS[name as JobOption].since === version);
}
