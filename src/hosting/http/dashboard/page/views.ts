/**
 * The time line of views: a lane for each node, and the list of changes.
 * @module
 */
import type { PastView } from "../../../../kernel/replica/view-history.ts";
import { clock, duration } from "./format.ts";
import { el, elWith, panel, userText, type View } from "./html.ts";
import { table } from "./table.ts";

const MAX_LANE_VIEWS = 10;
const MAX_VIEWS = 100;

export interface KnownView extends Omit<PastView, "ageMs"> {
  readonly beganAt: number;
}

interface Period extends KnownView {
  readonly lastedMs: number;
  readonly change: string;
}

/**
 * Each node remembers the views since its own start, so the page collects them. A view keeps its time unless a node
 * has entered it clearly earlier, because each answer has a different delay, which would make the seconds flicker.
 */
export function mergedViews(known: readonly KnownView[], told: readonly PastView[], wallMs: number): KnownView[] {
  const views = new Map(known.map((view) => [view.vid, view]));
  for (const { ageMs, ...view } of told)
    if (wallMs - ageMs < (views.get(view.vid)?.beganAt ?? Infinity) - 2000)
      views.set(view.vid, { ...view, beganAt: wallMs - ageMs });
  return [...views.values()].sort((a, b) => a.vid - b.vid).slice(-MAX_VIEWS);
}

export function viewsPanel(views: readonly KnownView[], wallMs: number): View {
  const periods = views.map((view, at) => ({
    ...view,
    lastedMs: Math.max(0, (views[at + 1]?.beganAt ?? wallMs) - view.beganAt),
    change: changeOf(views[at - 1], view),
  }));
  const list = table<Period>(
    [
      { label: "View", width: "4.5rem", cell: ({ vid }) => el("b", vid) },
      { label: "Began", width: "8.5rem", cell: ({ beganAt }) => clock(beganAt) },
      { label: "Lasted", width: "7.5rem", cell: ({ lastedMs }) => duration(lastedMs) },
      { label: "Change", style: ".wrap", cell: ({ change }) => userText(change) },
    ],
    periods.toReversed(),
    ({ vid }) => vid,
  );
  const content = [lanes(periods.slice(-MAX_LANE_VIEWS)), elWith("div.scroll", { tabIndex: 0 }, list)];
  return panel(
    "Views",
    views[0] ? `since ${clock(views[0].beganAt)}` : "",
    ...(views.length === 0 ? [el("p.empty", "No view yet.")] : content),
  );
}

/** Widths are logarithmic in time, so that a view of a few milliseconds is visible beside one of a month. */
function lanes(periods: readonly Period[]): View {
  const ids = [...new Set(periods.flatMap(({ members }) => members))].sort();
  const widths = periods.map(({ lastedMs }) => `minmax(0, ${Math.log10(10 + lastedMs).toFixed(1)}fr)`);
  const cells = ids.flatMap((id) => [
    el("span.lane", userText(id)),
    ...periods.map(({ vid, primary, members }) => {
      const role = id === primary ? "primary" : members.includes(id) ? "backup" : "absent";
      return elWith(`span.period.${role}`, { title: `view ${vid}: ${role}` }, el("span", role));
    }),
  ]);
  const style = { gridTemplateColumns: `fit-content(7rem) ${widths.join(" ")}` };
  const numbers = periods.map(({ vid }) => el("span.dim.lane", vid));
  return elWith("div.lanes", { style, "aria-hidden": true }, el("span.dim.lane", "view"), numbers, cells);
}

function changeOf(before: KnownView | undefined, { vid, primary, members }: KnownView): string {
  if (before === undefined) return `primary ${primary}, members ${members.join(" ")}`;
  const changes = [
    ...before.members.filter((id) => !members.includes(id)).map((id) => `${id} left`),
    ...members.filter((id) => !before.members.includes(id)).map((id) => `${id} joined`),
    ...(primary === before.primary ? [] : [`${primary} became primary`]),
  ];
  const missed = vid > before.vid + 1 ? `since view ${before.vid}: ` : "";
  return missed + (changes.join(", ") || "same members and primary");
}
