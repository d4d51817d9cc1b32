/**
 * A job's steps, sleeps and messages. For a worker of version 2, each ends as a named checkpoint in the job's row.
 * @module
 */

import type { JobRef } from "./calls.ts";
import type { NextRun, StepValue } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { writeAndWake } from "./journal/suspension.ts";
import { continueUndoing, stateAt } from "./lifecycle.ts";
import { MAX_DATE, MAX_MESSAGE_BYTES, MAX_MESSAGES, MAX_STEP_BYTES, MAX_STEPS } from "./limits.ts";
import { failIfOutOfRoom } from "./quota/shortage.ts";
import { resumeAt } from "./quota/thresholds.ts";
import { checkData, refusal } from "./refusals.ts";
import { decode } from "./state/encoded.ts";
import {
  type Checkpoint,
  checkpointsSize,
  defined,
  hasBegun,
  isFinished,
  isUndoing,
  type Job,
  withExtras,
} from "./state/rows.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** The caller has checked that its session holds the job. */
export function recordStep(execution: Execution, job: Job, input: StepValue): void {
  const { tables, date } = execution;
  const record = recordOf(input, date);
  if (isIn(job.extras.steps, input.name)) throw refusal({ code: "StepRecorded", name: input.name });
  if (!hasRoomForStep(job, record)) throw refusal({ code: "TooManySteps", max: MAX_STEPS, maxBytes: MAX_STEP_BYTES });
  // The workers that use this command do not know `JobOutOfRoom`.
  if (failIfOutOfRoom(execution, job)) throw refusal({ code: "Fenced", queue: job.queue, id: job.id });
  tables.writeJob(withStep(job, record));
}

/** Returns false if the job is finished, has had a message of this name, or has stopped waiting for it. */
export function send(execution: Execution, input: JobRef & StepValue): boolean {
  const { tables, date } = execution;
  const { queue, id, name } = input;
  const job = tables.job(queue, id);
  if (job === undefined) throw refusal({ code: "JobNotFound", queue, id });
  const { steps, messages: earlier = [], awaits } = job.extras;
  if (isFinished(job.state) || isUndoing(job) || isIn(steps, name) || isIn(earlier, name)) return false;
  const journal = new Journal(tables, job);
  const open = journal.latest(name);
  if (open !== undefined && (open.kind !== "wait" || open.state !== "open" || (open.until ?? Infinity) <= date))
    return false;
  const message = recordOf(input, date);
  // Unread messages must not keep out the one that the job waits for.
  const messages = awaits === name || open !== undefined ? [message] : earlier.concat(message);
  if (messages.length > MAX_MESSAGES || checkpointsSize(messages) > MAX_MESSAGE_BYTES)
    throw refusal({ code: "TooManyMessages", max: MAX_MESSAGES, maxBytes: MAX_MESSAGE_BYTES });
  if (open !== undefined) {
    journal.expire(date);
    journal.end(open, { state: "done", at: date, value: input.value, buffers: input.buffers });
    writeAndWake(execution, journal.row(job));
  } else if (awaits === name) tables.writeJob({ ...withStep(job, message), state: "waiting", at: date });
  else tables.writeJob({ ...job, extras: withExtras(job.extras, { messages }) });
  wakeForJobs(execution, queue);
  return true;
}

/** The row of a job whose handler has asked to run again later, or the reason why the job fails instead. */
export function suspended(
  job: Job,
  next: Exclude<NextRun, { type: "fail" | "handBack" | "suspend" }>,
  date: number,
): Job | string {
  const at = next.ms === undefined ? MAX_DATE : Math.ceil(date + next.ms);
  if (!("name" in next)) return { ...job, state: stateAt(at, date), at };
  const { name } = next;
  const { steps, messages = [] } = job.extras;
  if (isIn(steps, name)) return `the job already has a step named ${JSON.stringify(name)}`;
  if (!hasRoomForStep(job, { name, at }))
    return `the job has reached ${MAX_STEPS} steps or ${MAX_STEP_BYTES} bytes of them`;
  if (next.type === "sleep") return { ...withStep(job, { name, at: date }), state: stateAt(at, date), at };
  const message = messages.find((one) => one.name === name);
  if (message === undefined) return { ...job, state: "delayed", at, extras: withExtras(job.extras, { awaits: name }) };
  const extras = withExtras(job.extras, { messages: messages.filter((one) => one !== message) });
  return { ...withStep({ ...job, extras }, message), state: "waiting", at: date };
}

/** The time of a delayed job has come. If it was waiting for a message, that wait ends without a value. */
export function onDue(execution: Execution, job: Job): void {
  if (isUndoing(job)) return continueUndoing(execution, job);
  const { awaits } = job.extras;
  const due = awaits === undefined ? job : withStep(job, { name: awaits, at: execution.date });
  const at = hasBegun(due) ? resumeAt(execution.tables, due, due.at) : due.at;
  execution.tables.writeJob({ ...due, state: "waiting", at });
}

export function stepValuesOf({ extras }: Job): StepValue[] | undefined {
  return extras.steps?.map(({ name, value, buffers }) => ({ name, ...defined({ value: decode(value), buffers }) }));
}

function recordOf({ name, value, buffers }: StepValue, at: number): Checkpoint {
  return { name, at, value: checkData(value), buffers };
}

function withStep(job: Job, record: Checkpoint): Job {
  const steps = (job.extras.steps ?? []).concat(record);
  return { ...job, extras: withExtras(job.extras, { steps, awaits: undefined }) };
}

/** A message that is received counts without its value here, so the steps can exceed their limit by one message. */
function hasRoomForStep({ extras: { steps = [] } }: Job, record: Checkpoint): boolean {
  return steps.length < MAX_STEPS && checkpointsSize(steps) + checkpointsSize([record]) <= MAX_STEP_BYTES;
}

function isIn(records: readonly Checkpoint[] | undefined, name: string): boolean {
  return records?.some((record) => record.name === name) === true;
}
