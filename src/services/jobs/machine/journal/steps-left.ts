/**
 * The steps and children of a job that no undo covers (docs/internals/jobs.md#undoing-a-job).
 * @module
 */
import type { Execution, Reading } from "../execution.ts";
import type { Job } from "../state/rows.ts";
import type { JournalRecord } from "../workers/reports.ts";
import { Journal } from "./journal.ts";
import { callOf, HAS_THROWN, VERSION_PREFIX } from "./notes.ts";
import { undoOf } from "./undos.ts";

/** Whether a fresh start of the job could repeat a finished step. An unfinished child may still finish one. */
export function hasStepsLeft(execution: Execution, job: Job): boolean {
  const { steps, waits, hasStepsBelow } = job.extras;
  if (!execution.rules.tracksStepsLeft) return false;
  if (steps !== undefined || hasStepsBelow || (waits?.children ?? 0) > 0) return true;
  return stepsLeft(execution, job, "start").next().done !== true || hasLooseChild(new Journal(execution.tables, job));
}

/** A child that failed before the job's first undo is not marked as a saga's, so `retryAll` may run it by itself. */
function hasLooseChild(journal: Journal): boolean {
  for (const { kind, name, state } of journal.heads()) {
    if (kind === "undo") return false;
    if (kind === "child" && state === "failed" && journal.latest(name)?.state === "failed") return true;
  }
  return false;
}

/** The records of the finished calls without an undo, oldest first. */
export function* stepsLeft(execution: Reading, job: Job, from: "start" | "firstUndo"): Generator<JournalRecord> {
  const journal = new Journal(execution.tables, job);
  // A nested record that does not name its outer step is taken for a part of any that was under way and is undone.
  const outer = new Set<string>();
  let isInRange = from === "start";
  for (let index = 0; index < journal.length; index++, execution.budget--) {
    const record = journal.head(index);
    const name = callOf(record);
    const undo = undoOf(journal, name)?.state;
    isInRange ||= undo !== undefined;
    if (record.kind === "undo") {
      if (record.state === "started" && record.child === undefined && covers(undo)) outer.add(name);
      else outer.delete(name);
    } else if (
      isInRange &&
      (undo ?? "void") === "void" &&
      journal.indexOf(name) === index &&
      hasFinished(journal, index)
    ) {
      const isCovered = record.outer === undefined ? outer.size > 0 : covers(undoOf(journal, record.outer)?.state);
      if (!record.isNested || (!isCovered && !name.startsWith(VERSION_PREFIX))) yield record;
    }
  }
}

/** Whether an undo in this state answers for the steps inside its own. */
function covers(undo: JournalRecord["state"] = "void"): boolean {
  return undo !== "void" && undo !== "started";
}

function hasFinished(journal: Journal, index: number): boolean {
  const { kind, state, fault } = journal.head(index);
  if (kind !== "step" && kind !== "child") return false;
  return state === "done" || ((fault === "unstorable" || fault === "full") && journal.value(index) !== HAS_THROWN);
}
