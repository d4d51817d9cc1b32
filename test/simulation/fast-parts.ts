/**
 * The real parts, in a world that asks the runtime when promises have come to rest. The run is the same (`trace-hash.test.ts`).
 * @module
 */

import process from "node:process";
import type { Parts } from "../../src/simulator/simulation.ts";
import { realParts } from "./parts.ts";
import type { CampaignPlan } from "./plan.ts";

export function fastParts(plan: CampaignPlan): Parts {
  return { ...realParts(plan), drained };
}

/** A tick that a microtask asks for comes when no microtask is left. */
export function drained(): Promise<void> {
  return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)));
}
