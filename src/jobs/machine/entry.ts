/**
 * Executes one log entry: first its change, and then what that has left for the end.
 * @module
 */
import type { StepContext } from "../../machine/definition.ts";
import { type Execution, wholeDateOf } from "./execution.ts";
import type { Rules } from "./rules.ts";
import type { Tables } from "./state/tables.ts";
import { runWakeUps } from "./workers/waking.ts";

export function execute<Result>(
  tables: Tables,
  ctx: StepContext,
  rules: Rules,
  change: (execution: Execution) => Result,
): Result {
  const execution: Execution = {
    tables,
    rules,
    date: wholeDateOf(ctx),
    seqno: ctx.viewstamp.seqno,
    notify: ctx.notify,
    wakeUps: rules.wakesAtEnd ? { workers: new Set(), queues: new Set() } : undefined,
  };
  try {
    return change(execution);
  } finally {
    // A refusal for lack of room has failed its job.
    runWakeUps(execution);
  }
}
