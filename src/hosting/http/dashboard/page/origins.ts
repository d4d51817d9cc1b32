/**
 * Where a session is connected from, and with whose credential.
 * @module
 */
import { useRef } from "preact/hooks";
import type { ClientOrigin } from "../../../../kernel/replica/net/clients.ts";
import type { Overview, WithOrigins } from "../api.ts";
import { el, userText, type View } from "./html.ts";

export type Origin = Partial<ClientOrigin>;

export interface Origins {
  of(session: string): Origin;
  /** Tells an admin where to look, until the primary has answered. */
  readonly hint: View;
}

/** Behind a proxy only some pages come from the primary, so the others show the origins of its latest one. */
export function useOrigins<Page extends WithOrigins>(
  overview: Overview,
  page: Page | undefined,
  originsIn: (page: Page) => readonly (readonly [session: string, origin: Origin])[],
): Origins {
  const known = useRef<ReadonlyMap<string, Origin> | undefined>(undefined);
  if (page?.hasOrigins) known.current = new Map(originsIn(page));
  const origins = known.current;
  return { of: (session) => origins?.get(session) ?? {}, hint: page && !origins && hintOf(overview) };
}

export function originText({ address, subject }: Origin): View {
  return [subject && [userText(subject), address && ", "], address && ["connected from ", userText(address)]];
}

function hintOf({ isAdmin, primary, nodes }: Overview): View {
  if (!isAdmin || primary === undefined) return null;
  const url = nodes.find(({ id }) => id === primary)?.url.replace(/^ws/, "http");
  const text = "To see where sessions are connected from, and their subjects, open the dashboard of the primary";
  return el("p.toolbar.dim", `${text}, node ${primary}${url?.startsWith("http") ? `, at ${url}/ui` : ""}`);
}
