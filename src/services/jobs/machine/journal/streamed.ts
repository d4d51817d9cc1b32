/**
 * What the record of a step does to the values that the step has streamed.
 * @module
 */
import { refusal } from "../refusals.ts";
import { type Job, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { Stream } from "../store/streams.ts";
import type { RecordInput } from "./calls.ts";
import type { Journal } from "./journal.ts";

/** A replay takes such a step's result from the stream, so all of it must be there. */
export function checkStreamed(tables: Tables, job: Job, records: readonly RecordInput[]): void {
  for (const { name, streamed } of records)
    if (streamed !== undefined && streamed !== new Stream(tables, job.extras.stream).openCountOf(name))
      throw refusal({ code: "StreamGap", name });
}

/** The journal has the records already. Only a step that it has recorded as done keeps its values. */
export function withStreamEnded(tables: Tables, journal: Journal, job: Job, records: readonly RecordInput[]): Job {
  if (job.extras.stream === undefined) return job;
  const stream = new Stream(tables, job.extras.stream);
  for (const { name, kind } of records) {
    if (kind === "undo" || stream.openCountOf(name) === 0) continue;
    const { state, streamed } = journal.latest(name)!;
    if (state === "done" && streamed !== undefined) stream.seal(name);
    else stream.takeBack(name);
  }
  return { ...job, extras: withExtras(job.extras, { stream: stream.ref }) };
}
