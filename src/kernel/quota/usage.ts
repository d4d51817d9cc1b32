/**
 * Computes how much of its memory quota a state takes, and how much is free (docs/internals/resources.md). The quota is
 * in bytes of heap, and data that lies outside the heap counts for less.
 * @module
 */
import type { Reserve } from "../protocol/access.ts";
import type { Gauge } from "../protocol/machine.ts";
import type { Counted } from "../protocol/machine-memory.ts";
import type { Usage } from "../protocol/quota.ts";

/** Long values get this much of the budget outside the heap. Watches and snapshots keep the overwritten ones alive. */
export const LONG_VALUES_SHARE: number = 3 / 4;

/**
 * The part of the quota that a kind without a reserve may take between two measurements, regardless of the others.
 * Commands whose kind is not determined leave this much free.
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
 * What is free for data that takes `ownBytes`. Other data counts only up to the quota, so data that overshoots it takes
 * nothing from the reserve.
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

/** The limit is where the value would meet its threshold, if only more of the same were added. */
export function gaugeWithin(name: string, value: number, free: number): Gauge[] {
  return value === 0 && free <= 0 ? [] : [{ name, value, limit: Math.max(0, Math.ceil(value + free)) }];
}
