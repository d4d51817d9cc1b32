/**
 * What the pages about jobs share: links, states and reasons.
 * @module
 */
import { Fragment, h } from "preact";
import { jobsWithoutWorker } from "../../../../../services/jobs/client/describing.ts";
import type { JobRef, JobState, QueueInfo, RunOptions } from "../../../../../services/jobs/machine/calls.ts";
import type { Filter, FilterName, JobRow } from "../../api.ts";
import { duration, plural } from "../format.ts";
import { badge, el, elWith, NONE, notice, type Tone, userName, userText, type View } from "../html.ts";
import { encodedName } from "../key-links.ts";

const TONES: Readonly<Record<JobState, Tone>> = {
  running: "accent",
  waiting: "plain",
  delayed: "plain",
  blocked: "plain",
  failed: "bad",
  cancelled: "warn",
  done: "good",
};
export const STATES = Object.keys(TONES) as JobState[];

/** The API calls a job that awaits a message `delayed`, which suggests that it will go on by itself. */
export function stateBadge({ state, awaits }: Pick<JobRow, "state" | "awaits">): View {
  return state === "delayed" && awaits !== undefined ? badge("accent", "awaits message") : badge(TONES[state], state);
}

/** Why a job waits, or where it runs. */
export function reasonOf({ queue, heldBy, host, reason }: JobRow): View {
  if (typeof heldBy === "object") return ["waits for job ", jobLink({ queue, id: heldBy.id }), " of its key"];
  const parts = [host && `runs on ${host}`, reason].filter(Boolean);
  return parts.length > 0 && userText(parts.join("; "));
}

/** Every name begins with this. An address spells it out, because an empty filter there is more likely a mistake. */
export const ANY_MESSAGE = "";

export function queueHash(queue: string, selection: Filter & { readonly state?: JobState | undefined } = {}): string {
  const awaiting = selection.awaits === ANY_MESSAGE ? "any" : undefined;
  const parameters = Object.entries({ queue, awaiting, ...selection });
  return `#jobs?${parameters.flatMap(([name, text]) => (text ? `${name}=${encodedName(text)}` : [])).join("&")}`;
}

export function scheduleHash(name: string): string {
  return `#jobs?schedule=${encodedName(name)}`;
}

export function queueLink(queue: string, label: View = userText(queue)): View {
  return elWith("a", { href: queueHash(queue) }, label);
}

export function queueCell(queue: string): View {
  return queueLink(queue, userName(queue));
}

export function jobLink({ queue, id }: JobRef, label: View = userText(id, 512)): View {
  return elWith("a", { href: `${queueHash(queue)}&id=${encodedName(id)}` }, label);
}

export function named(name: string): View {
  return el("b.mono", userText(name, 512));
}

export function addedText(job: JobRef, isRepeat: boolean = false): View {
  const words = isRepeat
    ? ["An earlier try had added the job to ", ", so it was not added again. "]
    : ["Added a job to ", ". "];
  return [words[0], named(job.queue), words[1], jobLink(job, "Show it")];
}

export function jobCell(job: JobRef): View {
  return jobLink(job, userName(job.id, 512));
}

/** A link to the queue's jobs of one group, key, tag or awaited message. */
export function filterLink(queue: string, field: FilterName, name: string | undefined): View {
  return name !== undefined && elWith("a", { href: queueHash(queue, { [field]: name }) }, userName(name, 512));
}

export function tagList({ queue, tags }: Pick<RunOptions, "tags"> & { readonly queue: string }): View {
  return tags?.map((tag) => elWith("a", { href: queueHash(queue, { tag }) }, userText(tag, 128)));
}

/** A link to a job that may be of another queue. */
export function jobPath(job: JobRef): View {
  return el("span", userText(job.queue), " › ", jobLink(job));
}

export function noWorkerNotice(queue: QueueInfo): View {
  const jobs = jobsWithoutWorker(queue);
  const text = ` has ${plural(jobs, "unfinished job")} but no worker. Start one, or check the name given to jobs.work.`;
  return jobs > 0 && notice("warn", "The queue ", queueLink(queue.name), text);
}

export function breadcrumbs(...links: View[]): View {
  return el("div.breadcrumbs", elWith("a", { href: "#jobs" }, "All queues"), links);
}

export function optionalText(text: string | undefined): View {
  return text === undefined ? NONE : userText(text);
}

export function age(ms: number | undefined): string {
  return ms ? duration(ms) : NONE;
}

/** Leaves out the facts that have no value. */
export function facts(values: Readonly<Record<string, View>>): View {
  const rows = Object.entries(values).filter(([, value]) => value);
  return el(
    "dl.facts",
    rows.map(([label, value]) => h(Fragment, { key: label }, el("dt", label), el("dd", value))),
  );
}
