/**
 * Changes queues, jobs and schedules.
 * @module
 */

import type { GenericSchema } from "valibot";
import { type MachineClient, typedClient } from "../../../kernel/client/connect.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import { commit } from "../../../services/commit/client.ts";
import type { Send } from "../../../services/jobs/client/bulk.ts";
import { JobClient } from "../../../services/jobs/client/client.ts";
import { setPaused } from "../../../services/jobs/client/managing.ts";
import { Upload, uploading } from "../../../services/jobs/client/parts.ts";
import { capture } from "../../../services/jobs/client/values.ts";
import type { Added, FoundSchedule, ScheduleInput } from "../../../services/jobs/machine/calls.ts";
import { MAX_DATA_BYTES } from "../../../services/jobs/machine/limits.ts";
import { type JobsMachine, viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import { parsedSchedule, withDate } from "../api/jobs.ts";
import { slotsOf, takeLargeValues } from "../api/large-values.ts";
import { jsonOf } from "../api/request.ts";
import { invalidInput } from "../errors.ts";
import type { Acted, JobAction } from "./api.ts";
import { CALL_TIMEOUT_MS, type Caller } from "./caller.ts";
import { changeJobs } from "./job-bulk.ts";
import { queueRight } from "./jobs.ts";
import { checked } from "./refusals.ts";

type Client = MachineClient<JobsMachine>;
type Action<Name> = JobAction & { readonly action: Name };

export async function actOnJobs(caller: Caller, input: JobAction): Promise<Acted> {
  caller.require(queueRight("write", input.queue));
  const core = await caller.connect(viewstampJobs);
  const client = typedClient(core, viewstampJobs) as Client;
  const jobs = new JobClient(core, commit, { timeoutMs: CALL_TIMEOUT_MS });
  try {
    if (input.action === "add") return await addJob(input, client, core);
    if (input.action === "addMany") return await addJobs(input, client, core);
    if (input.action === "runSchedule") {
      const job = await client.runSchedule({ queue: input.queue, name: input.name });
      return job?.added ? { isChanged: true, id: job.id } : { isChanged: false };
    }
    if (!("state" in input)) return { isChanged: await perform(input, client, jobs) };
    return await changeJobs(caller, senderOf(client), input);
  } finally {
    await jobs.close();
  }
}

/** Returns whether anything changed. */
async function perform(
  input: Exclude<JobAction, { state: string } | { action: "add" | "addMany" | "runSchedule" }>,
  client: Client,
  jobs: JobClient,
): Promise<boolean> {
  const { queue } = input;
  switch (input.action) {
    case "retry":
    case "cancel":
    case "remove":
      return await client[input.action]({ queue, id: input.id });
    case "send": {
      const value = parsed("the value", input.json);
      // The job could not tell `undefined` from the timeout of its wait.
      if (value === undefined) throw invalidInput('give a value, such as true or {"by":"ada"}');
      return await jobs.send(queue, input.id, input.name, value);
    }
    case "retrySteps":
      return await client.retry({ queue, id: input.id, failedSteps: true });
    case "stopUndoing":
      return await client.cancel({ queue, id: input.id, undo: false });
    case "runNow":
      return await jobs.reschedule(queue, input.id, { delayMs: 0 });
    case "pause":
    case "resume":
      if (input.group !== undefined) valid("pauseGroup", { queue, group: input.group });
      return await setPaused(senderOf(client), input.action, queue, input.group);
    case "configure":
      await client.configure(valid("configure", { ...input.limits, queue }));
      return true;
    case "schedule": {
      const spec = validSchedule({ ...input.options, name: input.name, queue, data: parsed("the data", input.json) });
      const found = await client.getSchedule(input.name);
      if (found.schedule !== undefined) return false;
      return await declare(client, parsedSchedule({ ...spec, madeBy: "schedule" }, found));
    }
    case "editSchedule": {
      const found = await client.getSchedule(input.name);
      if (found.schedule?.queue !== queue) return false;
      const { ifFingerprint = found.fingerprint } = input;
      if (await declare(client, valid("schedule", { ...editedSchedule(input, found), ifFingerprint }))) return true;
      throw invalidInput("the schedule has just changed, so nothing was saved; save again");
    }
    case "unschedule":
      return await client.unschedule({ queue, name: input.name });
  }
}

async function addJob(
  { queue, json, options, request }: Action<"add">,
  client: Client,
  core: ClientCore,
): Promise<Acted> {
  const given = valid("add", { ...options, queue, data: parsed("the data", json) });
  const job = withId(given, request);
  const answer = await withParts(core, "add", job, (options) => client.add(job, options));
  return { ...outcomeOf([given], [answer]), id: answer.id };
}

async function addJobs({ queue, json, request }: Action<"addMany">, client: Client, core: ClientCore): Promise<Acted> {
  const list = parsed("the list", json);
  if (!Array.isArray(list)) throw invalidInput('the jobs must be a JSON array, such as [{"data":1,"id":"a"}]');
  const { jobs } = valid("addMany", { queue, jobs: list.map((job) => (job?.at ? withDate(job) : job)) });
  const batch = { queue, jobs: jobs.map((job, index) => withId(job, request && `${request}-${index + 1}`)) };
  return outcomeOf(jobs, await withParts(core, "addMany", batch, (options) => client.addMany(batch, options)));
}

/** A job with a debounce can have no id. */
function withId<Job extends object>(job: Job, id: string | undefined): Job {
  return id === undefined || "debounce" in job ? job : { id, ...job };
}

function outcomeOf(given: readonly object[], answers: readonly Added[]): Acted {
  const skipped = given.filter((job, index) => !answers[index]!.added && !("debounce" in job));
  const changed = given.length - skipped.length;
  return { isChanged: changed > 0, changed, repeated: skipped.filter((job) => !("id" in job)).length };
}

/** Puts `parts` in the place of the input's large values before it is sent. */
async function withParts<Result>(
  core: ClientCore,
  name: "add" | "addMany",
  input: object,
  send: (options: Upload["options"]) => Promise<Result>,
): Promise<Result> {
  const values = takeLargeValues(slotsOf({ name, input }), (await core.openSession()).maxBodyBytes);
  return uploading(new Upload(core, "data", {}), async (upload) => {
    await values?.stage(upload);
    return send(upload.options);
  });
}

/** It leaves out `madeBy`, so the machine keeps that. */
function editedSchedule({ name, queue, options, json }: Action<"editSchedule">, found: FoundSchedule): ScheduleInput {
  const { lastSlot, nextAt, madeBy, ...old } = found.schedule!;
  const edits = Object.fromEntries(Object.entries(options).map(([option, value]) => [option, value ?? undefined]));
  const data = json === undefined ? { fits: true } : { data: parsed("the data", json) };
  const spec = validSchedule({ ...old, ...edits, name, queue, ...data });
  // A stored expression goes on as it is, even if a new declaration of it would be refused as ambiguous.
  const keepsCron = spec.cron !== undefined && spec.cron === old.cron && spec.timeZone === old.timeZone;
  return keepsCron ? { ...spec, nextAt, replaces: queue } : parsedSchedule(spec, found);
}

/** Returns `false` if another declaration came between the read and this one. */
async function declare(client: Client, schedule: ScheduleInput): Promise<boolean> {
  try {
    await client.schedule(schedule);
    return true;
  } catch (error) {
    if (error instanceof MachineError && error.code === "ScheduleChanged") return false;
    throw error;
  }
}

/** Parsing an expression takes the node's time, so its length is checked before its first slot is known. */
function validSchedule(spec: ScheduleInput): ScheduleInput {
  valid("schedule", { ...spec, nextAt: spec.cron === undefined ? undefined : 0 });
  capture(spec.data, "the data", MAX_DATA_BYTES);
  return spec;
}

/** The client checks its input too, but in a programmer's words. */
function valid<Input>(command: "add" | "addMany" | "configure" | "pauseGroup" | "schedule", input: Input): Input {
  checked(viewstampJobs.commands[command].schema as GenericSchema, input);
  return input;
}

function senderOf(client: Client): Send {
  return (name, input) => client[name as "counts"](input as string);
}

function parsed(what: string, json: string): unknown {
  return json.trim() === "" ? undefined : jsonOf(what, json);
}
