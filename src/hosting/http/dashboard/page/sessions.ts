/**
 * The tab of sessions.
 * @module
 */
import type { Overview, SessionRow } from "../api.ts";
import { bytes, count, duration } from "./format.ts";
import { el, elWith, NONE, userText, type View } from "./html.ts";
import { optionalText } from "./jobs/common.ts";
import { useOrigins } from "./origins.ts";
import { usePoll } from "./poll.ts";
import { type Column, listing, table, usePaging } from "./table.ts";

export function SessionsTab({ overview, hasLocks }: { readonly overview: Overview; readonly hasLocks: boolean }): View {
  const paging = usePaging<number>("sessions");
  const from = paging.cursor ?? 0;
  const polled = usePoll("listing", from, (call) => call("sessions", { from }));
  const origins = useOrigins(overview, polled.data, ({ rows }) => rows.map((row) => [row.id, row]));
  const isCounted = polled.data?.isCounted ?? true;
  const counted = (value: number): string => (isCounted ? count(value) : value === 0 ? "?" : `≥ ${count(value)}`);
  const number = { style: ".number", width: "6rem" };
  const name = ({ id }: SessionRow): View =>
    hasLocks ? elWith("a", { href: `#locks?session=${id}`, title: "Show its locks" }, id) : id;
  const lockColumns: Column<SessionRow>[] = [
    { label: "Owner", style: ".wrap", cell: ({ owner }) => (owner === "" ? NONE : userText(owner)) },
    { label: "Locks held", ...number, cell: ({ held }) => counted(held) },
    { label: "Waiting for", ...number, cell: ({ waiting }) => counted(waiting) },
  ];
  const originColumns: Column<SessionRow>[] = [
    { label: "Connected from", width: "11rem", cell: ({ id }) => optionalText(origins.of(id).address || undefined) },
    { label: "Subject", cell: ({ id }) => optionalText(origins.of(id).subject || undefined) },
  ];
  const columns: Column<SessionRow>[] = [
    { label: "Session", style: ".mono", width: "9rem", cell: name },
    ...originColumns,
    ...(hasLocks ? lockColumns : []),
    { label: "Commands", ...number, width: "7rem", cell: ({ commands }) => count(commands) },
    { label: "Retained replies", ...number, width: "8rem", cell: ({ replyBytes }) => bytes(replyBytes) },
    { label: "TTL", ...number, style: ".number.wrap", cell: ({ ttlMs }) => duration(ttlMs) },
  ];
  return el(
    "section.panel",
    !isCounted &&
      el("p.toolbar.dim", "There are too many locks to count them by session. Open a session to see all of its locks."),
    listing(polled, paging, { noun: "session", empty: "No session is open." }, (rows) =>
      table(columns, rows, ({ id }) => id),
    ),
    origins.hint,
  );
}
