/**
 * The time line of views: a lane for each node, and the list of changes.
 * @module
 */
import type { PastView } from "../../../replica/view-history.ts";
import type { Overview } from "../api.ts";
import { clock, duration } from "./format.ts";
import { el, elWith, panel, userText, type View } from "./html.ts";
import { table } from "./table.ts";

const MAX_LANE_VIEWS = 10;

interface Period extends PastView {
  readonly lastedMs: number;
  readonly change: string;
}

export function viewsPanel({ views, self }: Overview, wallMs: number): View {
  const periods = views.map((view, at) => ({
    ...view,
    lastedMs: view.ageMs - (views[at + 1]?.ageMs ?? 0),
    change: changeOf(views[at - 1], view),
  }));
  const list = table<Period>(
    [
      { label: "View", width: "4.5rem", cell: ({ vid }) => el("b", vid) },
      { label: "Began", width: "8.5rem", cell: ({ vid, ageMs }) => clock(beginningOf(vid, wallMs - ageMs)) },
      { label: "Lasted", width: "7.5rem", cell: ({ lastedMs }) => duration(lastedMs) },
      { label: "Change", style: ".wrap", cell: ({ change }) => userText(change) },
    ],
    periods.toReversed(),
    ({ vid }) => vid,
  );
  const content = [lanes(periods.slice(-MAX_LANE_VIEWS)), elWith("div.scroll", { tabIndex: 0 }, list)];
  return panel("Views", `since ${self} started`, ...(views.length === 0 ? [el("p.empty", "No view yet.")] : content));
}

const beginnings = new Map<number, number>();

/**
 * Keeps the first estimate of the time, because each answer has a different delay, which would make the seconds
 * flicker.
 */
function beginningOf(vid: number, estimate: number): number {
  const known = beginnings.get(vid);
  if (known !== undefined && Math.abs(known - estimate) < 2000) return known;
  beginnings.set(vid, estimate);
  return estimate;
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

function changeOf(before: PastView | undefined, { vid, primary, members }: PastView): string {
  if (before === undefined) return `primary ${primary}, members ${members.join(" ")}`;
  const changes = [
    ...before.members.filter((id) => !members.includes(id)).map((id) => `${id} left`),
    ...members.filter((id) => !before.members.includes(id)).map((id) => `${id} joined`),
    ...(primary === before.primary ? [] : [`${primary} became primary`]),
  ];
  const missed = vid > before.vid + 1 ? `since view ${before.vid}: ` : "";
  return missed + (changes.join(", ") || "same members and primary");
}
