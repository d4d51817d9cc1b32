/**
 * Reads the whole result of a step.
 * @module
 */
import type { StepRef, StepResult } from "../machine/control-calls.ts";
import type { Send } from "./bulk.ts";

export async function stepResultOf(send: Send, step: StepRef): Promise<StepResult | undefined> {
  return (await send("readStep", step)) as StepResult | undefined;
}
