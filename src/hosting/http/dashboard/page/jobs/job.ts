/**
 * The page of one job, with its failed attempts and its timeline.
 * @module
 */

import { Fragment, h } from "preact";
import type { FailedAttempt, JobRef } from "../../../../../services/jobs/machine/calls.ts";
import { MAX_DATE } from "../../../../../services/jobs/machine/limits.ts";
import type { Parts } from "../../../../../services/jobs/machine/part-calls.ts";
import type { JobDetail, JobRow } from "../../api.ts";
import { clock, duration, formattedJson } from "../format.ts";
import { el, elWith, NONE, notice, panel, userBlock, userText, type View } from "../html.ts";
import { failureOf, usePoll } from "../poll.ts";
import { table } from "../table.ts";
import { type Change, useChanges } from "./changes.ts";
import {
  breadcrumbs,
  facts,
  filterLink,
  jobLink,
  jobPath,
  named,
  queueHash,
  queueLink,
  reasonOf,
  stateBadge,
  tagList,
} from "./common.ts";
import { LargeValue } from "./large-value.ts";
import { StreamPanel } from "./stream.ts";
import { Timeline } from "./timeline.ts";

export function JobPage({ queue, id }: JobRef): View {
  const changes = useChanges();
  const { data: job, error } = usePoll("listing", changes.count, (call) => call("job", { queue, id }));
  const absent = job === null ? "There is no such job, or it is no longer retained." : "Loading…";
  return [
    failureOf({ data: job, error }),
    job?.isDropped && notice("warn", "The cluster has dropped this job's data and result to make room."),
    elWith(
      "section.panel",
      { "aria-label": "Job" },
      el(
        "div.toolbar",
        breadcrumbs(queueLink(queue), jobLink({ queue, id })),
        job && stateBadge(job),
        job && el("b.reason", reasonOf(job)),
        // The keys keep a focused button from turning into another one.
        job && actionsOf(job).map((key) => changes.offer(`${ACTIONS[key][0]}…`, () => changeOf(job, key), { key })),
      ),
      job ? el("div.pair", factsOf(job), valuesOf(job)) : !error && el("p.empty", absent),
    ),
    job && [
      h(StreamPanel, { queue, id, key: JSON.stringify([queue, id]) }),
      h(Timeline, { job, changes }),
      unreadPanel(job),
      failuresPanel(job),
    ],
    changes.dialog,
  ];
}

/** A job that waits for a message without a timeout has no time. */
export function timeOf({ at }: JobRow): string {
  return at >= MAX_DATE ? NONE : clock(at);
}

/** A postponed job has run without using an attempt, so 0 does not mean that it has never started. */
export function attemptOf({ attempt, attempts }: JobRow): string {
  return `${attempt} of ${attempts}`;
}

function factsOf(job: JobDetail): View {
  const text = (value: string | undefined): View => value !== undefined && userText(value, 512);
  const isFinished = ["done", "failed", "cancelled"].includes(job.state);
  return facts({
    Attempt: attemptOf(job),
    Parent: job.parent && jobPath(job.parent),
    Added: clock(job.addedAt),
    [isFinished ? "Ended" : job.state === "running" ? "Started" : "Due"]: timeOf(job),
    Slot: job.slot && clock(job.slot),
    Key: filterLink(job.queue, "key", job.key),
    Group: filterLink(job.queue, "group", job.group),
    Tags: tagList(job),
    Awaits: filterLink(job.queue, "awaits", job.awaits),
    Priority: job.priority,
    "Time limit": job.timeLimitMs && duration(job.timeLimitMs),
    Debounce: text(job.debounceId),
  });
}

