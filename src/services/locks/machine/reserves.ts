/**
 * The reserves by which locks go on in a full cluster (docs/internals/resources.md). They overlap, so they cost only the
 * largest.
 * @module
 */
import type { Reserve } from "../../../kernel/protocol/access.ts";
import type { Gauge } from "../../../kernel/protocol/machine.ts";
import type { Usage } from "../../../kernel/protocol/quota.ts";
import { freeInReserve, gaugeWithin } from "../../../kernel/quota/usage.ts";

const name = "the locks' reserve";

export const LOCK_RESERVES: Readonly<Record<"data" | "requests" | "held", Reserve>> = {
  /** `runOnce` claims and single flights. They outlive their callers, so they must leave memory for locks. */
  data: { name, share: 1 / 16 },
  /** Lock requests and leases. */
  requests: { name, share: 1 / 8 },
  /** Records of locks that clients already hold. */
  held: { name, share: 3 / 16, passesReplyBound: true },
};

export function lockGauges(usage: Usage): Gauge[] {
  const { reservedBytes } = usage;
  return gaugeWithin("lock_bytes", reservedBytes, freeInReserve(usage, LOCK_RESERVES.requests, reservedBytes));
}
