/**
 * Executes one log entry: first its change, and then what that has left for the end.
 *
 * Waking a worker changes its row. The code that causes the wake-up may hold an older copy of that row, and writing the
 * copy back would undo the change. So workers are woken only at the end.
 * @module
 */

import type { StepContext } from "../../../kernel/machine/definitions/definition.ts";
import { addEndJob } from "./end-jobs.ts";
import { type Execution, wholeDateOf } from "./execution.ts";
import { continueDeferredWork } from "./journal/deferred.ts";
import { ENTRY_BUDGET } from "./limits.ts";
import { isAtRunningLimit, runsMostWhenFull } from "./quota/thresholds.ts";
import type { JobsRules } from "./rules.ts";
import type { Tables } from "./state/tables.ts";
import { runWakeUps, wakeAllQueues, wakeForJobs } from "./workers/waking.ts";

export function execute<Result>(
  tables: Tables,
  ctx: StepContext,
  rules: JobsRules,
  change: (execution: Execution) => Result,
): Result {
  const execution: Execution = {
    tables,
    rules,
    date: wholeDateOf(ctx),
    seqno: ctx.viewstamp.seqno,
    notify: ctx.notify,
    wakeUps: rules.wakesAtEnd ? { workers: undefined, queues: undefined } : undefined,
    ended: [],
    budget: rules.boundsEntries ? ENTRY_BUDGET : Infinity,
  };
  // Earlier entries' work is left to the ticks, or every command would pay for it.
  const wasBehind = tables.hasDeferredWork;
  if (rules.admitsChildren && tables.shortage !== undefined) tables.parentQueues = new Set();
  const limitedQueues = isAtRunningLimit(tables) ? tables.queues.size : 0;
  if (rules.wakesWhenFreed && (tables.shortage !== undefined || limitedQueues > 0))
    tables.ledger.changedQueues = new Set();
  const ranMost = rules.wakesWhenFreed && runsMostWhenFull(tables);
  try {
    const result = change(execution);
    if (!wasBehind) continueDeferredWork(execution);
    return result;
  } finally {
    for (const job of execution.ended) addEndJob(execution, job);
    tables.largeValues.freeUnused();
    wakeChangedQueues(execution);
    if (ranMost && !runsMostWhenFull(tables)) wakeAllQueues(execution);
    // The limit is common to all queues, and their shares above it grow when one of them goes.
    if (limitedQueues > 0 && (!isAtRunningLimit(tables) || tables.queues.size < limitedQueues))
      wakeAllQueues(execution);
    // A refusal at the quota has failed its job, so we run the wake-ups even if the change throws.
    runWakeUps(execution);
    tables.changes.stamp(execution.seqno);
  }
}

/**
 * A queue is held back by its own account and by that of its children, so any change of those may let a job start.
 * Replicas differ in the order of some writes.
 */
function wakeChangedQueues(execution: Execution): void {
  const { tables } = execution;
  const { parentQueues, ledger } = tables;
  if ((parentQueues ?? ledger.changedQueues) === undefined) return;
  for (const name of [...(parentQueues ?? []), ...(ledger.changedQueues ?? [])].sort()) wakeForJobs(execution, name);
  tables.parentQueues = ledger.changedQueues = undefined;
}
