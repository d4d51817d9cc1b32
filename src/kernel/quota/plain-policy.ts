/**
 * Implements the default rules of the quota on the state's memory. The primary admits a command that grows the state
 * only while the state is below the quota. A command may also declare a *reserve* above the quota, so that it still
 * works in a full cluster. A service can add further rules to these.
 * @module
 */
import { largestMachineText, STATE_IS_FULL } from "../protocol/memory-uses.ts";
import type { Admitter, Candidate, Demand, Excess, QuotaDeclarations, QuotaPolicy, Usage } from "../protocol/quota.ts";
import { freeForWrites, freeInReserve, reserveGauges, stateGauge } from "./usage.ts";

export function plainDemand({ access: { grows, reserve }, callee }: Candidate, usage: Usage): Demand | undefined {
  if (!grows) return undefined;
  if (reserve !== undefined) {
    const free = freeInReserve(usage, reserve, usage.reservedBytes);
    return { kind: "reserved", free, reserveBytes: usage.quota * reserve.share, measurement: "each" };
  }
  const free = freeForWrites(usage);
  return callee?.isCounted ? { kind: "countedWrites", free } : { kind: "writes", free, measurement: "first" };
}

/** Returns the text of a refusal for a full state. `largest` names the data that takes most of the quota. */
export function plainAdvice({ quota, access: { reserve } }: Excess, largest: string): string {
  return `${STATE_IS_FULL} ${quota}${reserve ? ` and ${reserve.name}` : ""}: ${largest}; delete data`;
}

const PLAIN_ADMITTER: Admitter = {
  isNear: (_body, usage, growth) => growth >= freeForWrites(usage),
  demandOf: plainDemand,
  decide: (_demand, fits) => (fits ? "admit" : "measure"),
  appended: () => {},
  takeTick: () => undefined,
};

export function plainPolicy(machines: QuotaDeclarations): QuotaPolicy {
  return {
    admitter: () => PLAIN_ADMITTER,
    adviceFor: (excess) => plainAdvice(excess, largestMachineText(excess.uses) + machines.adviceOf(excess.uses[0])),
    gauges: (usage) => [stateGauge(usage), ...reserveGauges(usage, machines.reserves)],
  };
}
