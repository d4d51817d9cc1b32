/**
 * The first tab: problems, key figures, nodes, charts, views and limits.
 * @module
 */
import { h } from "preact";
import type { NodeStatus } from "../../../../kernel/protocol/client-messages.ts";
import { THRESHOLDS } from "../../../../services/assembly/use-texts.ts";
import type { JobProblems, NodeRow, Overview } from "../api.ts";
import { isBehindProxy } from "./api-client.ts";
import { Chart } from "./chart.ts";
import { bytes, count, latency } from "./format.ts";
import { badge, el, elWith, NONE, notice, panel, userText, type View } from "./html.ts";
import { jobProblems } from "./jobs/problems.ts";
import { gaugeOf, type Sample } from "./samples.ts";
import { table } from "./table.ts";
import { type KnownView, viewsPanel } from "./views.ts";

export interface OverviewProps {
  readonly overview: Overview;
  /** When the overview arrived. */
  readonly wallMs: number;
  /** When the last overview arrived whose node was in touch with a serving primary. */
  readonly currentAt: number | undefined;
  readonly samples: readonly Sample[];
  readonly views: readonly KnownView[];
}

export function servingPrimary({ nodes, primary, serving }: Overview): NodeRow | undefined {
  return serving ? nodes.find(({ id }) => id === primary) : undefined;
}

function ownStatus({ nodes, self }: Overview): NodeStatus | undefined {
  return nodes.find(({ id }) => id === self)?.status;
}

export function clusterIdOf(overview: Overview): string | undefined {
  return ownStatus(overview)?.clusterId;
}

/** The running version of a machine, or 0 if the cluster does not run it. */
export function versionOf(overview: Overview, machine: string): number {
  return ownStatus(overview)?.machines.find(({ name }) => name === machine)?.version ?? 0;
}

export function OverviewTab({
  overview,
  wallMs,
  samples,
  views,
  jobs,
}: OverviewProps & { readonly jobs: JobProblems | undefined }): View {
  const status = servingPrimary(overview)?.status ?? ownStatus(overview);
  const latencies = [
    { label: "mean", field: "meanMs" },
    { label: "p99", field: "p99Ms" },
  ] as const;
  return [
    problems(overview),
    figures(overview, status),
    nodesPanel(overview),
    jobs && jobProblems(jobs),
    el(
      "div.pair",
      h(Chart, { title: "Commit rate", samples, lines: [{ label: "entries/s", field: "perSecond" }], format: count }),
      h(Chart, { title: "Commit latency", samples, lines: latencies, format: latency }),
    ),
    el("div.pair", viewsPanel(views, wallMs), limitsPanel(status)),
  ];
}

function problems({ problems, warnings, serving }: Overview): View {
  if (problems.length + warnings.length === 0) return null;
  return elWith(
    "section.problems",
    { "aria-label": "Problems" },
    problems.map((text) => notice(serving ? "warn" : "bad", userText(text, 2000))),
    warnings.map((text) => notice("warn", userText(text, 2000))),
  );
}

function figures({ vid, primary, serving, present, acceptors }: Overview, status: NodeStatus | undefined): View {
  const figure = (label: string, value: View): View => el("div", el("dt", label), el("dd", value));
  const gauge = (label: string, name: string, format = count): View => {
    const value = gaugeOf(status, name);
    return value === undefined ? null : figure(label, format(value));
  };
  return el(
    "dl.figures",
    figure("Primary", serving && primary ? userText(primary) : NONE),
    figure("View", vid || NONE),
    figure("Members", vid ? `${present} of ${acceptors.length}` : NONE),
    figure("Sessions", count(status?.sessions ?? 0)),
    gauge("Locks held", "locks.held"),
    gauge("Waiters", "locks.waiters"),
    gauge("Jobs per minute", "viewstampJobs.finished_last_minute"),
    gauge("Jobs waiting", "viewstampJobs.waiting"),
    gauge("Jobs failed", "viewstampJobs.failed"),
  );
}

