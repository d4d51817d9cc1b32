/**
 * Mutants of `commit`.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const EXECUTOR = "src/commit/executor.ts";
const FAILED_CHECK = "if (isWritten === false) return NOT_DONE;";

function mutant(name: string, rules: number[], find: string, replace: string, file = EXECUTOR): Mutant {
  const why = "Only some runs of the default mix have jobs.";
  return { name: `commit: ${name}`, rules, patches: [{ file, find, replace }], overrides: { work: "jobs" }, why };
}

export const COMMIT_MUTANTS: readonly Mutant[] = [
  mutant(
    "jobs are added although a check fails",
    [32],
    FAILED_CHECK,
    "if (isWritten === false) return queues?.step(session, context, notices, (ctx) => pending?.insert(ctx)), NOT_DONE;",
  ),
  mutant(
    "keys are written before the locks are checked",
    [32],
    "if (!isHeld) throw",
    "if (!isHeld) store?.step(session, context, notices, (ctx) => store.operations.transact(input, ctx)); if (!isHeld) throw",
  ),
  mutant("a released lock counts as held", [33], "locks?.operations.isHeld(one) === true", "true"),
  mutant(
    "a stolen lock counts as held",
    [33, 12],
    "const own = table.get(name).holders.ofSession(session);",
    "const own = [...table.get(name).holders.ofSession(session), ...table.get(name).stolen.ofSession(session)];",
    "src/locks/machine/commit.ts",
  ),
  mutant("the job stays running after its effects", [34, 27], "complete?.(ctx);", "void complete;"),
  mutant(
    "an attempt that has ended commits its effects again",
    [34],
    "const complete = outcome && queues?.operations.completion(session, outcome);",
    "let complete; try { complete = outcome && queues?.operations.completion(session, outcome); } catch {}",
  ),
];
