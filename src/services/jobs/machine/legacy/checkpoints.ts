import type { NextRun, StepValue } from "../control-calls.ts";
import type { Execution } from "../execution.ts";
import { stateAt } from "../lifecycle.ts";
import { MAX_STEP_BYTES, MAX_STEPS } from "../limits.ts";
import { failIfOutOfQuota } from "../quota/shortage.ts";
import { checkData, refusal } from "../refusals.ts";
import { decode } from "../state/encoded.ts";
import { type Checkpoint, checkpointsSize, defined, type Job, withExtras } from "../state/rows.ts";

/** The caller has checked that its session holds the job. */
export function recordStep(execution: Execution, job: Job, input: StepValue): void {
  const { tables, date } = execution;
  const record = recordOf(input, date);
  if (isIn(job.extras.steps, input.name)) throw refusal({ code: "StepRecorded", name: input.name });
  if (!fitsStepLimits(job, record)) throw refusal({ code: "TooManySteps", max: MAX_STEPS, maxBytes: MAX_STEP_BYTES });
  // Refuse with `Fenced`, because only old workers send this command, and they do not know `JobOutOfRoom`.
  if (failIfOutOfQuota(execution, job)) throw refusal({ code: "Fenced", queue: job.queue, id: job.id });
  tables.writeJob(withStep(job, record));
}

export function suspendedAtCheckpoint(
  job: Job,
  next: Extract<NextRun, { name: string }>,
  at: number,
  date: number,
): Job | string {
  const { name } = next;
  const { steps, messages = [] } = job.extras;
  if (isIn(steps, name)) return `the job already has a step named ${JSON.stringify(name)}`;
  if (!fitsStepLimits(job, { name, at }))
    return `the job has reached ${MAX_STEPS} steps or ${MAX_STEP_BYTES} bytes of them`;
  if (next.type === "sleep") return { ...withStep(job, { name, at: date }), state: stateAt(at, date), at };
  const message = messages.find((one) => one.name === name);
  if (message === undefined) return { ...job, state: "delayed", at, extras: withExtras(job.extras, { awaits: name }) };
  if (message.parts !== undefined)
    return `the message ${JSON.stringify(name)} is too large for this worker; upgrade it`;
  const extras = withExtras(job.extras, { messages: messages.filter((one) => one !== message) });
  return { ...withStep({ ...job, extras }, message), state: "waiting", at: date };
}

export function stepValuesOf({ extras }: Job): StepValue[] | undefined {
  return extras.steps?.map(({ name, value, buffers }) => ({ name, ...defined({ value: decode(value), buffers }) }));
}

export function recordOf({ name, value, buffers }: StepValue, at: number): Checkpoint {
  return { name, at, value: checkData(value), buffers };
}

export function withStep(job: Job, record: Checkpoint): Job {
  const steps = (job.extras.steps ?? []).concat(record);
  return { ...job, extras: withExtras(job.extras, { steps, awaits: undefined }) };
}

/** A message that is received counts without its value here, so the steps can exceed their limit by one message. */
function fitsStepLimits({ extras: { steps = [] } }: Job, record: Checkpoint): boolean {
  return steps.length < MAX_STEPS && checkpointsSize(steps) + checkpointsSize([record]) <= MAX_STEP_BYTES;
}

export function isIn(records: readonly Checkpoint[] | undefined, name: string): boolean {
  return records?.some((record) => record.name === name) === true;
}
