/**
 * Makes room for live work by giving up what is kept only for the record. Heaps differ, so the primary decides how much
 * may stay, and logs that.
 * @module
 */

import { MAX_BATCH, SHORT_ERROR_LENGTH } from "../limits.ts";
import { decode, encode } from "../state/encoded.ts";
import { isRetained, type Job, NO_EXTRAS, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { hasGeneratedId, hasPayloadToDrop, withoutDiagnostics } from "./tariffs.ts";

export function drop(tables: Tables, keepBytes: number): void {
  for (let count = 0; count < 2 * MAX_BATCH && tables.droppableBytes > Math.max(0, keepBytes); count++) {
    // Recent outcomes go last, because their callers are probably about to ask.
    if (tables.ledger.droppableBytes === 0) return tables.recentOutcomes.shrinkTo(keepBytes);
    const job = tables.ledger.nextToDrop() as Job;
    if (isRetained(job) && job.extras.droppedAt === undefined) tables.dropped++;
    const remainder = remainderOf(tables, job);
    if (remainder === undefined) tables.deleteJob(job);
    else tables.writeJob(remainder);
  }
}

/** A job with a generated id comes up twice: it gives up its payload, and later its row. */
function remainderOf(tables: Tables, job: Job): Job | undefined {
  if (!isRetained(job)) return withoutDiagnostics(job);
  // A slice would keep the whole text alive, so it is copied.
  const error = job.error && (decode(encode(job.error.slice(0, SHORT_ERROR_LENGTH))) as string);
  if (hasGeneratedId(job) && !hasPayloadToDrop(job)) return undefined;
  const extras = withExtras(NO_EXTRAS, { retainedMs: job.extras.retainedMs, droppedAt: tables.nextOrder() });
  return { ...job, data: undefined, result: undefined, error, extras };
}
