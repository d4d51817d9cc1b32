/**
 * One job and its timeline, as `viewstamp jobs show` prints them.
 * @module
 */

import { duration } from "../../kernel/util/duration.ts";
import { previewOf, standingOf, type TimelineRow, timelineOf } from "../../services/jobs/client/describing.ts";
import type { JobInfo, JobRef } from "../../services/jobs/machine/calls.ts";
import { MAX_DATE } from "../../services/jobs/machine/limits.ts";
import { isFinished } from "../../services/jobs/machine/state/rows.ts";
import { columns } from "./table.ts";

const MAX_VALUE_LENGTH = 500;

export function jobReport(job: JobInfo, now: number): string[] {
  const { state, at, failures = [], unread = [], timelineOmitted } = job;
  const { attempt, reason } = standingOf(job);
  const facts = [
    ["Job", nameOf(job)],
    ["State", reason === undefined ? state : `${state}: ${reason}`],
    ["Attempt", `${attempt} of ${job.attempts}`],
    ["Host", job.host],
    ["Parent", job.parent && nameOf(job.parent)],
    ["Group", job.group],
    ["Key", job.key],
    ["Tags", job.tags?.join(", ")],
    ["Added", dateOf(job.addedAt)],
    [isFinished(state) ? "Ended" : state === "running" ? "Started" : "Due", at < MAX_DATE ? dateOf(at) : undefined],
    ["Finished steps", job.finishedSteps?.toString()],
    [
      "Data",
      job.isDropped && job.data === undefined ? "(dropped to make room)" : previewOf(job.data, MAX_VALUE_LENGTH),
    ],
    ["Progress", previewOf(job.progress, MAX_VALUE_LENGTH)],
    ["Result", previewOf(job.result, MAX_VALUE_LENGTH)],
    ...failures.map((one) => ["Failure", `attempt ${one.attempt} at ${dateOf(one.at)}: ${one.error}`]),
    ["Error", job.error === failures.at(-1)?.error ? undefined : job.error],
    ...unread.map((one) => ["Unread", `${one.name}, sent at ${dateOf(one.at)}`]),
  ];
  const lines = columns(facts.filter((fact): fact is string[] => fact[1] !== undefined));
  const rows = timelineOf(job, now).map((row) => [
    row.name,
    row.kind,
    row.state,
    dateOf(row.startedAt),
    duration(row.ms),
    detailOf(row),
  ]);
  if (rows.length > 0)
    lines.push("", ...columns([["NAME", "KIND", "STATE", "STARTED", "DURATION", "DETAIL"], ...rows]));
  if (timelineOmitted) lines.push(`(and ${timelineOmitted} more)`);
  return lines;
}

function detailOf({ child, until, retries, result, error }: TimelineRow): string {
  const parts = [
    child && `job ${nameOf(child)}`,
    retries && `try ${retries + 1}`,
    until && `until ${dateOf(until)}`,
    result,
    error,
  ];
  return parts.filter(Boolean).join("; ");
}

/** The arguments with which `jobs show` finds the job. */
function nameOf({ queue, id }: JobRef): string {
  return [queue, id].map((word) => (/^[\w@./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(" ");
}

function dateOf(date: number): string {
  return new Date(date).toISOString();
}
