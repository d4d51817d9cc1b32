/**
 * What commits, `job.call` and `ctx.addJob` do in the jobs machine, from version 2.
 * @module
 */

import { issueText, parseInput } from "../../../kernel/machine/checks/input.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { Additions } from "./adding.ts";
import type { AddInput } from "./calls.ts";
import type { JobOperations } from "./carrier.ts";
import { execute } from "./entry.ts";
import { admitCall, fitsCall, recordCall } from "./journal/calling.ts";
import type { CallStep } from "./journal/calls.ts";
import { backlogOfMachines, maxBacklogOfTicks } from "./quota/thresholds.ts";
import { checkResult } from "./refusals.ts";
import type { JobsRules } from "./rules.ts";
import type { Completion } from "./schemas.ts";
import { addSchema2, addSchema6, addSchema7 } from "./schemas.ts";
import { checkParts } from "./staging.ts";
import type { Tables } from "./state/tables.ts";
import { completeAttempt, heldJob } from "./workers/attempts.ts";

export function operationsOf(tables: Tables, rules: JobsRules): JobOperations {
  return {
    parse: (job) => parse(job, rules),
    pending(passesLimits) {
      const additions = new Additions(tables, passesLimits);
      return {
        add: (job: AddInput) => additions.add(job),
        insert: (ctx) => execute(tables, ctx, rules, (execution) => additions.insert(execution)),
      };
    },
    completion(session, outcome: Completion) {
      const job = heldJob(tables, session, outcome);
      checkResult(outcome.result);
      if (outcome.parts !== undefined) checkParts(tables, job.queue, outcome.parts, outcome.result);
      return (ctx) => execute(tables, ctx, rules, (execution) => completeAttempt(execution, job, outcome));
    },
    call(session, step: CallStep) {
      if (!rules.callsMachines) return undefined;
      return {
        admit: (ctx) => execute(tables, ctx, rules, (execution) => admitCall(execution, step, session)),
        fits: (value) => fitsCall(tables, step, value),
        record: (result, ctx) => execute(tables, ctx, rules, (execution) => recordCall(execution, step, result)),
      };
    },
    maxBacklogBytes: () => (rules.heedsShortages ? maxBacklogOfTicks(tables) : undefined),
    backlogBytes: (queue) => backlogOfMachines(tables, queue),
  };
}

function parse(job: unknown, { hasRetryPolicy, hasTags }: JobsRules): unknown {
  const parsed = parseInput(hasTags ? addSchema7 : hasRetryPolicy ? addSchema6 : addSchema2, job);
  if ("issue" in parsed) throw new ViewstampError("InvalidInput", issueText("addJob", parsed.issue));
  return parsed.value;
}
