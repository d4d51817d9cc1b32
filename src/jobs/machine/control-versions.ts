/**
 * Which version of the machine a call needs that adds one job, or reads or manages jobs. The edge client makes no
 * others.
 * @module
 */
import type { VersionedInput } from "../../machine/definition.ts";
import { addedIn, JOB_OPTIONS } from "./options.ts";

export type Fields = Readonly<Record<string, unknown>>;

const CALLS_2 = ["configure", "pause", "resume", "retryAll", "cancelAll", "send"];
const CALLS_6 = ["pauseGroup", "resumeGroup", "retryMatching", "cancelMatching", "workers", "pausedGroups"];
export const JOB_FIELDS_6: readonly string[] = addedIn(6, JOB_OPTIONS);

/** The fields that version 2 adds to the inputs of version 1. */
const FIELDS_2: Readonly<Record<string, readonly string[]>> = {
  add: [...addedIn(2, JOB_OPTIONS), "buffers", "trace"],
  list: ["newestFirst", "search"],
};

/** The fields that version 6 adds. */
const FIELDS_6: Readonly<Record<string, readonly string[]>> = {
  add: JOB_FIELDS_6,
  list: ["group", "key"],
  configure: ["groupRate", "groupMaxWaiting", "attempts", "backoffMs", ...JOB_FIELDS_6, "failedHoldsKey"],
};

export function lowestControlVersion(name: string, given: unknown): VersionedInput {
  const input = name in FIELDS_6 ? without(FIELDS_6[name]!, given) : given;
  if (CALLS_6.includes(name) || (name in FIELDS_6 && input === undefined)) return { version: 6, input: given };
  if (name === "reschedule" || (name === "retry" && "failedSteps" in Object(input))) return { version: 4, input };
  if (name in FIELDS_2) return inVersion1Or2(FIELDS_2[name]!, input);
  return { version: CALLS_2.includes(name) ? 2 : 1, input };
}

export function inVersion1Or2(newFields: readonly string[], input: unknown): VersionedInput {
  const plain = without(newFields, input);
  return plain === undefined ? { version: 2, input } : { version: 1, input: plain };
}

/** A version refuses unknown fields even if they are `undefined`. Returns `undefined` if one of them has a value. */
export function without(fields: readonly string[], value: unknown): Fields | undefined {
  const input: Fields = Object(value);
  if (!fields.some((field) => field in input)) return input;
  if (fields.some((field) => input[field] !== undefined)) return undefined;
  return Object.fromEntries(Object.entries(input).filter(([field]) => !fields.includes(field)));
}