function valuesOf(job: JobDetail): View {
  const { queue, id, data, dataParts, progress, result, resultParts, error, failures } = job;
  const ownError = error === failures?.at(-1)?.error ? undefined : error;
  const blocks = Object.entries({
    Data: dataParts ?? data,
    Progress: progress,
    Result: resultParts ?? result,
    Error: ownError,
  });
  const blockOf = (title: string, value: string | Parts): View =>
    typeof value === "string"
      ? userBlock(formattedJson(value) ?? value)
      : h(LargeValue, { queue, id, parts: value, name: title.toLowerCase() });
  return el(
    "div.body.blocks",
    blocks.map(([key, value]) => value !== undefined && h(Fragment, { key }, el("h3", key), blockOf(key, value))),
  );
}

function failuresPanel({ failures = [] }: JobDetail): View {
  const block = ({ attempt, at, host, error, detail }: FailedAttempt): View =>
    h(
      Fragment,
      { key: `${attempt} ${at}` },
      el("h3", `Attempt ${attempt}`, el("span.dim", ` at ${clock(at)}`, host && [" on ", userText(host)])),
      userBlock(detail ? `${error}\n${detail}` : error),
    );
  if (failures.length === 0) return null;
  return panel("Failed attempts", "newest first", el("div.body.blocks", failures.map(block).reverse()));
}

function unreadPanel({ unread = [] }: JobDetail): View {
  if (unread.length === 0) return null;
  return panel(
    "Unread messages",
    "no waitFor has asked for these names",
    table(
      [
        { label: "Name", style: ".mono", cell: ({ name }) => userText(name) },
        { label: "Sent", style: ".number", width: "10rem", cell: ({ at }) => clock(at) },
      ],
      unread,
      ({ name }) => name,
    ),
  );
}

/** The label of each, its effect, and what is said afterwards. */
const ACTIONS = {
  retry: [
    "Retry job",
    " gets a new set of attempts. A job that was undone starts afresh, or repeats the undos that are left.",
    "Retried",
  ],
  retrySteps: [
    "Retry failed steps",
    " gets a new set of attempts, and also runs the steps again whose errors it has caught.",
    "Retried",
  ],
  runNow: [
    "Try now",
    " skips the rest of its delay, or of the backoff of its attempt or steps. Sleeps and waits stay.",
    "Brought forward",
  ],
  remove: ["Remove job", " is deleted with its data. This frees its id, and its key if it holds that.", "Removed"],
  cancel: ["Cancel job", " ends once its undos have run, if it has any. A running handler is aborted.", "Cancelled"],
  stopUndoing: ["Stop undoing", " ends now, and its remaining steps are not undone.", "Stopped undoing"],
} as const;

function actionsOf(job: JobDetail): (keyof typeof ACTIONS)[] {
  const { state, mayWrite, isDropped, isUndoing, timeline } = job;
  if (!mayWrite) return [];
  if (isDropped || state === "done") return ["remove"];
  if (state !== "failed" && state !== "cancelled")
    return [...(awaitsTry(job) ? (["runNow"] as const) : []), isUndoing ? "stopUndoing" : "cancel"];
  const hasCaught = timeline.slice(0, -1).some(({ kind, state }) => kind === "step" && state === "failed");
  return hasCaught && !timeline.some(({ kind }) => kind === "undo")
    ? ["retry", "retrySteps", "remove"]
    : ["retry", "remove"];
}

function awaitsTry({ state, isSuspended, awaits, timeline }: JobDetail): boolean {
  return (
    timeline.some((row) => row.state === "retrying" && row.until !== undefined) ||
    (state === "delayed" && !isSuspended && awaits === undefined)
  );
}

function changeOf({ queue, id }: JobRef, action: keyof typeof ACTIONS): Change {
  const [label, effect, verb] = ACTIONS[action];
  return {
    action: label,
    content: el("p", el("b.mono", userText(id)), effect),
    input: () => ({ action, queue, id }),
    // The job may have run and failed again between two tries.
    mayDouble: () => action === "retry" || action === "retrySteps" || action === "runNow",
    done: () => [`${verb} the job `, named(id), "."],
    ...(action === "remove" && { destination: () => queueHash(queue) }),
    outdatedText: "Nothing was done: the job has changed, or its handler is still stopping.",
  };
}
