/**
 * Estimates how long the whole cluster was down, so that the TTLs of keys count that time
 * (docs/internals/replication.md#downtime). In an outage the cluster's clock stops, but the date advances. The *rise*
 * is how much the date has gained on that clock. Only a rise at the start of a view counts. A later rise would also
 * shorten the TTLs of keys written after the outage.
 *
 * Setting the date forward causes a rise too. So the caller uses the host's uptime to cap the outage, where it can.
 * Otherwise this file allows for *setbacks*, which are earlier backward steps of the date. A rise that only undoes a
 * setback is not an outage.
 * @module
 */
import { AGREEMENT_MS, TOLERANCE_MS } from "./agreement.ts";

/** Two offsets may come from different nodes' clocks, so a rise or fall up to this size means nothing. */
const MARGIN_MS = AGREEMENT_MS + TOLERANCE_MS;

const MAX_SETBACKS = 8;

/**
 * For each backward step of the date that has not been undone, how far the date is still behind, in descending order.
 * It is unknown whether the date was wrong before the step or after it.
 */
export type Setbacks = readonly number[];

/** The shortest time that an outage can have lasted if the date was right before and after it. */
export function outageIn(riseMs: number): number {
  return Math.max(0, riseMs - MARGIN_MS);
}

/**
 * Like `outageIn`, but a rise that undoes a setback is not an outage. The rest of the rise may have passed before the
 * setback was seen, and so before the newest keys were written; it therefore counts only if it exceeds the setback.
 * Never counting it would let a small setback hide an outage of any length. As it is, a setback hides downtime only
 * once, and at most twice its own size.
 */
export function outageDespite(setbacks: Setbacks, riseMs: number): number {
  const returnMs = returnIn(setbacks, riseMs);
  return riseMs > 2 * returnMs ? outageIn(riseMs - returnMs) : 0;
}

/** Returns the setbacks after this rise. A rise that is too small to undo a setback changes nothing. */
export function setbacksAfter(setbacks: Setbacks, riseMs: number): Setbacks {
  const isSetback = riseMs < -MARGIN_MS;
  const stepMs = isSetback ? riseMs : returnIn(setbacks, riseMs);
  return (isSetback ? [...setbacks, 0] : setbacks)
    .map((ms) => ms - stepMs)
    .filter((ms) => ms > MARGIN_MS)
    .slice(-MAX_SETBACKS);
}

/** The largest setback that the rise makes up for, or 0. */
function returnIn(setbacks: Setbacks, riseMs: number): number {
  return (riseMs > MARGIN_MS && setbacks.find((ms) => ms <= riseMs + MARGIN_MS)) || 0;
}
