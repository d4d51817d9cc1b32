/**
 * Where a session is connected from, and with whose credential.
 * @module
 */
import type { LockRequest, Overview } from "../api.ts";
import { el, userText, type View } from "./html.ts";

export function originText({ address, subject }: LockRequest): View {
  return [subject && [userText(subject), address && ", "], address && ["connected from ", userText(address)]];
}

/** On any node but the primary, tells an admin where to look. */
export function originsHint({ isAdmin, self, primary, nodes }: Overview): View {
  if (!isAdmin || primary === undefined || primary === self) return null;
  const url = nodes.find(({ id }) => id === primary)?.url.replace(/^ws/, "http");
  const text = "To see where sessions are connected from, and their subjects, open the dashboard of the primary";
  return el("p.toolbar.dim", `${text}, node ${primary}${url?.startsWith("http") ? `, at ${url}/ui` : ""}`);
}
