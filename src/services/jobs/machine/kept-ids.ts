/**
 * The ids that stay taken after their jobs have given way to newer ones. They follow the queue's present retention, so
 * a shorter one frees their memory even while new jobs are refused.
 *
 * Only a 96-bit hash of each id is kept, which is keyed with the cluster's salt. With 100 million kept ids, the chance
 * that a new id collides with one of them is about 1e-21.
 * @module
 */
import type { JobRef, JobState } from "./calls.ts";
import type { Execution } from "./execution.ts";
import { MAX_BATCH } from "./limits.ts";
import { hasGeneratedId } from "./quota/costs.ts";
import type { Job, KeptIds, KeptState } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { IdSet } from "./store/id-set.ts";

/** A shorter run of jobs is taken for a burst, and not for a rate. */
const MIN_RATE_SPAN_MS = 60_000;
/** For a cluster that has had no worker to give it a salt. */
const NO_SALT = "0".repeat(16);

type Moment = Pick<Execution, "tables" | "date">;

/** Replaces a done or cancelled job by its id, if the caller chose that. */
export function keepOnlyId({ tables }: Execution, job: Job): void {
  if (!hasGeneratedId(job)) {
    const state = job.state as KeptState;
    const row = tables.queueOf(job).keptIds?.get(state) ?? {
      queue: job.queue,
      state,
      order: tables.nextOrder(),
      ids: new IdSet(tables.salt?.text ?? NO_SALT),
    };
    tables.changeKeptIds(row, (ids) => {
      ids.set(job.id, job.at);
      for (const run of job.extras.sagaRuns ?? []) ids.set(idInRun(job.id, run), job.at);
    });
  }
  tables.deleteJob(job);
}

/** The row that keeps the id of a job which is gone. */
export function keeperOf({ tables, date }: Moment, { queue: name, id }: JobRef): KeptIds | undefined {
  const queue = tables.queues.get(name);
  const rows = queue?.keptIds;
  if (queue === undefined || rows === undefined || rows.size === 0 || id[0] === "@") return undefined;
  const keeps = (state: KeptState): boolean =>
    (rows.get(state)?.ids.dateOf(id) ?? -Infinity) + queue.retainedMsOf(state) > date;
  return keeps("done") ? rows.get("done") : keeps("cancelled") ? rows.get("cancelled") : undefined;
}

export function isIdTaken(execution: Moment, ref: JobRef): boolean {
  return execution.tables.job(ref.queue, ref.id) !== undefined || keeperOf(execution, ref) !== undefined;
}

/** Whether a kept id is that of a job which had one of these `sagaRuns`. */
export function wasKeptFor(execution: Moment, ref: JobRef, runs: () => readonly string[]): boolean {
  const ids = keeperOf(execution, ref)?.ids;
  // An entry with another date is left from an earlier job with this id.
  return ids !== undefined && runs().some((run) => ids.dateOf(idInRun(ref.id, run)) === ids.dateOf(ref.id));
}

/** No id that a caller chooses begins with "@". */
function idInRun(id: string, run: string): string {
  return `@${run} ${id}`;
}

/** Returns whether the id was kept. */
export function freeId(execution: Execution, ref: JobRef): boolean {
  const row = keeperOf(execution, ref);
  if (row !== undefined) execution.tables.changeKeptIds(row, (ids) => ids.delete(ref.id));
  return row !== undefined;
}

export function freeKeptIds(tables: Tables, queue: string, state: JobState): void {
  const row = tables.queues.get(queue)?.keptIds?.get(state as KeptState);
  if (row !== undefined) tables.deleteKeptIds(row);
}

/** Frees one batch of the ids that are beyond the retention's time or count. */
export function expireIds({ tables, date }: Execution, row: KeptIds): void {
  const queue = tables.queueOf(row);
  if (queue.excessIds(row) >= row.ids.size) return tables.deleteKeptIds(row);
  const through = date - queue.retainedMsOf(row.state);
  tables.changeKeptIds(row, (ids) => {
    for (let count = 0; count < MAX_BATCH && (ids.oldest <= through || queue.excessIds(row) > 0); count++)
      ids.deleteOldest(through);
  });
}

/** What the kept ids will take if jobs go on ending at the rate that they have had since the oldest of them. */
export function projectedIdBytes({ queues }: Tables, date: number): number {
  let total = 0;
  for (const [, queue] of queues) {
    for (const { state, ids } of queue.keptIds?.values() ?? []) {
      const spans = queue.retainedMsOf(state) / Math.max(MIN_RATE_SPAN_MS, date - ids.oldest);
      total += Math.ceil(ids.bytes * (queue.retainedCountOf(state) === undefined ? Math.max(1, spans) : 1));
    }
  }
  return total;
}
