/**
 * The real parts, with a faster way to wait for promises to settle. The run is the same (`trace-hash.full.ts`).
 * @module
 */

import process from "node:process";
import type { Parts } from "../../../src/testing/simulator/simulation.ts";
import { realParts } from "./parts.ts";
import type { CampaignPlan } from "./plan.ts";

export function fastParts(plan: CampaignPlan): Parts {
  return { ...realParts(plan), drained };
}

/** A `nextTick` that a microtask requests runs only when no microtask is left. */
export function drained(): Promise<void> {
  return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)));
}
