/**
 * Changes queues, jobs and schedules.
 * @module
 */

import type { GenericSchema } from "valibot";
import { type MachineClient, typedClient } from "../../client/connect.ts";
import type { ClientCore } from "../../client/contract.ts";
import { commit } from "../../commit/client.ts";
import { changeSelected, type Send } from "../../jobs/client/bulk.ts";
import { JobClient } from "../../jobs/client/client.ts";
import { setPaused } from "../../jobs/client/managing.ts";
import { Upload, uploading } from "../../jobs/client/parts.ts";
import type { FoundSchedule, ScheduleInput } from "../../jobs/machine/calls.ts";
import { type JobsMachine, viewstampJobs } from "../../jobs/machine/machine.ts";
import { MachineError } from "../../protocol/errors.ts";
import { parsedSchedule, withDate } from "../api/jobs.ts";
import { slotsOf, takeLargeValues } from "../api/large-values.ts";
import { jsonOf } from "../api/request.ts";
import { invalidInput } from "../errors.ts";
import type { Calls, JobAction } from "./api.ts";
import { CALL_TIMEOUT_MS, type Caller } from "./caller.ts";
import { queueRight } from "./jobs.ts";
import { checked } from "./refusals.ts";

type Client = MachineClient<JobsMachine>;
type Action<Name> = JobAction & { readonly action: Name };

export async function actOnJobs(caller: Caller, input: JobAction): Promise<Calls["act"][1]> {
  caller.require(queueRight("write", input.queue));
  const core = await caller.connect(viewstampJobs);
  const client = typedClient(core, viewstampJobs) as Client;
  const jobs = new JobClient(core, commit, { timeoutMs: CALL_TIMEOUT_MS });
  try {
    if (!("state" in input)) return { isChanged: await perform(input, client, jobs, core), remaining: 0 };
    const { action, ...selection } = input;
    const { changed, skipped } = await changeSelected(senderOf(client), action, selection);
    return { isChanged: changed > 0, remaining: skipped };
  } finally {
    await jobs.close();
  }
}

/** Returns whether anything changed. */
async function perform(
  input: Exclude<JobAction, { state: string }>,
  client: Client,
  jobs: JobClient,
  core: ClientCore,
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
    case "add": {
      const job = valid("add", { ...input.options, queue, data: parsed("the data", input.json) });
      return (await withParts(core, "add", job, (options) => client.add(job, options))).added || "debounce" in job;
    }
    case "addMany": {
      const list = parsed("the list", input.json);
      if (!Array.isArray(list)) throw invalidInput('the jobs must be a JSON array, such as [{"data":1,"id":"a"}]');
      const dated = list.map((job) => (job?.at ? withDate(job) : job));
      const batch = valid("addMany", { queue, jobs: dated });
      const answers = await withParts(core, "addMany", batch, (options) => client.addMany(batch, options));
      return answers.some(({ added }, index) => added || "debounce" in list[index]);
    }
    case "schedule": {
      const spec = validSchedule({ ...input.options, name: input.name, queue, data: parsed("the data", input.json) });
      const found = await client.getSchedule(input.name);
      if (found.schedule !== undefined) return false;
      await client.schedule(parsedSchedule({ ...spec, madeBy: "schedule" }, found));
      return true;
    }
    case "editSchedule": {
      const found = await client.getSchedule(input.name);
      if (found.schedule?.queue !== queue) return false;
      const { ifFingerprint = found.fingerprint } = input;
      await client
        .schedule(valid("schedule", { ...editedSchedule(input, found), ifFingerprint }))
        .catch(refuseStaleEdit);
      return true;
    }
    case "unschedule":
      return await client.unschedule({ queue, name: input.name });
    case "runSchedule":
      return (await client.runSchedule({ queue, name: input.name }))?.added === true;
  }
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

function refuseStaleEdit(error: unknown): never {
  const isStale = error instanceof MachineError && error.code === "ScheduleChanged";
  throw isStale ? invalidInput("the schedule has just changed, so nothing was saved; save again") : error;
}

/** Parsing an expression takes the node's time, so its length is checked before its first slot is known. */
function validSchedule(spec: ScheduleInput): ScheduleInput {
  valid("schedule", { ...spec, nextAt: spec.cron === undefined ? undefined : 0 });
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
