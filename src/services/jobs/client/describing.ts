/**
 * How the dashboard and `viewstamp jobs` put jobs and queues into words. The results contain users' text.
 * @module
 */
import { toJson } from "../../../kernel/client/http/json.ts";
import type { JobInfo, QueueInfo, TimelineEntry } from "../machine/calls.ts";
import { cycleAdviceFor, OBSTACLES } from "../machine/controls.ts";
import { MAX_DATE } from "../machine/limits.ts";

/** What a job's state and `attempt` do not tell. */
export interface Standing {
  /** The attempt that the job is in. `JobInfo.attempt` leaves out one that is suspended. */
  readonly attempt: number;
  /** What a job waits for, or that the job is being undone. */
  readonly reason: string | undefined;
}

export function standingOf(job: JobInfo): Standing {
  const { state, attempt, heldBy, awaits, openWaits = 0, steps = [], failures = [] } = job;
  const hasBegun = openWaits > 0 || awaits !== undefined || steps.length > 0;
  const begun = Math.max(attempt, Number(hasBegun));
  const obstacle = typeof heldBy === "object" ? `waits for job ${heldBy.id} of its key` : heldBy && OBSTACLES[heldBy];
  if (job.isUndoing) return { attempt: begun, reason: `undoing its steps${obstacle ? `; ${obstacle}` : ""}` };
  if (job.heldByAncestor !== undefined) {
    const cycle = `its ancestor ${job.heldByAncestor} has the slot, for ever if one of its steps awaits this job`;
    return { attempt: begun, reason: `${obstacle ?? "its workers are busy"}: ${cycle}; ${cycleAdviceFor(heldBy)}` };
  }
  if (obstacle !== undefined) return { attempt: begun, reason: obstacle };
  if (state === "blocked") return { attempt: begun, reason: "waits for an earlier job of its key" };
  if (job.holdsKey) return { attempt: begun, reason: "holds its key until it is retried or removed" };
  if (state !== "delayed") return { attempt: begun, reason: undefined };
  // Only a job with a journal says whether it is suspended.
  const hasJustFailed = attempt > 0 && (failures.at(-1)?.at ?? Infinity) >= (steps.at(-1)?.at ?? 0);
  if (job.isSuspended ?? (awaits !== undefined || (hasBegun && !hasJustFailed)))
    return { attempt: attempt + 1, reason: suspensionOf(job) };
  if (attempt > 0) return { attempt, reason: "waits for its next attempt" };
  return { attempt: begun, reason: hasBegun ? "postponed" : undefined };
}

function suspensionOf({ awaits, openWaits = 1, timeline, dueWait }: JobInfo): string {
  // An older open wait may have lost its race.
  const newest = timeline?.findLast(({ state }) => state === "open") ?? dueWait;
  const more = openWaits > 1 ? ` and ${openWaits - 1} more` : "";
  const verbs = { step: "waits to retry", sleep: "sleeps in", wait: "waits for", child: "waits for its child" };
  if (awaits !== undefined) return `waits for ${awaits}${more}`;
  if (newest !== undefined) return `${verbs[newest.kind]} ${newest.name}${more}`;
  return openWaits > 1 ? `suspended on ${openWaits} waits` : "suspended";
}

/** An entry of the timeline, ready to be shown. */
export interface TimelineRow
  extends Omit<TimelineEntry, "kind" | "undo" | "errors" | "state" | "result" | "resultBytes" | "endedAt" | "until"> {
  readonly kind: TimelineEntry["kind"] | "undo";
  readonly state: "started" | "done" | "failed" | "timed out" | "retrying" | "sleeping" | "waiting" | "left open";
  /** Up to now, if it has not ended. */
  readonly ms: number;
  readonly until: number | undefined;
  readonly result: string | undefined;
  /** Whether `result` gives only the size. */
  readonly isResultLarge: boolean;
}

const OPEN_STATES = { step: "retrying", sleep: "sleeping", wait: "waiting", child: "waiting" } as const;

export function timelineOf(job: JobInfo, now: number): TimelineRow[] {
  const isFinished = ["done", "failed", "cancelled"].includes(job.state);
  // Version 2 of the machine knows only each step's name and end.
  const entries =
    job.timeline ??
    (job.steps ?? []).map(
      ({ name, at }): TimelineEntry => ({ name, kind: "step", state: "done", startedAt: at, endedAt: at }),
    );
  const rowOf = (
    { state, result, resultBytes, streamed, endedAt, until = MAX_DATE, undo, errors, ...entry }: TimelineEntry,
    isLeft: boolean,
  ): TimelineRow => ({
    ...entry,
    ...(errors && { error: [...new Set([entry.error ?? [], [...errors].reverse()].flat())].join("; earlier ") }),
    state: (
      {
        done: "done",
        failed: "failed",
        timedOut: "timed out",
        open: isLeft ? "left open" : entry.kind === "step" && !entry.retries ? "started" : OPEN_STATES[entry.kind],
      } as const
    )[state],
    ms: Math.max(0, (endedAt ?? (isFinished ? job.at : now)) - entry.startedAt),
    until: state === "open" && !isLeft && until < MAX_DATE ? until : undefined,
    result: streamed
      ? `(streamed values: ${streamed})`
      : resultBytes
        ? `(${resultBytes} bytes)`
        : previewOf(result, Infinity),
    isResultLarge: resultBytes !== undefined,
  });
  const undos = entries.flatMap(({ name, undo }): TimelineRow[] =>
    undo ? [{ ...rowOf({ name, kind: "step", ...undo }, isFinished), kind: "undo" }] : [],
  );
  return [
    ...entries.map((entry) => rowOf(entry, isFinished || job.isUndoing === true)),
    ...undos.reverse().sort((a, b) => a.startedAt - b.startedAt),
  ];
}

/** The unfinished jobs of a queue that has no worker. A paused queue needs none. */
export function jobsWithoutWorker({ workers, isPaused, counts }: QueueInfo): number {
  return workers > 0 || isPaused ? 0 : counts.waiting + counts.delayed + counts.blocked;
}

/** The same for a job's data or result. A listing has only the size of a large one. */
export function previewOfField(job: JobInfo, field: "data" | "result", maxLength: number): string | undefined {
  const bytes = job[`${field}Bytes`];
  return job[field] === undefined && bytes !== undefined ? `(${bytes} bytes)` : previewOf(job[field], maxLength);
}

/** The beginning of a value's JSON. */
export function previewOf(value: unknown, maxLength: number): string | undefined {
  if (value === undefined) return undefined;
  const text = JSON.stringify(toJson(value));
  return text.length > maxLength ? `${text.slice(0, maxLength).replace(/\p{Cs}$/u, "")}…` : text;
}
