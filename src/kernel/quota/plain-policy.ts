/**
 * The quota without a service's thresholds: a command that grows the state is admitted below the quota, or within the
 * reserve that it declares. A service's policy falls back on these rules.
 * @module
 */
import { largestMachineText, STATE_IS_FULL } from "../protocol/memory-uses.ts";
import type { Admitter, Candidate, Demand, Excess, QuotaPolicy, Usage } from "../protocol/quota.ts";
import { freeForWrites, freeInReserve, stateGauge } from "./usage.ts";

export function plainDemand({ access: { grows, reserve }, callee }: Candidate, usage: Usage): Demand | undefined {
  if (!grows) return undefined;
  if (reserve !== undefined) {
    const free = freeInReserve(usage, reserve, usage.reservedBytes);
    return { kind: "reserved", free, reserveBytes: usage.quota * reserve.share, measurement: "each" };
  }
  const free = freeForWrites(usage);
  return callee?.isCounted ? { kind: "countedWrites", free } : { kind: "writes", free, measurement: "first" };
}

/** `largest` names what takes most of the quota. */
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

export const PLAIN_POLICY: QuotaPolicy = {
  admitter: () => PLAIN_ADMITTER,
  adviceFor: (excess) => plainAdvice(excess, largestMachineText(excess.uses)),
  gauges: (usage) => [stateGauge(usage)],
};
