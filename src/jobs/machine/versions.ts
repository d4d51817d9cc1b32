/**
 * Which calls need a later version of the machine.
 * @module
 */

import type { VersionedInput } from "../../machine/definition.ts";
import type { WorkInput } from "./calls.ts";
import { addedIn, JOB_OPTIONS, RUN_OPTIONS } from "./options.ts";

type Fields = Readonly<Record<string, unknown>>;

const OUTCOME_FIELDS = ["detail", "buffers", "next"];

/** The fields that version 2 adds to the inputs of version 1. */
const NEW_FIELDS: Readonly<Record<string, readonly string[]>> = {
  add: [...addedIn(2, JOB_OPTIONS), "buffers", "trace"],
  schedule: [...addedIn(2, RUN_OPTIONS), "buffers", "overlap"],
  work: ["host", "progress"],
  list: ["newestFirst", "search"],
};

/** For `journal`, or a call that version 1 has. A version refuses unknown fields even if they are `undefined`. */
export function lowestVersionOfInput(name: string, input: unknown): VersionedInput {
  if (name === "work" && Object(input).level !== undefined) {
    const { outcomes } = input as WorkInput;
    return {
      version: Array.isArray(outcomes) && outcomes.some((outcome) => "lacksRoom" in Object(outcome?.next)) ? 4 : 3,
      input,
    };
  }
  if (name === "journal") return { version: "waitsForRoom" in Object(input) ? 4 : 3, input };
  const fields = NEW_FIELDS[name];
  if (fields === undefined) return { version: 1, input };
  const plain = without(fields, input);
  if (plain === undefined) return { version: 2, input };
  if (!Array.isArray(plain["outcomes"])) return { version: 1, input: plain };
  const outcomes = plain["outcomes"].map((outcome) => without(OUTCOME_FIELDS, outcome));
  return outcomes.includes(undefined) ? { version: 2, input } : { version: 1, input: { ...plain, outcomes } };
}

/** `undefined` if one of the fields has a value. */
function without(fields: readonly string[], value: unknown): Fields | undefined {
  const input: Fields = Object(value);
  if (!fields.some((field) => field in input)) return input;
  if (fields.some((field) => input[field] !== undefined)) return undefined;
  return Object.fromEntries(Object.entries(input).filter(([field]) => !fields.includes(field)));
}
