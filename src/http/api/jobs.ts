/**
 * The route `/v1/jobs/QUEUE`.
 * @module
 */
import { quoted } from "../../auth/rights.ts";
import { parseDate } from "../../jobs/client/dates.ts";
import { viewstampJobs } from "../../jobs/machine/machine.ts";
import { invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { inputOf, nameOf, parametersOf } from "./request.ts";

const FIELDS = ["data", "id", "key", "delayMs", "at", "attempts", "backoffMs"];

export async function addJob(caller: ApiCaller, rest: string): Promise<Response> {
  const queue = nameOf(rest, parametersOf(caller.request, ["queue"]), "queue");
  const body = inputOf(await caller.body()) ?? {};
  if (Object.getPrototypeOf(body) !== Object.prototype)
    throw invalidInput('the body must be a JSON object, such as {"data":{"to":"ada"}}');
  const unknown = Object.keys(body).find((field) => !FIELDS.includes(field));
  if (unknown !== undefined)
    throw invalidInput(`a job has no field ${quoted(unknown)}: put it in data. The fields are ${FIELDS.join(", ")}`);
  const input = withDate({ ...body, queue });
  return Response.json(await caller.execute({ machine: viewstampJobs.name, name: "add", input, version: 1 }));
}

/** The job with its `at` in milliseconds. */
export function withDate(job: object): object {
  const { at } = job as { readonly at?: unknown };
  const date = typeof at === "string" ? parseDate(at) : at instanceof Date ? at.getTime() : at;
  if (typeof at === "string" && date === undefined)
    throw invalidInput(`at must be a date with a time zone, such as "2030-01-31T09:00:00Z", not ${quoted(at)}`);
  return { ...job, at: date };
}
