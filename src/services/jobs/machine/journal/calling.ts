/**
 * The journal's side of `job.call`: the record of a command that runs in the same entry
 * (docs/internals/jobs.md#calling-a-machine).
 * @module
 */
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { Execution } from "../execution.ts";
import { MAX_CALL_REPLY_BYTES, RESERVED_RESULT_BYTES } from "../limits.ts";
import { withJournalPaid } from "../quota/prepaid.ts";
import { hasQuotaForOther, hasQuotaForUndoable } from "../quota/thresholds.ts";
import { tryEncode } from "../state/encoded.ts";
import { isUndoing } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { runningJob } from "../workers/attempts.ts";
import type { JournalPage } from "../workers/reports.ts";
import { type CallStep, type RecordInput, recordOf } from "./calls.ts";
import { admitted, renewed, writeJournal } from "./command.ts";
import { Journal } from "./journal.ts";
import { endCall, moveStart, startUndo } from "./undos.ts";

/**
 * Checks the attempt, the name and the quota, as for any step. A job that is being undone begins no call, so its worker
 * gets the page that says so.
 * @throws {MachineError}
 */
export function admitCall(execution: Execution, step: CallStep, session: SessionId): JournalPage | undefined {
  const job = admitted(execution, runningJob(execution.tables, session, step), { ...step, records: [inputOf(step)] });
  return isUndoing(job) ? writeJournal(execution, { ...step, records: [] }, session) : undefined;
}

/** Whether the step can keep this result. A small one always fits. */
export function fitsCall(tables: Tables, { queue, id, maxBytes, undo }: CallStep, value: unknown): boolean {
  const bytes = tryEncode(value)?.length ?? Infinity;
  if (bytes <= RESERVED_RESULT_BYTES) return true;
  const journal = new Journal(tables, tables.job(queue, id)!);
  const hasQuota = undo !== undefined || journal.undos?.started ? hasQuotaForUndoable : hasQuotaForOther;
  return (
    bytes <= Math.min(maxBytes, MAX_CALL_REPLY_BYTES) && journal.hasRoomFor(bytes) && hasQuota(tables, queue, bytes)
  );
}

/** Cannot fail. Without a `result`, the command has had its effect and its reply is lost. */
export function recordCall(execution: Execution, step: CallStep, result?: { readonly value: unknown }): JournalPage {
  const { tables, date } = execution;
  const { name } = step;
  // The command may have added jobs, so the row is read again.
  let job = tables.job(step.queue, step.id)!;
  const input = { ...inputOf(step), ...result };
  const journal = new Journal(tables, job);
  journal.expire(date);
  moveStart(journal, name, job.attempt, date);
  // The undo begins with the effect, so a call is in doubt only if its reply is lost.
  if (step.undo !== undefined && result === undefined) startUndo(journal, input, job.attempt, date);
  const record = recordOf(input, date);
  journal.append(result === undefined ? journal.lost(record, "unstorable") : record, true);
  endCall(journal, name, date);
  if (step.undo !== undefined) startUndo(journal, input, job.attempt, date);
  if (result !== undefined) job = renewed(journal, job, name);
  tables.growJob(withJournalPaid(job, journal.row(job), [input]));
  return journal.page(step.from, step.maxBytes, date, journal.length)[0];
}

function inputOf({ name, isNested, outer, undo }: CallStep): RecordInput {
  return { name, kind: "step", ms: 0, isNested, outer, undo };
}
