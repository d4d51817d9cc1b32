/**
 * Checks a replica's tuning options, alone and against each other, and fills in the defaults.
 * @module
 */

import type { ViewstampError } from "../../protocol/errors.ts";
import { MEMORY_SHARES } from "../../protocol/heap-shares.ts";
import { invalidOption, shownValue } from "../../protocol/option-checks.ts";
import { CORE_DEFAULTS, CORE_OPTIONS, type CoreOptions, type TuningOptions } from "../../protocol/options.ts";
import { MAX_FRAME_BYTES } from "../../protocol/transport.ts";
import { coreMemoryDefaults } from "./memory-defaults.ts";

type Name = keyof TuningOptions;

export const CORE_NAMES = Object.keys(CORE_OPTIONS) as Name[];

/** Space in a frame for the headers around a body, an entry or a message. */
const FRAME_OVERHEAD_BYTES = 16 * 1024;

/** @throws {ViewstampError} `InvalidOptions` */
export function coreOptionsOf(
  given: { readonly [Option in Name]?: unknown },
  nodes: number,
  heapBytes: number,
  memoryBytes: number,
): CoreOptions {
  const names = CORE_NAMES.filter((name) => given[name] !== undefined);
  const valid = names.filter((name) => isInRange(name, given[name]));
  const chosen: Partial<CoreOptions> = Object.fromEntries(valid.map((name) => [name, given[name]]));
  const options: CoreOptions = {
    ...CORE_DEFAULTS,
    ...coreMemoryDefaults(heapBytes),
    minCopies: Math.min(CORE_DEFAULTS.minCopies, nodes),
    keepsMajority: given.minCopies === undefined,
    scalesSnapshots: (given.snapshotEveryBytes ?? given.snapshotEveryEntries) === undefined,
    guardsEdits: true,
    minSuspectMs: chosen.suspectMs ?? CORE_DEFAULTS.minSuspectMs,
    maxOutsideBytes:
      given.maxStateBytes === undefined ? Math.floor(memoryBytes * MEMORY_SHARES.outsideState) : undefined,
    maxLogBytes: memoryBytes * MEMORY_SHARES.log,
    ...chosen,
  };
  const invalid = names.find((name) => !valid.includes(name));
  const error =
    invalid === undefined ? conflictIn(options, nodes) : rangeError(invalid, given[invalid], options, nodes);
  if (error !== undefined) throw error;
  return options;
}

function isInRange(name: Name, value: unknown): boolean {
  const { range, allowsFractions = false, allowsInfinity = false } = CORE_OPTIONS[name];
  if (typeof value !== "number") return false;
  if (value === Number.POSITIVE_INFINITY) return allowsInfinity;
  return value >= range[0] && value <= range[1] && (allowsFractions || Number.isInteger(value));
}

/** The message gives the range that is valid with the other options as they are, not just the option's own range. */
function rangeError(name: Name, value: unknown, options: CoreOptions, nodes: number): ViewstampError {
  const { range, allowsFractions, allowsInfinity } = CORE_OPTIONS[name];
  const fits = (one: number): boolean => conflictIn({ ...options, [name]: one }, nodes) === undefined;
  const inside = [options[name] ?? range[0], ...range].find(fits);
  const [min, max] = range.map((end) => (inside === undefined ? end : lastFitting(inside, end, fits)));
  const note = min === range[0] && max === range[1] ? "" : "; the range depends on the other options";
  const kind = `${allowsInfinity ? "Infinity or " : ""}${allowsFractions ? "a number" : "a whole number"}`;
  return invalidOption(name, `${name} must be ${kind} from ${min} to ${max}, not ${shownValue(value)}${note}`);
}

/**
 * Returns the valid value nearest to `end`, by binary search from the valid value `inside`. Every conflict between
 * options is an upper or lower bound, so the valid values have no gaps.
 */
function lastFitting(inside: number, end: number, fits: (value: number) => boolean): number {
  if (fits(end)) return end;
  const middle = inside + Math.trunc((end - inside) / 2);
  if (middle === inside) return inside;
  return fits(middle) ? lastFitting(middle, end, fits) : lastFitting(inside, middle, fits);
}

/** Returns the error for the first pair of options that contradict each other. */
function conflictIn(options: CoreOptions, nodes: number): ViewstampError | undefined {
  const { heartbeatMs, suspectMs, minCopies, forgetAfterMs, minSessionTtlMs, maxSessionTtlMs } = options;
  const { maxBodyBytes, maxInvokeBytes, maxInFlightBytes, maxPendingBytes } = options;
  if (suspectMs <= 2 * heartbeatMs)
    return invalidOption("suspectMs", `suspectMs (${suspectMs}) must exceed twice heartbeatMs (${heartbeatMs})`);
  if (minCopies > nodes)
    return invalidOption("minCopies", `minCopies (${minCopies}) must not exceed the ${nodes} nodes of the cluster`);
  if (forgetAfterMs !== undefined && forgetAfterMs <= 2 * suspectMs)
    return invalidOption(
      "forgetAfterMs",
      `forgetAfterMs (${forgetAfterMs}) must exceed twice suspectMs (${suspectMs})`,
    );
  if (minSessionTtlMs > maxSessionTtlMs)
    return invalidOption("minSessionTtlMs", `minSessionTtlMs (${minSessionTtlMs}) must not exceed maxSessionTtlMs`);
  if (maxInvokeBytes + maxBodyBytes > MAX_FRAME_BYTES - FRAME_OVERHEAD_BYTES)
    return invalidOption(
      "maxBodyBytes",
      `maxBodyBytes and maxInvokeBytes must fit into one frame of ${MAX_FRAME_BYTES}`,
    );
  if (maxInFlightBytes < maxInvokeBytes || maxInFlightBytes < maxBodyBytes)
    return invalidOption("maxInFlightBytes", "maxInFlightBytes must be at least maxInvokeBytes and maxBodyBytes");
  if (maxPendingBytes < maxBodyBytes)
    return invalidOption("maxPendingBytes", "maxPendingBytes must be at least maxBodyBytes");
  return undefined;
}
