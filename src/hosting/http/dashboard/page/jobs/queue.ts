/**
 * The page of one queue: its limits, its controls, its workers and its jobs.
 * @module
 */

import { h } from "preact";
import type { QueueInfo, WorkerInfo } from "../../../../../services/jobs/machine/calls.ts";
import { type LimitKind, QUEUE_LIMITS } from "../../../../../services/jobs/machine/controls.ts";
import { bytes, count, duration, plural } from "../format.ts";
import { badge, el, elWith, NONE, notice, panel, userName, userText, type View } from "../html.ts";
import { usePoll } from "../poll.ts";
import { type Column, listing, table, usePaging } from "../table.ts";
import { type Change, type Changes, useChanges } from "./changes.ts";
import { age, breadcrumbs, facts, filterLink, named, noWorkerNotice, queueLink } from "./common.ts";
import { addJob, addJobs, addSchedule, editLimits, pauseGroup } from "./forms.ts";
import { Jobs, type Selection } from "./list.ts";

export function QueuePage(selection: Selection): View {
  const { queue } = selection;
  const changes = useChanges();
  const { data: detail } = usePoll("listing", changes.count, (call) => call("queue", { queue }));
  const { info, mayWrite = false } = detail ?? {};
  return [
    info
      ? noWorkerNotice(info)
      : detail &&
        notice(
          "warn",
          "There is no queue ",
          named(queue),
          ". A queue begins with its first job, worker, schedule or limit.",
        ),
    elWith(
      "section.panel",
      { "aria-label": "Queue" },
      el(
        "div.toolbar",
        breadcrumbs(queueLink(queue)),
        info?.isPaused && badge("warn", "paused"),
        mayWrite && [
          changes.offer(info?.isPaused ? "Resume queue…" : "Pause queue…", () => togglePause(queue, info)),
          changes.offer("Pause group…", () => pauseGroup(queue, selection.filter.group)),
          changes.offer("Edit limits…", () => editLimits(queue, info?.limits ?? {})),
          changes.offer("Add job…", () => addJob(queue)),
          changes.offer("Add many…", () => addJobs(queue)),
          changes.offer("Add schedule…", () => addSchedule(queue)),
        ],
      ),
      info && el("div.thirds", activityOf(info), limitsOf(info)),
    ),
    !!info?.pausedGroups && h(PausedGroups, { queue, changes, mayWrite }),
    h(Jobs, { ...selection, detail, changes }),
    !!info?.workers && h(Workers, { queue }),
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
    queue: (value) => (typeof value === "string" ? queueLink(value) : "none"),
    rate(value) {
      const rate = value as typeof limits.rate;
      return rate ? `${count(rate.limit)} per ${count(rate.perMs)} ms` : "no limit";
    },
    retention: () => (kept.length === 0 ? "default" : kept),
  };
  const rows = QUEUE_LIMITS.map(([name, [kind, label]]) => [label, views[kind](limits[name])]);
  const half = Math.ceil(rows.length / 2);
  return [rows.slice(0, half), rows.slice(half)].map((some) => facts(Object.fromEntries(some)));
}

function Workers({ queue }: { readonly queue: string }): View {
  const paging = usePaging<string>("workers");
  const wanted = { queue, after: paging.cursor };
  const polled = usePoll("listing", wanted, (call) => call("workers", wanted));
  const columns: Column<WorkerInfo>[] = [
    { label: "Host", style: ".mono", cell: ({ host }) => (host ? userName(host) : NONE) },
    { label: "Session", style: ".mono", width: "12rem", cell: ({ session }) => session },
    { label: "Running", style: ".number", width: "6rem", cell: ({ running }) => count(running) },
  ];
  const words = { noun: "worker", empty: "The queue has no worker." };
  return panel(
    "Workers",
    "",
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
  );
}

function PausedGroups(props: { readonly queue: string; readonly changes: Changes; readonly mayWrite: boolean }): View {
  const { queue, changes, mayWrite } = props;
  const paging = usePaging<string>("paused groups");
  const wanted = { queue, after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], (call) => call("paused", wanted));
  const columns: Column<{ readonly name: string }>[] = [
    { label: "Group", style: ".mono", cell: ({ name }) => filterLink(queue, "group", name) },
    {
      label: "",
      style: ".action",
      width: "6.5rem",
      cell: ({ name }) => mayWrite && changes.offer("Resume…", () => resumeGroup(queue, name), { class: "quiet" }),
    },
  ];
  const words = { noun: "group", empty: "No group is paused." };
  return panel(
    "Paused groups",
    "",
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
  );
}

function resumeGroup(queue: string, group: string): Change {
  return {
    action: "Resume group",
    content: el("p", el("b.mono", userText(group)), " starts jobs again, unless its queue is paused."),
    input: () => ({ action: "resume", queue, group }),
    done: () => ["Resumed the group ", named(group), "."],
    outdatedText: "This has been done already.",
  };
}

function togglePause(queue: string, info: QueueInfo | undefined): Change {
  const effect = info?.isPaused
    ? " starts jobs again."
    : " starts no more jobs. Running jobs finish, and new ones wait.";
  return {
    action: info?.isPaused ? "Resume queue" : "Pause queue",
    content: el("p", el("b.mono", userText(queue)), effect),
    input: () => ({ action: info?.isPaused ? "resume" : "pause", queue }),
    done: () => (info?.isPaused ? "Resumed the queue." : "Paused the queue."),
    outdatedText: "This has been done already.",
  };
}
