/**
 * Which of the calls that add one job, or read or manage jobs, need version 6. The edge client makes no others, and
 * needs to tell no earlier versions apart, since every cluster that it can reach runs at least version 4.
 * @module
 */
import type { JobOption } from "./options.ts";

export type Fields = Readonly<Record<string, unknown>>;

export const NEEDS_6: unique symbol = Symbol();

const CALLS_6 = ["pauseGroup", "resumeGroup", "retryMatching", "cancelMatching"];
export const JOB_FIELDS_6: readonly JobOption[] = ["maxBackoffMs", "jitter"];

/** The fields that version 6 adds. */
const FIELDS_6: Readonly<Record<string, readonly string[]>> = {
  add: JOB_FIELDS_6,
  list: ["group", "key"],
  configure: ["groupRate", "groupMaxWaiting", "attempts", "backoffMs", ...JOB_FIELDS_6, "failedHoldsKey"],
};

/** The input as earlier versions take it, or `NEEDS_6`. */
export function beforeVersion6(name: string, input: unknown): unknown {
  if (CALLS_6.includes(name)) return NEEDS_6;
  return name in FIELDS_6 ? (without(FIELDS_6[name]!, input) ?? NEEDS_6) : input;
}

/** A version refuses unknown fields even if they are `undefined`. Returns `undefined` if one of them has a value. */
export function without(fields: readonly string[], value: unknown): Fields | undefined {
  const input: Fields = Object(value);
  if (!fields.some((field) => field in input)) return input;
  if (fields.some((field) => input[field] !== undefined)) return undefined;
  return Object.fromEntries(Object.entries(input).filter(([field]) => !fields.includes(field)));
}
