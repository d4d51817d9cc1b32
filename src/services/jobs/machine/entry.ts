/**
 * Executes one log entry: first its change, and then what that has left for the end.
 * @module
 */

import type { StepContext } from "../../../kernel/machine/definition.ts";
import { addEndJob } from "./end-jobs.ts";
import { type Execution, wholeDateOf } from "./execution.ts";
import { continueDeferredWork } from "./journal/deferred.ts";
import { ENTRY_BUDGET } from "./limits.ts";
import { isAtRunningLimit } from "./quota/thresholds.ts";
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
  try {
    const result = change(execution);
    if (!wasBehind) continueDeferredWork(execution);
    return result;
  } finally {
    for (const job of execution.ended) addEndJob(execution, job);
    tables.largeValues.freeUnused();
    wakeParentQueues(execution);
    // The limit is common to all queues, and their shares above it grow when one of them goes.
    if (limitedQueues > 0 && (!isAtRunningLimit(tables) || tables.queues.size < limitedQueues))
      wakeAllQueues(execution);
    // A refusal at the quota has failed its job, so we run the wake-ups even if the change throws.
    runWakeUps(execution);
    tables.changes.stamp(execution.seqno);
  }
}

/**
 * A child that has ended or shrunk may have held its parent's queue back. Replicas differ in the order of some writes.
 */
function wakeParentQueues(execution: Execution): void {
  const { tables } = execution;
  if (tables.parentQueues === undefined) return;
  for (const name of [...tables.parentQueues].sort()) wakeForJobs(execution, name);
  tables.parentQueues = undefined;
}
