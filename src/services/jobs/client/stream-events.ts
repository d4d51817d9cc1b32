/**
 * Turns the pages of a job's stream into what its readers get.
 * @module
 */
import { decodeValue } from "../../../kernel/protocol/codec/values.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import type { StreamEvent } from "../machine/calls.ts";
import type { Parts } from "../machine/part-calls.ts";
import type { Batch } from "../machine/store/streams.ts";
import { positionAt, type StreamPage } from "../machine/stream-calls.ts";
import { type LargeValue, revive } from "./values.ts";

/** The values of a batch, as its writer or a reader has them. */
export interface WholeValues extends Pick<Batch, "values" | "buffers"> {
  readonly large?: LargeValue | undefined;
}

export function valuesOf({ values, large, buffers }: WholeValues): unknown[] {
  return revive(large === undefined ? (decodeValue(values!) as unknown[]) : [large.decode()], buffers);
}

/** Gives the page of `ask` with its large values. If one is taken back or dropped meanwhile, it asks again. */
export async function wholePage(
  ask: () => Promise<unknown>,
  fetch: (parts: Parts) => Promise<LargeValue>,
): Promise<StreamPage | undefined> {
  for (;;) {
    const page = (await ask()) as StreamPage | undefined;
    try {
      for (const batch of page?.batches ?? [])
        if (batch.parts) Object.assign(batch, { large: await fetch(batch.parts) });
      return page;
    } catch (error) {
      if (!hasCode(error, "JobDataDropped")) throw error;
    }
  }
}

/** A `wholePage` gives at least one. Neighbouring batches of a step make one event. */
export function eventsOf(page: StreamPage | undefined): StreamEvent[] {
  if (page === undefined) return [];
  const { from, batches, settled, end } = page;
  const events: StreamEvent[] = [];
  let [keep, first] = [from.count, 0];
  for (const [index, batch] of batches.entries()) {
    const { step, count } = batch;
    if (batches[index + 1]?.step === step) continue;
    const values = batches.slice(first, index + 1).flatMap(valuesOf);
    events.push({ keep, step, values, position: positionAt(batch, settled) });
    [keep, first] = [count, index + 1];
  }
  if (end !== undefined || events.length === 0)
    events.push({ keep, values: [], position: positionAt(batches.at(-1) ?? from, settled), ...(end && { end }) });
  return events;
}

/** The values that each step has in the stream now. `ask` gives a `wholePage`. */
export async function valuesBySteps(
  ask: (after: string | undefined) => Promise<StreamPage | undefined>,
  steps: readonly string[],
): Promise<Map<string, unknown[]>> {
  let batches: StreamPage["batches"] = [];
  const found = new Map<string, unknown[]>(steps.map((step) => [step, []]));
  for (let page = await ask(undefined); page !== undefined;) {
    const { from, settled, hasMore } = page;
    batches = [
      ...batches.filter(({ count }) => count <= from.count),
      ...page.batches.filter(({ step }) => found.has(step)),
    ];
    page = hasMore ? await ask(positionAt(page.batches.at(-1) ?? from, settled)) : undefined;
  }
  for (const batch of batches) for (const value of valuesOf(batch)) found.get(batch.step)!.push(value);
  return found;
}
