/**
 * The routes `/v1/jobs/QUEUE` and `/v1/schedules/NAME`. The other controls are plain calls of the machine.
 * @module
 */

import { quoted } from "../../../kernel/auth/rights.ts";
import { checkInput } from "../../../kernel/machine/checks/input.ts";
import type { Call } from "../../../kernel/protocol/calls.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { parseDate } from "../../../services/jobs/client/dates.ts";
import { scheduleInputOf } from "../../../services/jobs/client/timings.ts";
import { type CallName, JOB_CALLS } from "../../../services/jobs/machine/call-table.ts";
import type { FoundSchedule, ScheduleInput, ScheduleSpec } from "../../../services/jobs/machine/calls.ts";
import { lowestVersion, OLDEST_VERSION } from "../../../services/jobs/machine/lowest-version.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import { JOB_OPTIONS, SCHEDULE_FIELDS } from "../../../services/jobs/machine/options.ts";
import { invalidInput } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { jobsInputOf, sendLarge } from "./large-values.ts";
import { inputOf, nameOf, parametersOf } from "./request.ts";

const JOB_FIELDS = ["data", ...JOB_OPTIONS];

/**
 * A stored answer is found by the bytes of its command, and a retry may reach a node of another release. So the version
 * that a command names never rises.
 */
const OLDEST_OF_COMMANDS = 6;

export async function addJob(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const queue = nameOf(rest, parametersOf(caller.request, ["queue"]), "queue");
  const [input, mayBeLarge] = await jobsInputOf(caller);
  const call = jobsCall("add", withDate({ ...fieldsOf("a job", input ?? {}, JOB_FIELDS), queue }));
  return jsonReply(await ((mayBeLarge && sendLarge(caller, call)) || caller.execute(call)));
}

/** A declaration is safe to repeat, but its command differs each time, so an `Idempotency-Key` is not used. */
export async function putSchedule(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const name = nameOf(rest, parametersOf(caller.request, ["name"]), "name");
  const spec = {
    ...(fieldsOf("a schedule", inputOf(await caller.storedBody()), SCHEDULE_FIELDS) as ScheduleSpec),
    name,
  };
  const unparsed = jobsCall("schedule", { ...spec, nextAt: spec.cron === undefined ? undefined : 0 });
  // Parsing takes the node's time, so the expression's length and the caller's right are checked first.
  checkInput(viewstampJobs, "command", "schedule", unparsed.input);
  caller.authorize("command", unparsed);
  const found = (await caller.ask(jobsCall("getSchedule", name))) as FoundSchedule;
  const call = jobsCall("schedule", parsedSchedule({ ...spec, madeBy: "schedule" }, found));
  const body = caller.authorize("command", call);
  if (caller.request.isAborted) throw cancelledError();
  return jsonReply({ nextAt: await caller.send(call, { type: "call", subject: caller.subject, body }) });
}

/** The call in the lowest version that has it, so that a cluster with an older one answers `WrongMachine`. */
export function jobsCall(name: string, input: unknown, minVersion: number = 1): Call {
  const isCommand = JOB_CALLS[name as CallName]?.kind === "command";
  const lowest = lowestVersion(name, input, isCommand ? OLDEST_OF_COMMANDS : OLDEST_VERSION);
  return { machine: viewstampJobs.name, name, input: lowest.input, version: Math.max(minVersion, lowest.version) };
}

export function parsedSchedule(spec: ScheduleInput, found: FoundSchedule): ScheduleInput {
  try {
    return scheduleInputOf(spec, found);
  } catch (error) {
    throw hasCode(error, "InvalidOptions") ? invalidInput((error as Error).message) : error;
  }
}

function fieldsOf(what: string, body: unknown, fields: readonly string[]): object {
  if (body === undefined || body === null || Object.getPrototypeOf(body) !== Object.prototype)
    throw invalidInput(`${what} must be a JSON object, such as {"data":{"to":"ada"}}`);
  const unknown = Object.keys(body).find((field) => !fields.includes(field));
  if (unknown !== undefined)
    throw invalidInput(`${what} has no field ${quoted(unknown)}: put it in data. The fields are ${fields.join(", ")}`);
  return body;
}

/** The job with its `at` in milliseconds. */
export function withDate(job: object): object {
  const { at } = job as { readonly at?: unknown };
  const date = typeof at === "string" ? parseDate(at) : at instanceof Date ? at.getTime() : at;
  if (typeof at === "string" && date === undefined)
    throw invalidInput(`at must be a date with a time zone, such as "2030-01-31T09:00:00Z", not ${quoted(at)}`);
  return { ...job, at: date };
}
