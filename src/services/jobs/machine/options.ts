/**
 * The options of a job. Every other list of them derives from this table, or is a `Record` over its keys, so the
 * compiler names the places that a new option needs. The schemas do not derive from them, because released ones must
 * not change.
 * @module
 */
import type { AddInput, RunOptions } from "./calls.ts";

export type JobOption = Exclude<keyof AddInput, "queue" | "data" | "parts" | "buffers" | "trace">;

/** Whether a schedule has the option too. */
const IS_RUN_OPTION: { readonly [Name in JobOption]: Name extends keyof RunOptions ? true : false } = {
  id: false,
  delayMs: false,
  at: false,
  debounce: false,
  key: true,
  attempts: true,
  backoffMs: true,
  priority: true,
  group: true,
  timeLimitMs: true,
  maxBackoffMs: true,
  jitter: true,
  tags: true,
};

export const JOB_OPTIONS: readonly string[] = Object.keys(IS_RUN_OPTION);
const RUN_OPTIONS: readonly string[] = /* @__PURE__ */ JOB_OPTIONS.filter((name) => IS_RUN_OPTION[name as JobOption]);
export const SCHEDULE_FIELDS: readonly string[] = /* @__PURE__ */ [
  "queue",
  "data",
  "cron",
  "timeZone",
  "everyMs",
  "missed",
  "overlap",
].concat(RUN_OPTIONS);
