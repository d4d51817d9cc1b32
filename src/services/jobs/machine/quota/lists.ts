/**
 * What a job is charged for the lists that its row refers to besides its journal: its large values and its stream. They
 * lie outside the heap, and only commands that the quota has admitted add to them.
 * @module
 */
import type { Parts } from "../part-calls.ts";
import { isChild, isRetained, type Job, keepsPayload, NO_EXTRAS } from "../state/rows.ts";
import { recordMemory } from "../store/records.ts";
import { type Charge, staysWhole } from "./costs.ts";

/** A value's row and index entries, and a reference to it. */
const LARGE_VALUE_MEMORY = 1000;

/** The allowance for garbage covers the records of the parts, since only small parts share a segment. */
export function partsMemory(parts: Pick<Parts, "bytes"> | undefined): number {
  return parts === undefined ? 0 : LARGE_VALUE_MEMORY + recordMemory(parts.bytes);
}

export function hasLists({ extras }: Job): boolean {
  return (extras.dataParts ?? extras.resultParts ?? extras.stream) !== undefined;
}

/** `keepsAll` says whether a prepaid job gives up no more than its texts. The rest follows `dropPayload`. */
export function withLists(charge: Charge, job: Job, keepsAll: (job: Job) => boolean): Charge {
  if (job.extras === NO_EXTRAS) return charge;
  const { dataParts, resultParts, messages, stream } = job.extras;
  const data = partsMemory(dataParts);
  let later = partsMemory(resultParts) + (stream?.memory ?? 0);
  if (messages !== undefined) for (const { parts } of messages) later += partsMemory(parts);
  if (data + later === 0) return charge;
  const isPrepaid = job.prepaid !== undefined;
  const isWhole = isPrepaid ? keepsAll(job) : !isRetained(job) || keepsPayload(job) || staysWhole(job);
  const keptData = isWhole || (isPrepaid && job.state === "failed") ? data : 0;
  const keptLater = isWhole ? later : 0;
  return {
    ...charge,
    bytes: charge.bytes + data + later,
    outside: charge.outside + data + later,
    droppable: charge.droppable + data + later - keptData - keptLater,
    begun: charge.begun + keptLater + (isChild(job) ? keptData : 0),
  };
}
