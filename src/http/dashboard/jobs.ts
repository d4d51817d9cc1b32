import { toJson } from "../../client/http/json.ts";
import type { JobInfo, JobPage, NamePage, QueueInfo, ScheduleInfo } from "../../jobs/machine/calls.ts";
import { viewstampJobs } from "../../jobs/machine/machine.ts";
import { type JobAction, type JobRow, type JobSearch, PAGE_ROWS, type Page, type ScheduleRow } from "./api.ts";
import type { Caller } from "./caller.ts";

const MACHINE = viewstampJobs.name;
const PREVIEW_LENGTH = 4000;

export async function listQueues(caller: Caller, after: string | undefined): Promise<Page<QueueInfo, string>> {
  const { items, next } = await caller.query<NamePage<QueueInfo>>(MACHINE, "queues", { after });
  return { rows: items, next };
}

export async function listSchedules(caller: Caller, after: string | undefined): Promise<Page<ScheduleRow, string>> {
  const { items, next } = await caller.query<NamePage<ScheduleInfo>>(MACHINE, "schedules", { after });
  return { rows: items.map(({ data, ...row }) => row), next };
}

export async function listJobs(caller: Caller, { queue, id, ...page }: JobSearch): Promise<Page<JobRow, string>> {
  caller.require({ machine: MACHINE, mode: "read", name: queue, isPrefix: false });
  if (id !== "") {
    const job = await caller.query<JobInfo | undefined>(MACHINE, "get", { queue, id });
    return { rows: job === undefined ? [] : [rowOf(job)] };
  }
  const { jobs, next } = await caller.query<JobPage>(MACHINE, "list", { queue, ...page, limit: PAGE_ROWS });
  return { rows: jobs.map(rowOf), next };
}

export async function actOnJob(caller: Caller, { action, queue, id }: JobAction): Promise<boolean> {
  caller.require({ machine: MACHINE, mode: "write", name: queue, isPrefix: false });
  const core = await caller.connect(viewstampJobs);
  return (await core.execute(MACHINE, action, { queue, id }).finally(() => core.close())) === true;
}

function rowOf({ data, result, ...job }: JobInfo): JobRow {
  return { ...job, data: previewOf(data), result: previewOf(result) };
}

function previewOf(value: unknown): string | undefined {
  if (value === undefined) return undefined;
  const text = JSON.stringify(toJson(value));
  return text.length > PREVIEW_LENGTH ? `${text.slice(0, PREVIEW_LENGTH)}…` : text;
}
