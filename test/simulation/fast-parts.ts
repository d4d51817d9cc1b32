/**
 * The real parts, in a world that asks the runtime when promises have come to rest. The run is the same (`trace.test.ts`).
 * @module
 */
import process from "node:process";
import { REAL_PARTS } from "../../src/simulator/parts.ts";
import type { Parts } from "../../src/simulator/simulation.ts";

export const FAST_PARTS: Parts = (plan) => ({ ...REAL_PARTS(plan), drained });

/** A tick that a microtask asks for comes when no microtask is left. */
export function drained(): Promise<void> {
  return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)));
}
