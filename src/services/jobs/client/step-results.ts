/**
 * Reads the whole result of a step.
 * @module
 */
import type { StepRef, StepResult } from "../machine/control-calls.ts";
import type { Send } from "./bulk.ts";

type Streamed = NonNullable<StepResult["stream"]>;

export async function stepResultOf(send: Send, step: StepRef): Promise<StepResult | undefined> {
  const result = (await send("readStep", step)) as StepResult | undefined;
  if (result?.stream !== undefined) return withAllValues(send, step, result.stream);
  return result;
}

async function withAllValues(send: Send, step: StepRef, stream: Streamed): Promise<StepResult | undefined> {
  const batches = [...stream.batches];
  for (;;) {
    const from = batches.reduce((sum, { values }) => sum + values!.length, 0);
    if (from >= stream.count)
      return { value: batches.flatMap(({ values }) => values!), stream: { ...stream, batches } };
    const page = ((await send("readStep", { ...step, from })) as StepResult | undefined)?.stream;
    // The job has started afresh meanwhile.
    if (page?.at !== stream.at || page.count !== stream.count) return stepResultOf(send, step);
    batches.push(...page.batches);
  }
}
