/**
 * Computes how much of the memory quota is used, and how much is free (docs/internals/resources.md). The quota counts
 * bytes of heap. A byte outside the heap may count as only a fraction of a byte.
 * @module
 */
import type { Reserve } from "../protocol/access.ts";
import type { Gauge } from "../protocol/machine.ts";
import type { Counted } from "../protocol/machine-memory.ts";
import type { Usage } from "../protocol/quota.ts";

/** Long values may use this share of the off-heap budget. The rest is for overwritten values that are still read. */
export const LONG_VALUES_SHARE: number = 3 / 4;

/**
 * The share of the quota that each kind of command without a reserve may use between two measurements, regardless of
 * the other kinds. The primary skips classifying commands only while at least this share is free.
 */
export const OWN_SHARE: number = 1 / 32;

export function usageOf(
  quota: number,
  outsideWeight: number,
  counted: Counted,
  measured: Pick<Counted, "bytes" | "reservedBytes">,
): Usage {
  const bytes = counted.bytes + measured.bytes;
  const valueWeight = Math.min(1, outsideWeight / LONG_VALUES_SHARE);
  const charge = bytes - (1 - outsideWeight) * counted.outsideBytes - (1 - valueWeight) * counted.valueBytes;
  const reservedBytes = counted.reservedBytes + measured.reservedBytes;
  return { quota, bytes, reservedBytes, charge, outsideWeight, counted };
}

export function freeForWrites({ quota, charge }: Usage): number {
  return quota - charge;
}

/**
 * Returns the bytes still free for a reserve's data, which now takes `ownBytes`. Other data counts only up to the
 * quota, so it cannot use up the reserve by exceeding the quota.
 */
export function freeInReserve({ quota, charge }: Usage, { share }: Reserve, ownBytes: number): number {
  return quota * (1 + share) - Math.min(charge - ownBytes, quota) - ownBytes;
}

export function stateGauge({ quota, bytes, charge }: Usage): Gauge {
  return { name: "state_bytes", value: bytes, limit: charge === bytes ? quota : Math.round((quota * bytes) / charge) };
}

export function reserveGauges(usage: Usage, reserves: readonly Reserve[]): Gauge[] {
  const { reservedBytes: bytes } = usage;
  return reserves.flatMap((one) => (one.gauge ? gaugeWithin(one.gauge, bytes, freeInReserve(usage, one, bytes)) : []));
}

/** Returns a gauge whose limit is the value plus the free bytes, or no gauge if nothing is used and nothing is free. */
export function gaugeWithin(name: string, value: number, free: number): Gauge[] {
  return value === 0 && free <= 0 ? [] : [{ name, value, limit: Math.max(0, Math.ceil(value + free)) }];
}
