/**
 * What a shortage of free quota changes in the tables. `thresholds.ts` has the conditions.
 * @module
 */

import type { Execution } from "../execution.ts";
import { fail } from "../lifecycle.ts";
import { OUT_OF_QUOTA } from "../limits.ts";
import { holderOf, type Job, sessionOfWorker } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { wakeAllQueues, wakeForJobs, wakeForLostAttempts } from "../workers/waking.ts";
import type { Shortage, Work } from "./figures.ts";
import { isOutOfQuota } from "./thresholds.ts";

export function workOf(tables: Tables): Work {
  const { counts, begunBytes, shortage, rules, ledger, maxRunningBytes, stepHolders } = tables;
  const unfinishedJobs = counts.waiting + counts.delayed + counts.blocked + counts.running;
  const running = rules.prepaysJobs ? { bytes: ledger.runningBytes, maxBytes: maxRunningBytes } : undefined;
  const work = { unfinishedJobs, begunBytes, shortage, running };
  return rules.leadsFamilies && stepHolders.familyBytes > 0 ? { ...work, familyBytes: stepHolders.familyBytes } : work;
}

export function limitRunning(execution: Execution, maxBytes: number): void {
  execution.tables.maxRunningBytes = maxBytes;
  wakeAllQueues(execution);
}

export function setShortage(execution: Execution, shortage: Shortage | undefined): void {
  const { tables } = execution;
  tables.shortage = shortage && {
    ...shortage,
    shareBytes: Math.floor(shortage.reserveBytes / (tables.queues.size || 1)),
  };
  for (const [name, { begunBytes, ready }] of tables.queues)
    if (execution.rules.admitsChildren || begunBytes > 0 || ready.held > 0) wakeForJobs(execution, name);
}

/**
 * Fails a running job for good if `queue` may store no more. Its steps can then be dropped, so the next job fits.
 * Returns whether it did.
 */
export function failIfOutOfQuota(execution: Execution, job: Job, queue: string = job.queue): boolean {
  if (!isOutOfQuota(execution.tables, queue)) return false;
  fail(execution, { ...job, holder: undefined, error: OUT_OF_QUOTA });
  wakeForLostAttempts(execution, sessionOfWorker(holderOf(job).worker));
  return true;
}
