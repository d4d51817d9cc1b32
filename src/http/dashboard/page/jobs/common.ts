/**
 * What the pages about jobs share: links, states, and the buttons that change something.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import { jobsWithoutWorker } from "../../../../jobs/client/describing.ts";
import type { JobRef, JobState, QueueInfo } from "../../../../jobs/machine/calls.ts";
import type { JobAction, JobRow } from "../../api.ts";
import { call } from "../api-client.ts";
import { CHANGE_TIMEOUT_MS, Confirm } from "../confirm.ts";
import { duration, plural } from "../format.ts";
import { badge, button, el, elWith, NONE, notice, type Tone, userText, type View } from "../html.ts";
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

export function queueHash(queue: string, state?: JobState): string {
  return `#jobs?queue=${encodedName(queue)}${state === undefined ? "" : `&state=${state}`}`;
}

export function queueLink(queue: string): View {
  return elWith("a", { href: queueHash(queue) }, userText(queue));
}

export function jobLink({ queue, id }: JobRef): View {
  return elWith("a", { href: `${queueHash(queue)}&id=${encodedName(id)}` }, userText(id, 512));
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
    rows.map(([label, value]) => [el("dt", label), el("dd", value)]),
  );
}

export interface Change {
  /** The label of the button that confirms it. */
  readonly action: string;
  readonly content: View;
  readonly input: () => JobAction;
  /** Why nothing may have been changed. */
  readonly outdatedText: string;
}

export interface Changes {
  /** Rises with each change, so that a poll that depends on it runs at once. */
  readonly count: number;
  readonly dialog: View;
  /** A button that opens the dialog. That keeps what it was opened with, so a live update cannot change its target. */
  offer(label: string, change: () => Change, props?: Record<string, unknown>): View;
}

export function useChanges(): Changes {
  const [{ count, open }, setState] = useState<{ count: number; open?: Change }>({ count: 0 });
  const dialog =
    open &&
    h(Confirm, {
      ...open,
      title: `${open.action}?`,
      change: async () => {
        const { isChanged, remaining } = await call("act", open.input(), CHANGE_TIMEOUT_MS);
        const text = `${plural(remaining, "job")} ${remaining === 1 ? "remains" : "remain"}. A job remains if it might repeat a step, is a saga's child, has lost its data, or has failed again. Check each, and use "Retry job" on it or its parent.`;
        return remaining === 0 ? isChanged : Promise.reject(new Error(text));
      },
      onClose: () => setState({ count: count + 1 }),
    });
  return {
    count,
    dialog,
    offer: (label, change, props) => button(label, () => setState({ count, open: change() }), props),
  };
}
