/**
 * Reads and changes queues, jobs and schedules.
 * @module
 */
import { type MachineClient, typedClient } from "../../client/connect.ts";
import { commit } from "../../commit/client.ts";
import { JobClient } from "../../jobs/client/client.ts";
import { jobsWithoutWorker, previewOf, standingOf, timelineOf } from "../../jobs/client/describing.ts";
import type {
  JobInfo,
  JobPage,
  JobRef,
  NamePage,
  QueueInfo,
  ScheduleInfo,
  ScheduleInput,
} from "../../jobs/machine/calls.ts";
import type { StepRef } from "../../jobs/machine/journal/timeline.ts";
import { type JobsMachine, viewstampJobs } from "../../jobs/machine/machine.ts";
import { checkInput } from "../../machine/input.ts";
import type { Need } from "../../protocol/access.ts";
import { parsedSchedule, withDate } from "../api/jobs.ts";
import { inputOf } from "../api/request.ts";
import { invalidInput } from "../errors.ts";
import {
  type JobAction,
  type JobDetail,
  type JobProblems,
  type JobRow,
  type JobSearch,
  PAGE_ROWS,
  type Page,
  type QueueDetail,
  type ScheduleRow,
} from "./api.ts";
import { CALL_TIMEOUT_MS, type Caller } from "./caller.ts";

const MACHINE = viewstampJobs.name;
const PREVIEW_LENGTH = 20_000;
const ROW_PREVIEW_LENGTH = 200;
const SHOWN_UNATTENDED = 3;
const SHOWN_FAILURES = 5;
/** A search or large jobs give short pages. One request reads at most this many of them. */
const MAX_PAGES = 10;

export function queueRight(mode: "read" | "write", queue: string): Need {
  return { machine: MACHINE, mode, name: queue, isPrefix: false };
}

export async function listQueues(caller: Caller, after: string | undefined): Promise<Page<QueueInfo, string>> {
  const { items, next } = await caller.query<NamePage<QueueInfo>>(MACHINE, "queues", { after });
  return { rows: items, next };
}

export async function* allQueues(caller: Caller): AsyncGenerator<QueueInfo> {
  let after: string | undefined;
  do {
    const page = await listQueues(caller, after);
    yield* page.rows;
    after = page.next;
  } while (after !== undefined);
}

export async function readQueue(caller: Caller, queue: string): Promise<QueueDetail> {
  caller.require(queueRight("read", queue));
  const mayWrite = caller.may(queueRight("write", queue));
  return { mayWrite, info: await caller.query(MACHINE, "queue", queue, 2) };
}

export async function listSchedules(caller: Caller, after: string | undefined): Promise<Page<ScheduleRow, string>> {
  const { items, next } = await caller.query<NamePage<ScheduleInfo>>(MACHINE, "schedules", { after });
  const rows = items.map(({ data, ...row }) => ({ ...row, mayWrite: caller.may(queueRight("write", row.queue)) }));
  return { rows, next };
}

export async function listJobs(
  caller: Caller,
  { queue, state, search, newestFirst, after }: JobSearch,
  wanted: number = PAGE_ROWS,
): Promise<Page<JobRow, string>> {
  caller.require(queueRight("read", queue));
  const filter = { queue, state, newestFirst, search: search || undefined };
  const rows: JobRow[] = [];
  for (let pages = 1, next = after; ; pages++) {
    const page = await caller.query<JobPage>(MACHINE, "list", { ...filter, after: next, limit: wanted - rows.length });
    rows.push(...page.jobs.map(rowOf));
    next = page.next;
    if (next === undefined || rows.length === wanted || pages === MAX_PAGES) return { rows, next };
  }
}

/** The newest failed jobs can only be in the queues that failed last. */
export async function listProblems(caller: Caller): Promise<JobProblems> {
  const queues: { readonly name: string; readonly at: number }[] = [];
  let total = 0;
  const unattended = { total: 0, rows: [] as QueueInfo[] };
  for await (const queue of allQueues(caller)) {
    const { name, counts, lastFailedAt = 0 } = queue;
    if (jobsWithoutWorker(queue) > 0 && ++unattended.total <= SHOWN_UNATTENDED) unattended.rows.push(queue);
    total += counts.failed;
    if (counts.failed > 0) queues.push({ name, at: lastFailedAt });
  }
  const rows: JobRow[] = [];
  for (const { name: queue } of newestOf(queues)) {
    const page = await listJobs(caller, { queue, state: "failed", search: "", newestFirst: true }, SHOWN_FAILURES);
    rows.push(...page.rows);
  }
  return { unattended, total, rows: newestOf(rows) };
}

