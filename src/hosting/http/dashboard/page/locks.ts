/**
 * The tab of locks: search, holders, waiters, and stealing.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import { type LockPage, type LockRequest, type LockRow, type LockSearch, type Overview, PAGE_ROWS } from "../api.ts";
import type { Call } from "./api-client.ts";
import { count, duration, plural } from "./format.ts";
import { badge, button, checkbox, el, elWith, NONE, userBlock, userText, type View } from "./html.ts";
import { type Origins, originText, useOrigins } from "./origins.ts";
import { useRemembered } from "./place.ts";
import { usePoll } from "./poll.ts";
import { holderText, StealDialog } from "./steal.ts";
import { type Column, expander, listing, table, usePaging, useSearchBox } from "./table.ts";

export interface LocksProps {
  readonly overview: Overview;
  /** Shows only this session's locks; empty for all. */
  readonly session: string;
}

export function LocksTab({ overview, session }: LocksProps): View {
  const { isAdmin } = overview;
  const [match, setMatch] = useRemembered<LockSearch["match"]>("match", "contains");
  const [text, searchBox] = useSearchBox(match === "contains" ? "Search names and holders" : "Search names", "locks");
  const [onlyContended, setOnlyContended] = useRemembered("contended", false);
  const [opened, setOpened] = useState<string | undefined>(undefined);
  const [target, setTarget] = useState<LockRow | undefined>(undefined);
  const [steals, setSteals] = useState(0);
  const filter = { text, match, onlyContended, session };
  const paging = usePaging<string>("locks", filter);
  const search = { ...filter, from: paging.cursor ?? "" };
  const polled = usePoll("listing", [search, steals], (call, isWanted) => fillPage(call, search, isWanted));
  const origins = useOrigins(overview, polled.data, ({ rows }) =>
    rows.flatMap(({ holders, waiters }) => [...holders, ...waiters].map((one) => [one.session, one] as const)),
  );

  const stealButton = (row: LockRow): View => {
    const [holder] = row.holders;
    if (row.permits !== undefined || holder === undefined) return null;
    return button("Steal…", () => setTarget(row), { class: "quiet", disabled: !isAdmin });
  };
  const name = (row: LockRow): View =>
    expander(row.name, opened === keyOf(row), () => setOpened(opened === keyOf(row) ? undefined : keyOf(row)));
  const columns: Column<LockRow>[] = [
    { label: "Name", style: ".mono", cell: name },
    { label: "Mode", width: "8rem", cell: modeOf },
    { label: "Holder", width: "26%", cell: (row) => holderCell(row, isAdmin && origins) },
    ...FIGURES,
    { label: "", style: ".action", width: "5.5rem", cell: stealButton },
  ];
  const isFiltered = text !== "" || onlyContended || session !== "";
  const words = {
    noun: "lock",
    empty: isFiltered ? "No lock matches." : `No lock ${isAdmin ? "" : "that you may read "}is held.`,
  };
  const onMatch = ({ target }: Event): void => setMatch((target as HTMLSelectElement).value as LockSearch["match"]);
  const onClose = (): void => {
    setSteals(steals + 1);
    setTarget(undefined);
  };
  return [
    el(
      "section.panel",
      el(
        "div.toolbar",
        searchBox,
        elWith(
          "select",
          { "aria-label": "How to match", value: match, onChange: onMatch },
          elWith("option", { value: "contains" }, "contains"),
          elWith("option", { value: "prefix" }, "starts with"),
        ),
        checkbox("With waiters", onlyContended, setOnlyContended),
        session !== "" &&
          elWith("a.badge.accent", { href: "#locks", title: "Show all sessions" }, `session ${session} ×`),
      ),
      listing(polled, paging, words, (rows) =>
        table(columns, rows, keyOf, (row) => opened === keyOf(row) && detailOf(row, origins)),
      ),
      !isAdmin && el("p.toolbar.dim", "Stealing a lock needs the admin right."),
      polled.data?.rows.some(({ holders }) => holders.some(({ owner }) => owner === "")) && origins.hint,
    ),
    target && h(StealDialog, { lock: target, origin: origins.of(target.holders[0]!.session), onClose }),
  ];
}

/** The node examines a bounded number of locks for each call, so a rare match takes several. */
async function fillPage(call: Call, search: Omit<LockSearch, "limit">, isWanted: () => boolean): Promise<LockPage> {
  const rows: LockRow[] = [];
  let next: string | undefined = search.from;
  let hasOrigins = true;
  while (next !== undefined && rows.length < PAGE_ROWS && isWanted()) {
    const page: LockPage = await call("locks", { ...search, from: next, limit: PAGE_ROWS - rows.length });
    rows.push(...page.rows);
    next = page.next;
    hasOrigins &&= page.hasOrigins;
  }
  return { rows, next, hasOrigins };
}

/** A lock and a semaphore may have the same name. */
function keyOf({ name, permits }: LockRow): string {
  return `${permits === undefined ? "lock" : "semaphore"} ${name}`;
}

/** The line of the origin is there before the origin is known, so that the rows below stay in place. */
function holderCell({ holders: [first], holderCount }: LockRow, origins: Origins | false): View {
  if (first === undefined) return NONE;
  return [
    holderText(first),
    holderCount > 1 && el("span.dim", ` +${count(holderCount - 1)}`),
    first.owner === "" && origins && el("div.dim.origin", originText(origins.of(first.session))),
  ];
}

const FIGURES: readonly Column<LockRow>[] = [
  { label: "Token", style: ".number.mono", width: "10.5rem", cell: ({ holders }) => holders[0]?.token ?? NONE },
  {
    label: "Age",
    style: ".number",
    width: "7.5rem",
    cell: ({ holders: [first] }) => (first ? duration(first.ageMs) : NONE),
  },
  {
    label: "Waiters",
    style: ".number",
    width: "5.5rem",
    cell: ({ waiterCount }) => (waiterCount === 0 ? el("span.dim", "0") : badge("warn", count(waiterCount))),
  },
];

function modeOf({ permits, holders: [first], holderCount }: LockRow): View {
  if (permits !== undefined) return badge("plain", `${holderCount}/${permits} permits`, "A semaphore");
  if (first === undefined) return NONE;
  if (first.availableInMs !== undefined)
    return badge(
      "warn",
      `free in ${duration(first.availableInMs)}`,
      "The holder's session expired; a lock delay is running",
    );
  if (first.isCached) return badge("accent", "cached", "Only the client knows whether it is using the lock right now");
  return el("span.dim", first.mode);
}

function detailOf({ name, holders, holderCount, waiters, waiterCount }: LockRow, origins: Origins): View {
  const list = (noun: string, requests: readonly LockRequest[], total: number): View =>
    el(
      "div",
      el("h3", plural(total, noun)),
      el(
        "ol",
        requests.map((request) => {
          const { owner, session, mode, token, ageMs } = request;
          const facts = [`session ${session}`, mode, ...(token ? [`token ${token}`] : []), duration(ageMs)];
          return el(
            "li",
            owner === "" ? originText(origins.of(session)) : userText(owner, 256),
            " ",
            el("span.dim", facts.join(" · ")),
          );
        }),
      ),
      total > requests.length && el("p.dim", `and ${count(total - requests.length)} more`),
    );
  return [userBlock(name), el("div.pair", list("holder", holders, holderCount), list("waiter", waiters, waiterCount))];
}
