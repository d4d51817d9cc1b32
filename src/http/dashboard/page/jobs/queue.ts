/**
 * The page of one queue: its limits, its controls and its jobs.
 * @module
 */

import { h } from "preact";
import { useState } from "preact/hooks";
import type { JobState, QueueInfo } from "../../../../jobs/machine/calls.ts";
import { BULK_STATES, type LimitKind, QUEUE_LIMITS } from "../../../../jobs/machine/controls.ts";
import type { JobRow } from "../../api.ts";
import { call, usePoll } from "../api-client.ts";
import { bytes, count, duration, plural } from "../format.ts";
import { badge, el, elWith, notice, userText, type View } from "../html.ts";
import { type Column, listing, table, usePaging, useSearchBox } from "../table.ts";
import {
  age,
  breadcrumbs,
  type Change,
  type Changes,
  facts,
  jobLink,
  noWorkerNotice,
  optionalText,
  queueHash,
  queueLink,
  STATES,
  stateBadge,
  useChanges,
} from "./common.ts";
import { addJob, addJobs, addSchedule, editLimits } from "./forms.ts";
import { attemptOf, timeOf } from "./job.ts";

interface QueueProps {
  readonly queue: string;
  readonly state: JobState | undefined;
}

export function QueuePage(props: QueueProps): View {
  const { queue } = props;
  const changes = useChanges();
  const { data } = usePoll("listing", changes.count, () => call("queue", { queue }));
  const { info, mayWrite = false } = data ?? {};
  return [
    info && noWorkerNotice(info),
    !!info?.needNewerWorker && notice("warn", `A newer worker is needed for ${plural(info.needNewerWorker, "job")}.`),
    elWith(
      "section.panel",
      { "aria-label": "Queue" },
      el(
        "div.toolbar",
        breadcrumbs(queueLink(queue)),
        info?.isPaused && badge("warn", "paused"),
        mayWrite && [
          changes.offer(info?.isPaused ? "Resume queue…" : "Pause queue…", () => togglePause(queue, info)),
          changes.offer("Edit limits…", () => editLimits(queue, info?.limits ?? {})),
        ],
        mayWrite && changes.offer("Add job…", () => addJob(queue)),
        mayWrite && [
          changes.offer("Add many…", () => addJobs(queue)),
          changes.offer("Add schedule…", () => addSchedule(queue)),
        ],
      ),
      info && el("div.pair", activityOf(info), limitsOf(info)),
    ),
    h(Jobs, { ...props, info, changes, mayWrite }),
    changes.dialog,
  ];
}

function activityOf(info: QueueInfo): View {
  return facts({
    Workers: count(info.workers),
    "Oldest due": age(info.oldestDueMs),
    "Longest run": age(info.oldestRunningMs),
    "Oldest blocked": age(info.oldestBlockedMs),
    Memory: info.bytes && bytes(info.bytes),
  });
}

function limitsOf({ limits = {} }: QueueInfo): View {
  const { retention } = limits;
  const kept = Object.entries(retention ?? {}).map(([state, { count: jobs, ms } = {}]) => {
    const bounds = [jobs === undefined ? [] : plural(jobs, "job"), ms === undefined ? [] : duration(ms)].flat();
    return el("span", `${state}: ${bounds.join(", ") || "default"}`);
  });
  const views: Record<LimitKind, (value: unknown) => View> = {
    count: (value) => (typeof value === "number" ? count(value) : "no limit"),
    number: (value) => (typeof value === "number" ? count(value) : "default"),
    fraction: (value) => `${value ?? "none"}`,
    switch: (value) => (value === true ? "yes" : "no"),
    rate(value) {
      const rate = value as typeof limits.rate;
      return rate ? `${count(rate.limit)} per ${count(rate.perMs)} ms` : "no limit";
    },
    retention: () => (kept.length === 0 ? "default" : kept),
  };
  return facts(Object.fromEntries(QUEUE_LIMITS.map(([name, [kind, label]]) => [label, views[kind](limits[name])])));
}