function newestOf<Row extends { readonly at: number }>(rows: Row[]): Row[] {
  return rows.sort((a, b) => b.at - a.at).slice(0, SHOWN_FAILURES);
}

export async function readJob(caller: Caller, { queue, id }: JobRef): Promise<JobDetail | null> {
  caller.require(queueRight("read", queue));
  const job = await caller.query<JobInfo | undefined>(MACHINE, "get", { queue, id });
  if (job === undefined) return null;
  const [data, result, progress] = [job.data, job.result, job.progress].map((value) =>
    previewOf(value, PREVIEW_LENGTH),
  );
  const timeline = timelineOf(job, caller.node.environment.wallNow());
  return {
    ...job,
    ...standingOf(job),
    timeline,
    data,
    result,
    progress,
    mayWrite: caller.may(queueRight("write", queue)),
  };
}

export async function readStep(caller: Caller, step: StepRef): Promise<{ readonly json: string | undefined }> {
  caller.require(queueRight("read", step.queue));
  return { json: previewOf(await caller.query(MACHINE, "stepResult", step, 4), Infinity) };
}

export async function actOnJobs(caller: Caller, input: JobAction): Promise<{ isChanged: boolean; remaining: number }> {
  caller.require(queueRight("write", input.queue));
  const core = await caller.connect(viewstampJobs);
  const client = typedClient(core, viewstampJobs) as MachineClient<JobsMachine>;
  const jobs = new JobClient(core, commit, { timeoutMs: CALL_TIMEOUT_MS });
  const countLeft = async () => (input.action === "retryAll" ? (await jobs.counts(input.queue))[input.state] : 0);
  const act = async () => ({ isChanged: await perform(input, client, jobs), remaining: await countLeft() });
  return await act().finally(() => jobs.close());
}

/** Returns whether anything changed. */
async function perform(input: JobAction, client: MachineClient<JobsMachine>, jobs: JobClient): Promise<boolean> {
  const { queue } = input;
  switch (input.action) {
    case "retry":
    case "cancel":
      return await client[input.action]({ queue, id: input.id });
    case "send":
      return await jobs.send(queue, input.id, input.name, parsed(input.json));
    case "retrySteps":
      return await client.retry({ queue, id: input.id, failedSteps: true });
    case "stopUndoing":
      return await client.cancel({ queue, id: input.id, undo: false });
    case "pause":
    case "resume":
      return await client[input.action](queue);
    case "retryAll":
    case "cancelAll":
      return (await jobs[input.action](queue, input.state as never)) > 0;
    case "configure":
      await client.configure({ ...input.limits, queue });
      return true;
    case "add":
      return (
        (await client.add({ ...input.options, queue, data: parsed(input.json) })).added || "debounce" in input.options
      );
    case "addMany": {
      const list = parsed(input.json);
      if (!Array.isArray(list)) throw invalidInput('the jobs must be a JSON array, such as [{"data":1,"id":"a"}]');
      const answers = await client.addMany({ queue, jobs: list.map((job) => (job?.at ? withDate(job) : job)) });
      return answers.some(({ added }, index) => added || "debounce" in list[index]);
    }
    case "schedule": {
      const spec: ScheduleInput = { ...input.options, name: input.name, queue, data: parsed(input.json) };
      // Parsing takes the node's time, so the expression's length is checked first.
      checkInput(viewstampJobs, "command", "schedule", { ...spec, nextAt: spec.cron === undefined ? undefined : 0 });
      const found = await client.getSchedule(input.name);
      if (found.schedule !== undefined) return false;
      await client.schedule(parsedSchedule({ ...spec, madeBy: "schedule" }, found));
      return true;
    }
    case "unschedule":
      return await client.unschedule({ queue, name: input.name });
    case "runSchedule":
      return (await client.runSchedule({ queue, name: input.name }))?.added === true;
    case "setOverlap": {
      const { schedule } = await client.getSchedule(input.name);
      if (schedule?.queue !== queue) return false;
      const { lastSlot, ...spec } = schedule;
      await client.schedule({ ...spec, overlap: input.overlap, replaces: queue, fits: true });
      return true;
    }
  }
}

function parsed(json: string): unknown {
  return inputOf(new TextEncoder().encode(json));
}

function rowOf(job: JobInfo): JobRow {
  const { result, failures, steps, timeline, ...row } = job;
  const [data, progress] = [job.data, job.progress].map((value) => previewOf(value, ROW_PREVIEW_LENGTH));
  return { ...row, ...standingOf(job), data, progress };
}
