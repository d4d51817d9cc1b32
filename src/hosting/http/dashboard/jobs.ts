/**
 * Reads queues, jobs and schedules.
 * @module
 */

import { toJson } from "../../../kernel/client/http/json.ts";
import type { Need } from "../../../kernel/protocol/access.ts";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import { jobsWithoutWorker, previewOf, standingOf, timelineOf } from "../../../services/jobs/client/describing.ts";
import type {
  FoundSchedule,
  JobInfo,
  JobRef,
  NamePage,
  QueueInfo,
  ScheduleInfo,
} from "../../../services/jobs/machine/calls.ts";
import type { StepRef, StepResult } from "../../../services/jobs/machine/control-calls.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import type { PartRef } from "../../../services/jobs/machine/part-calls.ts";
import type {
  Calls,
  JobDetail,
  JobProblems,
  JobRow,
  JobSelection,
  Page,
  QueueDetail,
  QueuePage,
  ScheduleDetail,
  ScheduleRow,
} from "./api.ts";
import { FILTER_NAMES } from "./api.ts";
import type { Caller } from "./caller.ts";
import { findJobs, pagesOf } from "./job-search.ts";

const MACHINE = viewstampJobs.name;
const SHOWN_UNATTENDED = 3;
const SHOWN_FAILURES = 5;
const MAX_COUNTED_PAGES = 50;

export function queueRight(mode: "read" | "write", queue: string): Need {
  return { machine: MACHINE, mode, name: queue, isPrefix: false };
}

export async function listQueues(caller: Caller, after: string | undefined): Promise<QueuePage> {
  const { items, next } = await caller.query<NamePage<QueueInfo>>(MACHINE, "queues", { after });
  return { rows: items, next, mayAdd: caller.mayWriteSome(MACHINE) };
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
  return { mayWrite, info: await caller.query(MACHINE, "queue", queue) };
}

export async function listWorkers(caller: Caller, page: Calls["workers"][0]): Promise<Calls["workers"][1]> {
  return await pageOfQueue(caller, "workers", page);
}

export async function listPausedGroups(caller: Caller, page: Calls["paused"][0]): Promise<Calls["paused"][1]> {
  return await pageOfQueue(caller, "pausedGroups", page);
}

async function pageOfQueue<Row>(caller: Caller, name: string, page: Calls["workers"][0]): Promise<Page<Row, string>> {
  caller.require(queueRight("read", page.queue));
  const { items, next } = await caller.query<NamePage<Row>>(MACHINE, name, page);
  return { rows: items, next };
}

export async function listSchedules(caller: Caller, after: string | undefined): Promise<Page<ScheduleRow, string>> {
  const { items, next } = await caller.query<NamePage<ScheduleInfo>>(MACHINE, "schedules", { after });
  return { rows: await Promise.all(items.map((schedule) => scheduleRowOf(caller, schedule))), next };
}

export async function readSchedule(caller: Caller, name: string): Promise<ScheduleDetail | null> {
  const { schedule, fingerprint } = await caller.query<FoundSchedule>(MACHINE, "getSchedule", name);
  if (schedule === undefined) return null;
  // An edit begins with this text, so it must keep the properties that are `undefined`.
  const data = schedule.data === undefined ? undefined : JSON.stringify(toJson(schedule.data, "input"));
  return { ...(await scheduleRowOf(caller, schedule)), data, fingerprint };
}

async function scheduleRowOf(caller: Caller, { data, ...row }: ScheduleInfo): Promise<ScheduleRow> {
  const { info, mayWrite } = await readQueue(caller, row.queue);
  return { ...row, mayWrite, hasWorker: (info?.workers ?? 0) > 0 };
}

export async function listJobs(caller: Caller, search: Calls["jobs"][0]): Promise<Calls["jobs"][1]> {
  caller.require(queueRight("read", search.queue));
  const { queue, state = "waiting", after } = search;
  const isFiltered = search.search !== "" || FILTER_NAMES.some((name) => search[name] !== undefined);
  const isWhole = state === "waiting" && !isFiltered && after === undefined;
  const before = isWhole ? await idleWaiting(caller, queue) : 0;
  const page = await findJobs(caller, search);
  if (before === 0 || page.next !== undefined) return { ...page, dueSlots: 0 };
  // The lower count leaves out jobs that were added or cancelled meanwhile.
  const counted = Math.min(before, await idleWaiting(caller, queue));
  return { ...page, dueSlots: Math.max(0, counted - page.rows.filter((job) => job.state === "waiting").length) };
}

/** The count of waiting jobs and due slots, or 0 if workers take them, so that it is out of date at once. */
async function idleWaiting(caller: Caller, queue: string): Promise<number> {
  const { info } = await readQueue(caller, queue);
  return info !== undefined && (info.workers === 0 || info.isPaused) ? info.counts.waiting : 0;
}

/** The machine counts only by state, so filtered jobs are counted by listing them, for a bounded number of pages. */
export async function countJobs(caller: Caller, selection: JobSelection): Promise<Calls["count"][1]> {
  caller.require(queueRight("read", selection.queue));
  let [jobs, pages] = [0, 0];
  for await (const page of pagesOf(caller, selection)) {
    jobs += page.jobs.length;
    if (++pages === MAX_COUNTED_PAGES) return { jobs, isComplete: page.next === undefined };
  }
  return { jobs, isComplete: true };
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
    const page = await findJobs(caller, { queue, state: "failed", search: "", newestFirst: true }, SHOWN_FAILURES);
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
  const [data, result, progress] = [job.data, job.result, job.progress].map((value) => previewOf(value, Infinity));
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

/** The page decodes a large value itself, so that the node never holds it whole. */
export async function readPart(caller: Caller, ref: PartRef): Promise<Calls["part"][1]> {
  caller.require(queueRight("read", ref.queue));
  return toJson({ part: await caller.query(MACHINE, "part", ref) }) as Calls["part"][1];
}

export async function readStep(caller: Caller, step: StepRef): Promise<Calls["step"][1]> {
  caller.require(queueRight("read", step.queue));
  const { value, parts } = (await resultOf(caller, step)) ?? {};
  return { json: previewOf(value, Infinity), parts };
}

/** `undefined` if it is gone. A stream's values have their own panel, so the node never collects them. */
async function resultOf(caller: Caller, step: StepRef): Promise<StepResult | undefined> {
  try {
    return await caller.query(MACHINE, "readStep", step);
  } catch (error) {
    if (error instanceof MachineError) return undefined;
    throw error;
  }
}
