/**
 * The tab for queues, their jobs, and schedules.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { JobState, QueueInfo } from "../../../jobs/machine/calls.ts";
import type { JobAction, JobRow, ScheduleRow } from "../api.ts";
import { call, usePoll } from "./api-client.ts";
import { clock, count, duration } from "./format.ts";
import { badge, button, el, elWith, NONE, notice, panel, type Tone, userBlock, userText, type View } from "./html.ts";
import { type Column, expander, listing, table, usePaging, useSearchBox } from "./table.ts";

const TONES: Readonly<Record<JobState, Tone>> = {
  running: "accent",
  waiting: "plain",
  delayed: "plain",
  blocked: "plain",
  failed: "bad",
  cancelled: "warn",
  done: "good",
};
const STATES = Object.keys(TONES) as JobState[];
/** A queue whose oldest due job has waited longer is highlighted. */
const OVERDUE_MS = 60_000;

export function JobsTab(): View {
  const [chosen, choose] = useState<string | undefined>(undefined);
  const paging = usePaging<string>("");
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", wanted, () => call("queues", wanted));
  const name = ({ name }: QueueInfo): View =>
    expander(name, chosen === name, () => choose(chosen === name ? undefined : name));
  const countOf = (state: JobState): Column<QueueInfo> => ({
    label: state[0]!.toUpperCase() + state.slice(1),
    style: ".number",
    width: "6rem",
    cell: ({ counts }) =>
      state === "failed" && counts.failed > 0 ? badge("bad", count(counts.failed)) : count(counts[state]),
  });
  const columns: Column<QueueInfo>[] = [
    { label: "Queue", style: ".mono", cell: name },
    { label: "Workers", style: ".number", width: "6rem", cell: ({ workers }) => count(workers) },
    { label: "Oldest due", style: ".number", width: "8rem", cell: oldestDue },
    ...STATES.map(countOf),
  ];
  const words = { noun: "queue", empty: "There are no queues that you may read." };
  return [
    panel(
      "Queues",
      "choose one for its jobs",
      listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
    ),
    chosen !== undefined && h(Jobs, { key: chosen, queue: chosen }),
    h(Schedules, {}),
  ];
}

function oldestDue({ oldestDueMs }: QueueInfo): View {
  if (oldestDueMs === 0) return NONE;
  return oldestDueMs > OVERDUE_MS ? badge("warn", duration(oldestDueMs)) : duration(oldestDueMs);
}

function Jobs({ queue }: { readonly queue: string }): View {
  const [id, searchBox] = useSearchBox("Job id");
  const [state, setState] = useState<JobState | undefined>(undefined);
  const [opened, setOpened] = useState<string | undefined>(undefined);
  const [acted, setActed] = useState({ count: 0, problem: "" });
  const paging = usePaging<string>([id, state]);
  const wanted = { queue, id, state, after: paging.cursor };
  const polled = usePoll("listing", [wanted, acted.count], () => call("jobs", wanted));
  const act = async (input: JobAction): Promise<void> => {
    const problem = await call("job", input, 15_000).then(
      ({ isChanged }) => (isChanged ? "" : "Nothing was done: the job has changed, or its handler is still stopping."),
      (error: Error) => error.message,
    );
    setActed((old) => ({ count: old.count + 1, problem }));
  };
  const columns: Column<JobRow>[] = [
    {
      label: "Id",
      style: ".mono",
      cell: (job) => expander(job.id, opened === job.id, () => setOpened(opened === job.id ? undefined : job.id)),
    },
    { label: "State", width: "7rem", cell: (job) => badge(TONES[job.state], job.state) },
    { label: "Key", style: ".mono", width: "15%", cell: ({ key }) => (key === undefined ? NONE : userText(key)) },
    { label: "Attempt", style: ".number", width: "6rem", cell: (job) => `${job.attempt} of ${job.attempts}` },
    { label: "Time", style: ".number", width: "10rem", cell: ({ at }) => clock(at) },
    { label: "Error", cell: ({ error }) => (error === undefined ? NONE : userText(error)) },
  ];
  // The button is in the details, so that a row that moves under the pointer is not cancelled by mistake.
  const detailOf = (job: JobRow): View => opened === job.id && details(job, act);
  const onState = ({ target }: Event): void =>
    setState(STATES.find((one) => one === (target as HTMLSelectElement).value));
  const options = [elWith("option", { value: "" }, "all states"), STATES.map((one) => el("option", one))];
  return elWith(
    "section.panel",
    { "aria-label": "Jobs" },
    el("header", el("h2", "Jobs"), el("span.dim.mono", userText(queue))),
    el(
      "div.toolbar",
      searchBox,
      elWith("select", { "aria-label": "State", value: state ?? "", onChange: onState }, options),
    ),
    acted.problem !== "" && notice("bad", userText(acted.problem, 500)),
    listing(polled, paging, { noun: "job", empty: "No job matches." }, (rows) =>
      table(columns, rows, (job) => job.id, detailOf),
    ),
  );
}

function details({ queue, id, state, data, result, error }: JobRow, act: (input: JobAction) => void): View {
  const blocks = Object.entries({ Id: id, Data: data, Result: result, Error: error });
  const action = state === "failed" || state === "cancelled" ? "retry" : "cancel";
  return [
    blocks.map(([title, text]) => text !== undefined && [el("h3", title), userBlock(text)]),
    state !== "done" &&
      el(
        "p",
        button(action === "retry" ? "Retry job" : "Cancel job", () => act({ action, queue, id })),
      ),
  ];
}

const SCHEDULE_COLUMNS: readonly Column<ScheduleRow>[] = [
  { label: "Schedule", style: ".mono", cell: ({ name }) => userText(name) },
  { label: "Queue", style: ".mono", cell: ({ queue }) => userText(queue) },
  {
    label: "Slots",
    cell: ({ cron, timeZone = "UTC", everyMs = 0 }) =>
      cron === undefined ? `every ${duration(everyMs)}` : userText(`${cron} (${timeZone})`),
  },
  { label: "Last", style: ".number", width: "10rem", cell: ({ lastSlot }) => (lastSlot ? clock(lastSlot) : NONE) },
  { label: "Next", style: ".number", width: "10rem", cell: ({ nextAt }) => clock(nextAt) },
];

function Schedules(): View {
  const paging = usePaging<string>("");
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", wanted, () => call("schedules", wanted));
  const words = { noun: "schedule", empty: "There are no schedules that you may read." };
  return panel(
    "Schedules",
    "in your local time",
    listing(polled, paging, words, (rows) => table(SCHEDULE_COLUMNS, rows, ({ name }) => name)),
  );
}
