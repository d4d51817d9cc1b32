/**
 * Checks of the options that the edge client acts on. The node checks the rest.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";

/** A call may be retried for this long, which is half of the longest time that a node stores its answer. */
export const MAX_CALL_MS = 1_800_000;

/** Checks the names of the options, every duration among them, and the signal. */
export function checkOptions(
  options: object,
  known: readonly string[],
  whose: string,
  maxMs: number = MAX_CALL_MS,
): void {
  check(typeof options === "object" && options !== null, `the options of ${whose}`, "an object", options);
  for (const [option, value] of Object.entries(options)) {
    if (!known.includes(option))
      throw invalid(`${whose} has no option "${option}"; there are: ${known.join(", ")}`, option);
    if (value === undefined) continue;
    if (option.endsWith("Ms"))
      check(typeof value === "number" && value >= 1 && value <= maxMs, option, `a number from 1 to ${maxMs}`, value);
    if (option === "signal") check(typeof value?.addEventListener === "function", option, "an AbortSignal", value);
  }
}

/** @throws {ViewstampError} `InvalidOptions` unless `isValid` */
export function check(isValid: boolean, option: string, expected: string, value: unknown): void {
  if (isValid) return;
  const shown = typeof value === "string" ? JSON.stringify(value) : typeof value === "number" ? value : typeof value;
  throw invalid(`${option} must be ${expected}, not ${shown}`, option);
}

function invalid(text: string, option: string): ViewstampError {
  return new ViewstampError("InvalidOptions", text, { data: { option } });
}
