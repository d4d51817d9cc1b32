/**
 * Logs a node's events for `serve` and `dev`, as JSON or as text.
 * @module
 */

import { versionsText } from "../../kernel/protocol/machine-versions.ts";
import type { NodeId } from "../../kernel/protocol/view.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import type { Style, Terminal } from "./terminal.ts";

/** One line of `serve --json`. Nodes appear as their ids. */
export type EventJson = Readonly<Record<string, unknown>> & { readonly event: string; readonly id: NodeId };

/** An observer that logs every event. A failed start is left out, because the command reports it as its own error. */
export function eventLogger(
  id: NodeId,
  json: boolean,
  terminal: Terminal,
  data?: string,
): (event: ReplicaEvent) => void {
  if (json) return (event) => terminal.jsonLog(JSON.stringify(eventJson(id, event, data)));
  let hasListened = false;
  return (event) => {
    if (event.event === "listening") hasListened = true;
    const text = hasListened || event.event !== "stopped" ? eventText(event, terminal.messageStyle) : undefined;
    if (text !== undefined) logText(id, text, terminal);
    if (event.event === "listening" && data !== undefined) logText(id, `data directory "${data}"`, terminal);
    if (event.event === "listening" && event.bound !== undefined && !event.url.includes(`//${event.bound}`))
      logText(id, `bound to ${event.bound}`, terminal);
  };
}

/** Logs a line of text with the time and the node's id. */
export function logText(id: NodeId, text: string, { textLog, messageStyle }: Terminal): void {
  textLog(`${messageStyle.dim(new Date().toISOString().slice(11, 23))} ${id} ${text}`);
}

/** The JSON form of an event. `data` is the node's directory. */
export function eventJson(id: NodeId, event: ReplicaEvent, data?: string): EventJson {
  if (event.event === "listening" && data !== undefined) return { ...event, id, data };
  switch (event.event) {
    case "view": {
      const { vid, members, acceptors, primary, barred } = event.view;
      return { event: "view", id, vid, members: idsOf(members), primary, acceptors: idsOf(acceptors), barred };
    }
    case "suspected":
      return { event: "suspected", id, node: event.id, reason: event.reason };
    case "stopped":
      return event.error === undefined ? { event: "stopped", id } : { event: "stopped", id, error: event.error };
    default:
      return { ...event, id };
  }
}

/** The text form of an event; `undefined` for events that only the JSON log has. */
export function eventText(event: ReplicaEvent, style: Style): string | undefined {
  switch (event.event) {
    case "listening":
      return `viewstamp ${event.release} listening at ${event.url}`;
    case "view":
      return `view ${event.view.vid}: members ${idsOf(event.view.members).join(" ")}, primary ${event.view.primary}`;
    case "active":
      return style.green(`primary in view ${event.vid}, serving requests`);
    case "following":
      return style.green(`backup in view ${event.vid}, caught up with the primary`);
    case "joining":
      return `not a member of view ${event.vid}, asking to join`;
    case "removed":
      return style.yellow(`removed from view ${event.vid}`);
    case "upgraded":
      return `upgraded, now running ${versionsText(event.machines)}`;
    case "tooOld":
      return style.red(event.text);
    case "suspected":
      return style.yellow(`suspects that ${event.id} has failed: ${event.reason}`);
    case "rejected":
      return style.red(
        event.by === "us" ? `refused ${event.who}: ${event.text}` : `refused by ${event.who}: ${event.text}`,
      );
    case "cutOff":
      return style.yellow(`disconnected ${event.who}: ${event.reason}`);
    case "setAside":
      return style.red(`quarantined its data: ${event.reason}`);
    case "warning":
      return style.yellow(`warning: ${event.text}`);
    case "stopped":
      return event.error === undefined ? "stopped" : style.red(`stopped: ${event.error.text}`);
    case "path":
      return undefined;
  }
}

function idsOf(members: readonly { readonly id: NodeId }[]): NodeId[] {
  return members.map(({ id }) => id);
}