function nodesPanel(overview: Overview): View {
  const primary = servingPrimary(overview)?.status;
  const number = (value: number | undefined): string => (value === undefined ? NONE : count(value));
  const machines = (primary ?? ownStatus(overview))?.machines.map(({ name, version }) => `${name} v${version}`);
  const name = ({ id = "?" }: NodeRow): View => [
    el("b", userText(id)),
    id === overview.self && !isBehindProxy() && el("span.dim", " this node"),
  ];
  const lag = ({ id }: NodeRow): string => number(primary?.lag?.find((one) => one.id === id)?.entries);
  return panel(
    "Nodes",
    machines?.join(", ") ?? "",
    table<NodeRow>(
      [
        { label: "Node", width: "15%", cell: name },
        { label: "Role", width: "6.5rem", cell: roleOf },
        { label: "State", width: "8.5rem", cell: (row) => stateOf(overview, row) },
        { label: "Lag", style: ".number", width: "5.5rem", cell: lag },
        { label: "Applied", style: ".number", width: "8.5rem", cell: ({ status }) => number(status?.applied) },
        { label: "Release", width: "6rem", cell: ({ status }) => status?.release ?? NONE },
        { label: "Runtime", width: "9rem", cell: ({ status }) => status?.runtime ?? NONE },
        { label: "Address", style: ".mono", cell: addressOf },
      ],
      overview.nodes,
      (_, at) => at,
    ),
  );
}

function roleOf({ status }: NodeRow): View {
  if (status === undefined || status.role === "none") return NONE;
  return badge(status.role === "primary" ? "accent" : "plain", status.role);
}

function stateOf({ barred, vid, members, slow }: Overview, { id = "", status, trouble, reason }: NodeRow): View {
  if (barred.includes(id)) return badge("plain", "removed");
  if (status === undefined) return badge("bad", trouble, reason);
  if (status.trouble !== "") return badge("bad", "problem", status.trouble);
  const pace = slow.find((node) => node.id === id);
  if (pace !== undefined)
    return badge("warn", "slow", `${pace.ackMs} ms a write; a majority takes ${pace.majorityMs} ms`);
  if (!members.includes(id)) return badge("warn", "joining");
  if (status.vid < vid) return badge("warn", `in view ${status.vid}`);
  if (status.active) return badge("good", "active");
  return badge("warn", status.role === "primary" ? "waiting" : "catching up");
}

/** Links to the node's own dashboard. The scheme is fixed here, whatever address the node advertises. */
export function addressOf({ url }: NodeRow): View {
  if (!/^wss?:\/\//.test(url)) return userText(url);
  return elWith("a", { href: `http${url.slice(2).replace(/\/$/, "")}/ui`, title: url }, userText(url));
}

const LIMIT_NAMES: ReadonlyMap<string, string> = new Map([
  ["sessions", "Sessions"],
  ...THRESHOLDS.map(([gauge, label]) => [gauge, label] as const),
  ["retained_reply_bytes", "Retained replies"],
  ["clients", "Connections"],
  ["subscriptions", "Subscriptions"],
  ["locks.once_claims", "runOnce claims"],
  ["locks.flights", "Single flights"],
  ["viewstampJobs.queues", "Job queues"],
  ["viewstampJobs.schedules", "Job schedules"],
]);

function limitsPanel(status: NodeStatus | undefined): View {
  const limits = (status?.gauges ?? [])
    .flatMap(({ name, value, limit }) => (limit ? { name, value, limit } : []))
    .sort((a, b) => b.value / b.limit - a.value / a.limit);
  const meter = ({ name, value, limit }: (typeof limits)[number]): View => {
    const format = name.endsWith("_bytes") ? bytes : count;
    const share = Math.min(1, value / limit);
    const fill = elWith(`span.${share === 1 ? "bad" : share >= 0.8 ? "warn" : "accent"}`, {
      style: { width: `${100 * share}%` },
    });
    return [
      el("dt", LIMIT_NAMES.get(name) ?? userText(name.replace(/^(.+)\.field_bytes$/, "Fields of $1"))),
      el("dd.meter", fill),
      el("dd.number", format(value), el("span.dim", ` of ${format(limit)}`)),
    ];
  };
  const used = limits.filter(({ value }) => value > 0).map(meter);
  const unused = limits.slice(used.length).map(meter);
  const fitting = gaugeOf(status, "jobs_that_fit");
  const notes = [
    fitting !== undefined && `About ${count(fitting)} more jobs of the present average size fit.`,
    gaugeOf(status, "room_is_short") === 1 && "Room is short, so begun jobs go first.",
  ].filter(Boolean);
  return panel(
    "Limits",
    status ? `on ${status.id}` : "",
    el("dl.limits", used),
    unused.length > 0 && el("details", el("summary.dim", `${unused.length} unused`), el("dl.limits", unused)),
    notes.length > 0 && el("div.body", el("p.dim", notes.join(" "))),
  );
}
