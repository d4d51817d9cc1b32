/**
 * How a job begins to wait, and how a message or a timer ends the wait.
 * @module
 */

import type { NextRun, SendInput } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { writeAndWake } from "./journal/suspension.ts";
import { keeperOf } from "./kept-ids.ts";
import { isIn, recordOf, suspendedAtCheckpoint, withStep } from "./legacy/checkpoints.ts";
import { continueUndoing, stateAt } from "./lifecycle.ts";
import { MAX_DATE, MAX_JOB_BYTES, MAX_MESSAGE_BYTES, MAX_MESSAGES } from "./limits.ts";
import { resumeAt } from "./quota/thresholds.ts";
import { refusal } from "./refusals.ts";
import { checkParts, storeWhole } from "./staging.ts";
import { encode, lengthOf } from "./state/encoded.ts";
import {
  type Checkpoint,
  checkpointsSize,
  hasBegun,
  isFinished,
  isUndoing,
  type Job,
  withExtras,
} from "./state/rows.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** Returns false if the job is finished, has had a message of this name, or has stopped waiting for it. */
export function send(execution: Execution, input: SendInput): boolean {
  const { tables, date, rules } = execution;
  const { queue, id, name, parts } = input;
  const job = tables.job(queue, id);
  if (job === undefined && keeperOf(execution, input) !== undefined) return false;
  if (job === undefined) throw refusal({ code: "JobNotFound", queue, id });
  const { steps, messages: earlier = [], awaits } = job.extras;
  if (isFinished(job.state) || isUndoing(job) || isIn(steps, name) || isIn(earlier, name)) return false;
  const journal = new Journal(tables, job);
  const open = journal.latest(name);
  if (open !== undefined && (open.kind !== "wait" || open.state !== "open" || (open.until ?? Infinity) <= date))
    return false;
  if (parts !== undefined) checkParts(tables, queue, parts, input.value);
  const message = { ...recordOf(input, date), ...(parts && { parts }) };
  // Unread messages must not keep out the one that the job waits for.
  const messages = awaits === name || open !== undefined ? [message] : earlier.concat(message);
  const fitsRow = checkpointsSize(messages) <= MAX_MESSAGE_BYTES;
  // The checkpoints of a worker of version 2 cannot have parts.
  if (!rules.holdsLargeValues || awaits === name) {
    if (messages.length > MAX_MESSAGES || !fitsRow || parts !== undefined)
      throw refusal({ code: "TooManyMessages", max: MAX_MESSAGES, maxBytes: MAX_MESSAGE_BYTES });
  } else checkRoom(journal, messages);
  if (open !== undefined) {
    journal.expire(date);
    journal.end(
      open,
      { state: "done", at: date, value: input.value, parts, buffers: input.buffers },
      rules.holdsLargeValues,
    );
    writeAndWake(execution, journal.row(job));
  } else if (awaits === name) tables.writeJob({ ...withStep(job, message), state: "waiting", at: date });
  else {
    // A message that is held as a string is smaller than a large value's row.
    if (!fitsRow && typeof message.value === "object")
      messages[earlier.length] = {
        ...message,
        value: encode(undefined),
        parts: storeWhole(tables, queue, message.value),
      };
    tables.writeJob({ ...job, extras: withExtras(job.extras, { messages }) });
  }
  wakeForJobs(execution, queue);
  return true;
}

/** The new message is the last. */
function checkRoom(journal: Journal, messages: readonly Checkpoint[]): void {
  if (messages.length > MAX_MESSAGES) throw refusal({ code: "TooManyMessages", max: MAX_MESSAGES });
  const { parts, value } = messages.at(-1)!;
  const bytes = parts?.bytes ?? lengthOf(value);
  if (!journal.hasRoomFor(bytes)) throw refusal({ code: "JobTooLarge", bytes, max: MAX_JOB_BYTES });
}

/** The row of a job whose handler has asked to run again later, or the reason why the job fails instead. */
export function suspended(
  job: Job,
  next: Exclude<NextRun, { type: "fail" | "handBack" | "suspend" }>,
  date: number,
): Job | string {
  const at = next.ms === undefined ? MAX_DATE : Math.ceil(date + next.ms);
  if (!("name" in next)) return { ...job, state: stateAt(at, date), at };
  return suspendedAtCheckpoint(job, next, at, date);
}

/** The time of a delayed job has come. If it was waiting for a message, that wait ends without a value. */
export function onDue(execution: Execution, job: Job): void {
  if (isUndoing(job)) return continueUndoing(execution, job);
  const { awaits } = job.extras;
  const due = awaits === undefined ? job : withStep(job, { name: awaits, at: execution.date });
  const at = hasBegun(due) ? resumeAt(execution.tables, due, due.at) : due.at;
  execution.tables.writeJob({ ...due, state: "waiting", at });
}
