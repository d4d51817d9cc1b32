/**
 * The work that can outlast an entry: passing a cancel or a retry on to children, freeing records, and a migration.
 * @module
 */

import { firstEntry } from "../../../../kernel/util/versioned-map.ts";
import type { Execution } from "../execution.ts";
import { markOldFailures } from "../legacy/old-failures.ts";
import { cancel, retry } from "../lifecycle.ts";
import { ENTRY_BUDGET, JOB_WRITE_COST } from "../limits.ts";
import { type Cascade, isFinished, isUndoing, type Job, type JournalRef } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { withUndoing } from "../undoing.ts";
import type { JournalRecord } from "../workers/reports.ts";
import { Journal } from "./journal.ts";
import { undoNameOf } from "./notes.ts";
import { awaitingLineOf, childOf, endChild, reportToParent } from "./suspension.ts";

export function continueDeferredWork(execution: Execution): void {
  const { tables } = execution;
  while (tables.cascades.size > 0 && execution.budget > 0) advance(execution, ...firstEntry(tables.cascades.rows)!);
  freeJournals(tables);
  if (tables.oldFailures !== undefined) markOldFailures(execution, tables.oldFailures);
}

/** Visits one record. The parent's row may be gone by now, but its journal stays until the cascade has ended. */
function advance(execution: Execution, id: number, cascade: Cascade): void {
  const { tables } = execution;
  const ref = refOf(id);
  execution.budget--;
  if (!tables.journals.has(ref, cascade.next)) return void tables.cascades.delete(id);
  tables.cascades.set(id, { ...cascade, next: cascade.next + 1 });
  const record = reachedRecord(tables, ref, cascade, cascade.next);
  if (record === undefined) return;
  execution.budget -= 2 * JOB_WRITE_COST;
  passOn(execution, cascade, record);
}

/** The record at this index, if the cascade applies to its child. */
function reachedRecord(tables: Tables, ref: JournalRef, { action }: Cascade, index: number): JournalRecord | undefined {
  const record = new Journal(tables, { extras: { journal: ref } }).head(index);
  if (record.kind !== "child" || record.state !== "open" || tables.journals.find(ref, record.name) !== index)
    return undefined;
  return action === "undo" && tables.journals.find(ref, undoNameOf(record.name)) === undefined ? undefined : record;
}

/**
 * If a cancel is on its way to the job, this is where it goes next: the job itself, or an ancestor. Cancelling that one
 * at once brings the cancel one generation nearer.
 */
export function nextToCancel(tables: Tables, job: Job): Job | undefined {
  if (tables.cascades.size === 0 || !tables.rules.cancelsBeforeStart || isUndoing(job)) return undefined;
  return awaitingLineOf(tables, job).find((one) => isDueForCancel(tables, one));
}

function isDueForCancel(tables: Tables, { queue, id, extras: { parent } }: Job): boolean {
  if (parent === undefined) return false;
  return Iterator.from(tables.cascades.of(parent)).some((journal) => {
    const [ref, cascade] = [refOf(journal), tables.cascades.rows.get(journal)!];
    const index = tables.journals.find(ref, parent.name) ?? -1;
    if (cascade.action === "retry" || index < cascade.next) return false;
    const child = reachedRecord(tables, ref, cascade, index)?.child;
    return child?.queue === queue && child.id === id;
  });
}

function passOn(execution: Execution, cascade: Cascade, open: JournalRecord): void {
  const child = childOf(execution.tables, cascade, open);
  // The child was deleted while it waited for its retry. The parent must not wait for it.
  if (child === undefined) endChild(execution, { ...cascade, name: open.name }, open.child!, undefined);
  else if (cascade.action === "retry" && isUndoing(child))
    execution.tables.writeJob(withUndoing(child, { isRetried: true }));
  // A child whose cancelled handler still runs is retried when that ends.
  else if (cascade.action === "retry" && child.state !== "done") retry(execution, child);
  else if (isFinished(child.state)) reportToParent(execution, child);
  else cancel(execution, child);
}

/** Has a budget of its own, because the account no longer counts these records. */
function freeJournals({ journals, cascades, discardedJournals }: Tables): void {
  for (let budget = ENTRY_BUDGET; budget > 0 && discardedJournals.size > 0;) {
    const [id, length] = firstEntry(discardedJournals)!;
    if (cascades.rows.has(id)) return;
    const kept = Math.max(0, length - budget);
    journals.truncate(refOf(id), kept);
    budget -= length;
    if (kept === 0) discardedJournals.delete(id);
    else discardedJournals.set(id, kept);
  }
}

/** Finding and deleting records needs only the id. */
function refOf(id: number): JournalRef {
  return { id, length: 0, bytes: 0, memory: 0 };
}
