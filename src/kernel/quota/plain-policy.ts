/**
 * Implements the default rules of the memory quota. Once the state has reached the quota, the primary refuses commands
 * that grow it. A command may declare a *reserve*: extra memory beyond the quota. Such a command still works in a full
 * cluster. A service can add further rules.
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
