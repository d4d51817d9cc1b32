/**
 * Reads the whole result of one step, message or child, which the timeline shows only if it is small.
 * @module
 */
import type { QueryContext } from "../../../kernel/machine/definitions/definition.ts";
import type { ReadStepInput, StepRef, StepResult } from "./control-calls.ts";
import { wholeDateOf } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { refusal } from "./refusals.ts";
import { outcomeOfDeleted } from "./retention.ts";
import { decode } from "./state/encoded.ts";
import { defined, isDropped, type Job } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { streamedValuesOf } from "./streaming.ts";

/** `undefined` unless the call has ended well. @throws {MachineError} `JobNotFound`, `StepDropped` */
export function readStep(tables: Tables, step: ReadStepInput, ctx: QueryContext): StepResult | undefined {
  const { queue, id, name } = step;
  const job = tables.job(queue, id);
  if (job === undefined && outcomeOfDeleted({ tables, date: wholeDateOf(ctx) }, step) === undefined)
    throw refusal({ code: "JobNotFound", queue, id });
  const result = job === undefined || isDropped(job) ? "dropped" : resultOf(tables, job, name);
  if (result === "dropped") throw refusal({ code: "StepDropped", queue, id, name });
  if (result?.stream === undefined) return result;
  return { stream: { ...result.stream, batches: streamedValuesOf(tables, job!, step, ctx) } };
}

/** The query of version 4, whose reply cannot tell a dropped result from a missing one. */
export function findStepResult(tables: Tables, { queue, id, name }: StepRef): unknown {
  const job = tables.job(queue, id);
  const result = job && resultOf(tables, job, name);
  return result === "dropped" ? undefined : result?.value;
}

function resultOf(tables: Tables, job: Job, name: string): StepResult | "dropped" | undefined {
  const journal = new Journal(tables, job);
  // A closed journal has no index of names, so we scan it.
  for (let index = journal.length - 1; index >= 0; index--) {
    const head = journal.head(index);
    if (head.name !== name) continue;
    if (head.state !== "done") return undefined;
    if (head.streamed !== undefined) return { stream: { at: head.at, count: head.streamed, batches: [] } };
    const { valueBytes, parts, buffers } = head;
    return valueBytes === undefined ? defined({ value: journal.value(index), parts, buffers }) : "dropped";
  }
  const checkpoint = job.extras.steps?.find((step) => step.name === name);
  if (checkpoint === undefined) return undefined;
  return job.state === "done" ? "dropped" : defined({ value: decode(checkpoint.value), buffers: checkpoint.buffers });
}
