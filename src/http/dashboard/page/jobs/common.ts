/**
 * What the pages about jobs share: links, states, and the buttons that change something.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { JobRef, JobState } from "../../../../jobs/machine/calls.ts";
import type { JobAction } from "../../api.ts";
import { call } from "../api-client.ts";
import { CHANGE_TIMEOUT_MS, Confirm } from "../confirm.ts";
import { duration } from "../format.ts";
import { badge, button, el, elWith, NONE, type Tone, userText, type View } from "../html.ts";
import { encodedName } from "../key-links.ts";

export interface JobsProps {
  /** False while the cluster runs version 1 of the machine, which has no limits, pause, bulk changes or reverse order. */
  readonly hasControls: boolean;
}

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

export function stateBadge(state: JobState): View {
  return badge(TONES[state], state);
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
      change: async () => (await call("act", open.input(), CHANGE_TIMEOUT_MS)).isChanged,
      onClose: () => setState({ count: count + 1 }),
    });
  return {
    count,
    dialog,
    offer: (label, change, props) => button(label, () => setState({ count, open: change() }), props),
  };
}
