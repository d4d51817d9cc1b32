/**
 * A job's steps, waits and children on one axis of time.
 * @module
 */

import { h } from "preact";
import { useState } from "preact/hooks";
import type { TimelineRow } from "../../../../../services/jobs/client/describing.ts";
import { SHOWN_RESULT_BYTES } from "../../../../../services/jobs/machine/limits.ts";
import type { JobDetail } from "../../api.ts";
import { clock, count, duration, formattedJson } from "../format.ts";
import { badge, el, elWith, NONE, panel, type Tone, userBlock, userText, type View } from "../html.ts";
import { usePoll } from "../poll.ts";
import { type Column, expander, table } from "../table.ts";
import type { Changes } from "./changes.ts";
import { jobPath } from "./common.ts";
import { sendMessage } from "./forms.ts";
import { LargeValue, notLoaded } from "./large-value.ts";
import { timeAxis } from "./time-axis.ts";

const TONES: Readonly<Record<TimelineRow["state"], Tone>> = {
  started: "accent",
  done: "good",
  failed: "bad",
  "timed out": "warn",
  retrying: "warn",
  sleeping: "accent",
  waiting: "accent",
  "left open": "plain",
};

export function Timeline({ job, changes }: { readonly job: JobDetail; readonly changes: Changes }): View {
  const { timeline, timelineOmitted } = job;
  const [opened, setOpened] = useState<string | undefined>(undefined);
  if (timeline.length === 0) return null;
  const start = Math.min(...timeline.map(({ startedAt }) => startedAt));
  const spanMs = Math.max(1, ...timeline.map(({ startedAt, ms }) => startedAt + ms - start));
  const position = timeAxis(timeline.flatMap(({ startedAt, ms }) => [startedAt, startedAt + ms]));
  const percent = (from: number, to: number): string => `${100 * (position(to) - position(from))}%`;
  const bar = ({ state, startedAt, ms }: TimelineRow): View =>
    elWith(`span.${TONES[state]}`, {
      style: { marginLeft: percent(start, startedAt), width: percent(startedAt, startedAt + ms) },
    });
  const nameOf = (row: TimelineRow): View =>
    expander(row.name, keyOf(row) === opened, () => setOpened(keyOf(row) === opened ? undefined : keyOf(row)));
  const columns: Column<TimelineRow>[] = [
    { label: "Name", style: ".mono", width: "17%", cell: nameOf },
    { label: "Kind", width: "4.5rem", cell: ({ kind }) => kind },
    { label: "State", width: "6.5rem", cell: ({ state }) => badge(TONES[state], state) },
    { label: `From ${clock(start)}, log scale`, style: ".bar", width: "20%", cell: bar },
    { label: "Duration", style: ".number", width: "7rem", cell: ({ ms }) => duration(ms) },
    { label: "Detail", style: ".parts", cell: summaryOf },
  ];
  const sendButton = (row: TimelineRow): View =>
    awaitsMessage(row) &&
    changes.offer("Send…", () => sendMessage(job, row.name), { "aria-label": `Send ${row.name}` });
  if (job.mayWrite && timeline.some(awaitsMessage))
    columns.push({ label: "", style: ".action", width: "5.5rem", cell: sendButton });
  return panel(
    "Timeline",
    timelineOmitted ? `${timeline.length} of ${count(timeline.length + timelineOmitted)} entries` : duration(spanMs),
    table(columns, timeline, keyOf, (row) => keyOf(row) === opened && detailOf(job, row)),
  );
}

/** An undo has the name of its call. */
function keyOf({ kind, name }: TimelineRow): string {
  return `${kind} ${name}`;
}

function awaitsMessage({ kind, state }: TimelineRow): boolean {
  return kind === "wait" && state === "waiting";
}

function summaryOf({ child, retries, until, result, error }: TimelineRow): View {
  const outcome = result ?? error;
  const parts = [
    child && jobPath(child),
    retries && `try ${retries + 1}`,
    until && `until ${clock(until)}`,
    outcome && el("code", userText(outcome)),
  ].filter(Boolean);
  return parts.length === 0 ? NONE : parts.map((part) => el("span", part));
}

function detailOf(job: JobDetail, { name, startedAt, result, isResultLarge, error }: TimelineRow): View {
  return [
    el("p", el("b.mono", userText(name)), ` began at ${clock(startedAt)}.`),
    isResultLarge && h(LargeResult, { job, name }),
    [isResultLarge ? undefined : result, error].map(
      (text) => text !== undefined && userBlock(formattedJson(text) ?? text),
    ),
  ];
}

/** A recorded result does not change, but the job may drop it when it is done, or when memory is short. */
function LargeResult({ job, name }: { readonly job: JobDetail; readonly name: string }): View {
  const { queue, id } = job;
  const polled = usePoll("constant", [job.state === "done", job.isDropped], (call) =>
    call("step", { queue, id, name }),
  );
  if (polled.data === undefined) return notLoaded(polled);
  const { json, parts } = polled.data;
  if (parts !== undefined) return h(LargeValue, { queue, id, parts, name });
  if (json !== undefined) return userBlock(formattedJson(json) ?? json);
  return el("p", `Only its size is left. A done job drops the results of steps above ${SHOWN_RESULT_BYTES} bytes.`);
}
