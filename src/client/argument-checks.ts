/**
 * Checks the arguments and options of calls. An error shows the right call to a program that follows another library's
 * conventions, or that forgets an `await`.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { invalidOption, isPromise, refuseUnknown, shownValue } from "../protocol/option-checks.ts";
import { KV_CALLS, type RightCalls, withRightCall } from "./right-calls.ts";

const RETENTION = "jobs.configure(queue, { retention })";
const JOB_ID = "const { id } = await jobs.add(queue, data); await jobs";

const RIGHT_CALLS: RightCalls = {
  ...KV_CALLS,
  watch: 'kv.watch({ prefix: "users/" })',
  add: "jobs.add(queue, data, { id, delayMs, attempts })",
  "a job": "jobs.addMany(queue, [{ data, id, delayMs }])",
  work: "jobs.work(queue, async (job) => job.data, { concurrency })",
  schedule: "jobs.schedule(name, { queue, cron, timeZone })",
  result: `${JOB_ID}.result(queue, id)`,
  "viewstampJobs.get": `${JOB_ID}.get(queue, id)`,
  "viewstampJobs.cancel": `${JOB_ID}.cancel(queue, id)`,
  repeat: "jobs.schedule(name, { queue, cron, timeZone })",
  limiter: "jobs.configure(queue, { rate: { limit, perMs } })",
  removeOnComplete: RETENTION,
  removeOnFail: RETENTION,
};

/** Extends an error about the arguments of `call`. `given` is the part of them that may hold a promise. */
export function explained(error: unknown, call: string, given?: unknown): unknown {
  return withRightCall(RIGHT_CALLS, error, call, given);
}

/** `refuseUnknown`, with the help of this module. */
export function checkFields(given: unknown, known: readonly string[], call: string): void {
  refusePromise(given, call);
  try {
    refuseUnknown(given, known, call);
  } catch (error) {
    throw explained(error, call);
  }
}

/** `checkOption`, with the right call. */
export function checkArgument(isValid: boolean, name: string, expected: string, value: unknown, call: string): void {
  if (!isValid) throw explained(invalidOption(name, `${name} must be ${expected}, not ${shownValue(value)}`), call);
}

/** A promise passes for an empty object. */
export function refusePromise(options: unknown, call: string): void {
  if (isPromise(options))
    throw new ViewstampError("InvalidOptions", `${call} got a promise in place of an object; is an await missing?`);
}
