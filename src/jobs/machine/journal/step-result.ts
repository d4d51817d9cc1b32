/**
 * Reads a result that is too large for the timeline.
 * @module
 */
import type { JobRef } from "../calls.ts";
import { decode } from "../state/encoded.ts";
import type { Tables } from "../state/tables.ts";
import { Journal } from "./journal.ts";

export type StepRef = JobRef & { readonly name: string };

/** `undefined` if there is none. A done job may keep only its size. */
export function findStepResult(tables: Tables, { queue, id, name }: StepRef): unknown {
  const job = tables.job(queue, id);
  if (job === undefined) return undefined;
  const journal = new Journal(tables, job);
  // A closed journal has no index of names.
  for (let index = journal.length - 1; index >= 0; index--) {
    const head = journal.head(index);
    if (head.name === name) return head.state === "done" ? journal.value(index) : undefined;
  }
  return decode(job.extras.steps?.find((step) => step.name === name)?.value);
}
