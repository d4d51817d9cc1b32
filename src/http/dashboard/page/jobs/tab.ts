/**
 * The tab for queues and schedules, and the overview's problems with jobs.
 * @module
 */
import { h } from "preact";
import { jobsWithoutWorker } from "../../../../jobs/client/describing.ts";
import type { JobState, QueueInfo } from "../../../../jobs/machine/calls.ts";
import type { JobProblems, JobRow, ScheduleRow } from "../../api.ts";
import { call, usePoll } from "../api-client.ts";
import { clock, count, duration } from "../format.ts";
import { badge, el, elWith, NONE, notice, panel, userText, type View } from "../html.ts";
import { nameIn } from "../key-links.ts";
import { type Column, listing, table, usePaging } from "../table.ts";
import {
  age,
  type Change,
  jobLink,
  noWorkerNotice,
  optionalText,
  queueHash,
  queueLink,
  STATES,
  useChanges,
} from "./common.ts";
import { JobPage } from "./job.ts";
import { QueuePage } from "./queue.ts";

/** A queue whose oldest due job has waited longer is highlighted. */
const OVERDUE_MS = 60_000;

export function JobsTab({ query }: { readonly query: URLSearchParams }): View {
  const [queue, id] = [nameIn(query, "queue"), nameIn(query, "id")];
  if (queue === undefined) return [h(Queues, {}), h(Schedules, {})];
  if (id !== undefined) return h(JobPage, { key: JSON.stringify([queue, id]), queue, id });
  return h(QueuePage, { key: queue, queue, state: STATES.find((one) => one === query.get("state")) });
}

export function Problems(): View {
  const { data } = usePoll("listing", "", () => call("troubles", {}));
  if (data === undefined) return null;
  const { total, rows } = data.unattended;
  const more = total > rows.length && notice("warn", `${count(total)} queues lack a worker. The Jobs tab marks them.`);
  return [total > 0 && el("div.problems", rows.map(noWorkerNotice), more), failedPanel(data)];
}

function failedPanel(data: JobProblems): View {
  if (data.rows.length === 0) return null;
  const columns: Column<JobRow>[] = [
    { label: "Job", style: ".mono", width: "18%", cell: jobLink },
    { label: "Queue", style: ".mono", width: "12%", cell: ({ queue }) => queueLink(queue) },
    { label: "Data", style: ".mono", cell: ({ data }) => optionalText(data) },
    { label: "Error", cell: ({ error }) => optionalText(error) },
    { label: "Failed", style: ".number", width: "10rem", cell: ({ at }) => clock(at) },
  ];
  return panel(
    "Failed jobs",
    `the newest ${data.rows.length} of ${count(data.total)}`,
    table(columns, data.rows, ({ queue, id }) => JSON.stringify([queue, id])),
  );
}

function Queues(): View {
  const paging = usePaging<string>("");
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", wanted, () => call("queues", wanted));
  const columns: Column<QueueInfo>[] = [
    { label: "Queue", style: ".mono.wrap", cell: (queue) => [queueLink(queue.name), " ", conditionOf(queue)] },
    { label: "Workers", style: ".number", width: "5rem", cell: ({ workers }) => count(workers) },
    { label: "Oldest due", style: ".number", width: "7.5rem", cell: oldestDue },
    { label: "Longest run", style: ".number", width: "7rem", cell: ({ oldestRunningMs }) => age(oldestRunningMs) },
    ...STATES.map(countColumn),
  ];
  const words = { noun: "queue", empty: "There are no queues that you may read." };
  return panel(
    "Queues",
    "choose a name or a count",
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
  );
}

function conditionOf(queue: QueueInfo): View {
  const { isPaused, needNewerWorker, limits } = queue;
  if (jobsWithoutWorker(queue) > 0) return badge("warn", "no worker");
  if (isPaused) return badge("warn", "paused");
  if (needNewerWorker) return badge("warn", "old workers");
  return (limits?.concurrency ?? limits?.rate ?? limits?.groupConcurrency) && badge("plain", "limited");
}

function countColumn(state: JobState): Column<QueueInfo> {
  const cell = ({ name, counts }: QueueInfo): View => {
    const text = count(counts[state]);
    if (counts[state] === 0) return el("span.dim", text);
    return elWith("a", { href: queueHash(name, state) }, state === "failed" ? badge("bad", text) : text);
  };
  return { label: state[0]!.toUpperCase() + state.slice(1), style: ".number", width: "5.5rem", cell };
}

function oldestDue({ oldestDueMs }: QueueInfo): View {
  return oldestDueMs > OVERDUE_MS ? badge("warn", duration(oldestDueMs)) : age(oldestDueMs);
}

function Schedules(): View {
  const paging = usePaging<string>("");
  const changes = useChanges();
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], () => call("schedules", wanted));
  const offer = (row: ScheduleRow, label: string, change: (row: ScheduleRow) => Change): View =>
    row.mayWrite && changes.offer(label, () => change(row), { class: "quiet" });
  const columns: Column<ScheduleRow>[] = [
    { label: "Schedule", style: ".mono", cell: ({ name }) => userText(name) },
    { label: "Queue", style: ".mono", cell: ({ queue }) => queueLink(queue) },
    { label: "Slots", width: "18%", cell: slotsOf },
    {
      label: "Overlap",
      width: "9.5rem",
      cell: (row) => [row.overlap ?? "allow", offer(row, "Change…", toggleOverlap)],
    },
    { label: "Time limit", style: ".number", width: "6rem", cell: ({ timeLimitMs }) => age(timeLimitMs) },
    { label: "Last", style: ".number", width: "9rem", cell: ({ lastSlot }) => (lastSlot ? clock(lastSlot) : NONE) },
    { label: "Next", style: ".number", width: "9rem", cell: ({ nextAt }) => clock(nextAt) },
    {
      label: "",
      style: ".action",
      width: "12rem",
      cell: (row) => [offer(row, "Run now…", runNow), offer(row, "Delete…", unschedule)],
    },
  ];
  const words = { noun: "schedule", empty: "There are no schedules that you may read." };
  return panel(
    "Schedules",
    "in your local time",
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
    changes.dialog,
  );
}

function slotsOf({ cron, timeZone = "UTC", everyMs = 0 }: ScheduleRow): View {
  return cron === undefined ? `every ${duration(everyMs)}` : userText(`${cron} (${timeZone})`);
}

function runNow({ name, queue }: ScheduleRow): Change {
  return {
    action: "Run schedule",
    content: el("p", "This adds one job of ", el("b.mono", userText(name)), ". Its next slot stays."),
    input: () => ({ action: "runSchedule", queue, name }),
    outdatedText: "No job was added: the schedule is gone, or its previous job is unfinished.",
  };
}

function unschedule({ name, queue }: ScheduleRow): Change {
  return {
    action: "Delete schedule",
    content: el("p", "The jobs of ", el("b.mono", userText(name)), " stay. A program that declares it brings it back."),
    input: () => ({ action: "unschedule", queue, name }),
    outdatedText: "The schedule is gone, or has another queue.",
  };
}

function toggleOverlap({ name, queue, overlap }: ScheduleRow): Change {
  return {
    action: overlap === "skip" ? "Allow overlapping runs" : "Skip overlapping runs",
    content: el("p", "This holds until a program declares ", el("b.mono", userText(name)), " again."),
    input: () => ({ action: "setOverlap", queue, name, overlap: overlap === "skip" ? "allow" : "skip" }),
    outdatedText: "The schedule is gone, or has another queue.",
  };
}
