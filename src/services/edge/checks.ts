/**
 * Checks of the options that the edge client acts on. The node checks the rest.
 * @module
 */
import { checkNumber, checkOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";

/** A call may be retried for this long, which is half of the longest time that a node stores its answer. */
export const MAX_CALL_MS = 1_800_000;

/** Checks the names of the options, every duration among them, and the signal. */
export function checkOptions(
  options: object,
  known: readonly string[],
  owner: string,
  maxMs: number = MAX_CALL_MS,
): void {
  refuseUnknown(options, known, owner);
  for (const [option, value] of Object.entries(options)) {
    if (value === undefined) continue;
    if (option.endsWith("Ms")) checkNumber(option, value, 1, maxMs);
    // Edge runtimes have their own signal classes, so only the shape is checked.
    if (option === "signal")
      checkOption(typeof value?.addEventListener === "function", option, "an AbortSignal", value);
  }
}
