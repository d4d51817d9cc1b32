/**
 * Frees quota for live work by giving up what is kept only for the record. Heaps differ, so the primary decides how
 * much may stay, and logs that.
 *
 * Things give way in this order:
 *
 * - The data, results and steps of done and cancelled jobs. They are passed over while they are less than a quarter of
 *   what is droppable, so that weeks of errors cannot displace new results.
 * - The errors and progress of unfinished jobs.
 * - A failed job's earlier errors, and all but the start of its last.
 * - The rest of that error. A stock error takes its place, which still says whether an effect was left undone.
 * @module
 */

import type { Reading } from "../execution.ts";
import { Journal } from "../journal/journal.ts";
import { ENTRY_BUDGET, MAX_BATCH, SHORT_ERROR_LENGTH } from "../limits.ts";
import { cut } from "../state/encoded.ts";
import { isRetained, type Job, NO_EXTRAS, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { shortErrorOf } from "../undoing.ts";
import { hasPayloadToDrop, isDisposable, staysWhole, withoutDiagnostics, withShortError } from "./costs.ts";
import { hasLists } from "./lists.ts";
import { keepsAll } from "./prepaid.ts";
import { shortened, stockErrorFor, withoutTexts } from "./texts.ts";

export function drop(tables: Tables, keepBytes: number): void {
  dropBatch(tables, keepBytes);
  tables.largeValues.freeUnused();
}

function dropBatch(tables: Tables, keepBytes: number): void {
  const execution = { tables, budget: ENTRY_BUDGET };
  const isOver = (): boolean => tables.droppableBytes > Math.max(0, keepBytes);
  for (let count = 0; count < 2 * MAX_BATCH && execution.budget > 0 && isOver(); count++) {
    // Recent outcomes go last, because their callers are probably about to ask.
    if (tables.ledger.droppableBytes === 0) return tables.recentOutcomes.shrinkTo(keepBytes);
    const job = tables.ledger.nextToDrop(tables.rules) as Job;
    if (job.prepaid !== undefined && keepsAll(job)) {
      const short = shortened(job);
      tables.writeJob(short === job ? withoutTexts(job) : short);
      continue;
    }
    if (tables.rules.keepsUntilExpiry && staysWhole(job)) {
      tables.writeJob(withShortError(job));
      continue;
    }
    if (isRetained(job) && job.extras.droppedAt === undefined) tables.dropped++;
    if (!isRetained(job)) tables.writeJob(withoutDiagnostics(job));
    // A disposable job comes up twice: it gives up its payload, and later its row.
    else if (isDisposable(job) && !hasPayloadToDrop(job) && !hasLists(job)) tables.deleteJob(job);
    else dropPayload(execution, job);
  }
}

/**
 * Leaves a retained job its id, group and tags, the start of its error and, if it has failed, its number of steps. A
 * failed job that is prepaid also keeps its data.
 */
export function dropPayload(execution: Reading, job: Job): void {
  const { tables } = execution;
  const { retainedMs, isKept, placeInKey, buffers, dataParts, parent, sagaRuns } = job.extras;
  const [error, unreported] = remainingErrorsOf(execution, job);
  const keepsData = job.prepaid !== undefined && job.state === "failed";
  const finishedSteps = tables.rules.keepsFailedJobs && job.state === "failed" ? countSteps(execution, job) : undefined;
  const extras = withExtras(NO_EXTRAS, {
    retainedMs,
    droppedAt: tables.nextOrder(),
    isKept,
    finishedSteps,
    unreported,
    placeInKey,
    sagaRuns,
    tags: job.extras.tags,
    group: tables.rules.countsEveryDrop ? job.extras.group : undefined,
    ...(keepsData && { buffers, dataParts, parent }),
  });
  tables.writeJob({ ...job, data: keepsData ? job.data : undefined, result: undefined, error, extras });
}

/** A prepaid job has paid only for stock errors. A saga's errors name its effects, and its journal pays for them. */
function remainingErrorsOf(execution: Reading, job: Job): [error: string | undefined, unreported: string | undefined] {
  const { unreported, undos } = job.extras;
  if (job.prepaid === undefined) return [shortErrorOf(execution, job), unreported];
  if (undos !== undefined) return [shortErrorOf(execution, job), unreported && cut(unreported, SHORT_ERROR_LENGTH)];
  return [job.state === "failed" ? stockErrorFor(job.error) : undefined, stockErrorFor(unreported)];
}

function countSteps(execution: Reading, job: Job): number {
  const journal = new Journal(execution.tables, job);
  let count = job.extras.steps?.length ?? 0;
  for (const { kind, state } of journal.heads()) if (kind === "step" && state === "done") count++;
  execution.budget -= journal.length;
  return count;
}
