/**
 * Checks the arguments of the job client's calls. An error shows the right call.
 * @module
 */

import { checkFields as checkWith, type Examples, withExample } from "../../../kernel/client/argument-checks.ts";
import { invalidOption, shownValue } from "../../../kernel/protocol/option-checks.ts";
import { exampleWithId } from "./service.ts";

const RETENTION = "jobs.configure(queue, { retention })";

const JOB_EXAMPLES: Examples = {
  add: "jobs.add(queue, data, { id, delayMs, attempts })",
  "a job": "jobs.addMany(queue, [{ data, id, delayMs }])",
  work: "jobs.work(queue, async (job) => job.data, { concurrency })",
  schedule: "jobs.schedule(name, { queue, cron, timeZone })",
  result: exampleWithId("result"),
  repeat: "jobs.schedule(name, { queue, cron, timeZone })",
  limiter: "jobs.configure(queue, { rate: { limit, perMs } })",
  removeOnComplete: RETENTION,
  removeOnFail: RETENTION,
};

/** Extends an error about the arguments of `call`. `given` is the part of them that may hold a promise. */
export function explained(error: unknown, call: string, given?: unknown): unknown {
  return withExample(JOB_EXAMPLES, error, call, given);
}

/** `refuseUnknown`, with the right call. */
export function checkFields(given: unknown, known: readonly string[], call: string): void {
  checkWith(given, known, call, JOB_EXAMPLES);
}

/** `checkOption`, with the right call. */
export function checkArgument(isValid: boolean, name: string, expected: string, value: unknown, call: string): void {
  if (!isValid) throw explained(invalidOption(name, `${name} must be ${expected}, not ${shownValue(value)}`), call);
}