function countsOf(queue: string, chosen: JobState | undefined, info: QueueInfo | undefined): View {
  const countOf = (state: JobState): number => info?.counts[state] ?? 0;
  const link = (state: JobState | undefined, jobs: number): View =>
    elWith(
      "a",
      { href: queueHash(queue, state), "aria-current": state === chosen ? "true" : undefined },
      `${state ?? "all"} `,
      jobs === 0 ? "0" : badge(state === "failed" ? "bad" : "plain", count(jobs)),
    );
  const total = STATES.reduce((sum, state) => sum + countOf(state), 0);
  return elWith(
    "nav.states",
    { "aria-label": "States" },
    link(undefined, total),
    STATES.map((state) => link(state, countOf(state))),
  );
}

/** An option that no job of the page has gives its width to the data. */
function columnsOf(rows: readonly JobRow[]): Column<JobRow>[] {
  const option = (name: "key" | "group" | "priority", label: string, width: string): Column<JobRow>[] =>
    rows.some((job) => job[name] !== undefined)
      ? [{ label, style: ".mono", width, cell: (job) => optionalText(job[name]?.toString()) }]
      : [];
  return [
    { label: "Id", style: ".mono", width: "15%", cell: jobLink },
    { label: "State", width: "9.5rem", cell: stateBadge },
    { label: "Data", style: ".mono", cell: ({ data }) => optionalText(data) },
    ...option("key", "Key", "8%"),
    ...option("group", "Group", "8%"),
    ...option("priority", "Priority", "4.5rem"),
    { label: "Attempt", style: ".number", width: "6.5rem", cell: attemptOf },
    { label: "Time", style: ".number", width: "9rem", cell: timeOf },
    { label: "Note", cell: (job) => optionalText(noteOf(job)) },
  ];
}

function noteOf({ state, reason, progress, error }: JobRow): string | undefined {
  if (state === "running" && progress !== undefined) return `progress ${progress}`;
  return [reason, error].filter(Boolean).join("; ") || undefined;
}

interface ListProps extends QueueProps {
  readonly info: QueueInfo | undefined;
  readonly changes: Changes;
  readonly mayWrite: boolean;
}

function Jobs({ queue, state, info, changes, mayWrite }: ListProps): View {
  const [search, searchBox] = useSearchBox("Part of an id");
  const [newestFirst, setNewestFirst] = useState(true);
  const filter = { queue, state, search, newestFirst };
  const paging = usePaging<string>(filter);
  const wanted = { ...filter, after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], () => call("jobs", wanted));
  const order = elWith("input", {
    type: "checkbox",
    checked: newestFirst,
    onChange: () => setNewestFirst(!newestFirst),
  });
  // During a search, "all" would seem to mean the matches.
  const total = mayWrite && search === "" && state !== undefined && state !== "done" ? (info?.counts[state] ?? 0) : 0;
  const verb = BULK_STATES.retryAll.some((one) => one === state) ? "Retry" : "Cancel";
  const empty = polled.data?.next === undefined ? "No job matches." : "No match so far. Next continues the search.";
  return elWith(
    "section.panel",
    { "aria-label": "Jobs" },
    countsOf(queue, state, info),
    el(
      "div.toolbar",
      searchBox,
      el("label", order, "Newest first"),
      total > 0 && changes.offer(`${verb} all…`, () => changeAll(verb, queue, state!, total)),
    ),
    listing(polled, paging, { noun: "job", empty }, (rows) => table(columnsOf(rows), rows, (job) => job.id)),
  );
}

function togglePause(queue: string, info: QueueInfo | undefined): Change {
  const effect = info?.isPaused
    ? " starts jobs again."
    : " starts no more jobs. Running jobs finish, and new ones wait.";
  return {
    action: info?.isPaused ? "Resume queue" : "Pause queue",
    content: el("p", el("b.mono", userText(queue)), effect),
    input: () => ({ action: info?.isPaused ? "resume" : "pause", queue }),
    outdatedText: "This has been done already.",
  };
}

function changeAll(verb: "Retry" | "Cancel", queue: string, state: JobState, total: number): Change {
  return {
    action: `${verb} all ${state} jobs`,
    content: el("p", el("b.mono", userText(queue)), ` has ${plural(total, `${state} job`)} now.`),
    input: () => ({ action: verb === "Retry" ? "retryAll" : "cancelAll", queue, state }),
    outdatedText: "Nothing was done: the jobs have changed, or their data was dropped.",
  };
}
