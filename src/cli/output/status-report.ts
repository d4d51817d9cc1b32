/**
 * The answers of many nodes as one picture of the cluster.
 * @module
 */
import { newestStatus } from "../../client/newest-status.ts";
import type { NodeStatus } from "../../protocol/client-messages.ts";
import type { NodeId } from "../../protocol/view.ts";
import { columns } from "./table.ts";
import { makeStyle, type Style } from "./terminal.ts";

/** The `trouble` of a node that refused the credential. */
export const ACCESS_DENIED = "access denied";

/** What one node said, or why it said nothing. */
export interface NodeAnswer {
  readonly url: string;
  readonly id: NodeId | undefined;
  readonly status: NodeStatus | undefined;
  /** In a word or two; empty for a node that answered. */
  readonly trouble: string;
  /** What the connection or the node said of that; empty if that is all. */
  readonly reason: string;
}

export interface ClusterReport {
  /** What somebody should look at, a sentence for each; empty if all is well. */
  readonly problems: readonly string[];
  /** Whether the primary of the newest view takes requests. */
  readonly serving: boolean;
  /** The newest view that any node told of; 0 if none is known. */
  readonly vid: number;
  readonly primary: NodeId | undefined;
  readonly members: readonly NodeId[];
  readonly acceptors: readonly NodeId[];
  readonly barred: readonly NodeId[];
  readonly invited: readonly NodeId[];
  readonly nodes: readonly NodeAnswer[];
}

export function reportOf(nodes: readonly NodeAnswer[]): ClusterReport {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const newest = newestStatus(statuses);
  const ids = (list: readonly { readonly id: NodeId }[] = []): NodeId[] => list.map(({ id }) => id);
  const picture: Picture = {
    serving: statuses.some(
      ({ role, active, vid, clusterId }) =>
        role === "primary" && active && vid === newest?.vid && clusterId === newest.clusterId,
    ),
    vid: newest?.vid ?? 0,
    primary: newest?.primary,
    members: ids(newest?.members),
    acceptors: ids(newest?.acceptors),
    barred: newest?.barred ?? [],
    invited: ids(newest?.invited),
    nodes,
  };
  return { problems: problemsOf(picture), ...picture };
}

type Picture = Omit<ClusterReport, "problems">;

function problemsOf(picture: Picture): string[] {
  const stuck = picture.serving ? [] : [headline(picture, makeStyle(false))];
  const { vid, members, barred, nodes } = picture;
  const missing = nodes.flatMap(({ id, url, status, trouble }) => {
    if (id !== undefined && barred.includes(id)) return [];
    const isOutside = vid > 0 && (id === undefined || !members.includes(id));
    const parts = [trouble, isOutside ? "not in the view" : "", status?.trouble ?? ""].filter((part) => part !== "");
    return parts.length === 0 ? [] : [`${id ?? url}: ${parts.join(", ")}`];
  });
  return [...stuck, ...clusters(picture), ...lostMajority(picture), ...missing, ...limitsReached(picture)];
}

/** The report for people: a headline, and a line for each node. */
export function reportLines(report: ClusterReport, style: Style): string[] {
  const [header = "", ...rows] = columns([
    ["NODE", "ROLE", "STATE", "VIEW", "LOG", "COMMITTED", "APPLIED", "SESSIONS", "RUNTIME", "ADDRESS"],
    ...report.nodes.map(rowOf),
  ]);
  const stuck = [...clusters(report), ...lostMajority(report)].map((line) => style.red(line));
  const head = [headline(report, style), ...stuck, ...membership(report), ...machines(report), ""];
  return [
    ...head,
    style.dim(header),
    ...rows,
    ...pauses(report, style),
    ...reasons(report),
    ...anonymous(report).map((line) => style.yellow(line)),
    ...limitsReached(report).map((line) => style.red(line)),
    ...troubles(report, style),
  ];
}

function headline({ serving, vid, primary, members, nodes }: Picture, style: Style): string {
  if (vid === 0 && nodes.some(({ status }) => (status?.trouble ?? "") !== ""))
    return style.red("no view is known: no node that answers has healthy data; see viewstamp log --help");
  if (nodes.every(({ status }) => status === undefined))
    return style.red(nodes.some(({ trouble }) => trouble === ACCESS_DENIED) ? ACCESS_DENIED : "no node answers");
  if (vid === 0 && nodes.length > 1 && nodes.every(({ status }) => status !== undefined))
    return style.yellow("no view is known although all nodes are running; check that they all have the same --cluster");
  if (vid === 0) return style.yellow("no view is known: a new cluster starts once all its nodes are running");
  const state = serving ? style.green("serving") : style.red("not serving");
  return `${style.bold(`view ${vid}`)}: members ${members.join(" ")}, primary ${primary}, ${state}`;
}

/** Each restored by itself, or one with old data: they refuse each other, and the headline is about one of them only. */
function clusters({ nodes }: Picture): string[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const known = [...new Set(statuses.map(({ clusterId }) => clusterId))].filter((clusterId) => clusterId !== "");
  if (known.length < 2) return [];
  const nodesOf = (clusterId: string): string =>
    statuses.flatMap((status) => (status.clusterId === clusterId ? status.id : [])).join(" ");
  const parts = known.map((clusterId) => `${nodesOf(clusterId)} in ${clusterId}`);
  return [`these nodes belong to different clusters and refuse each other: ${parts.join(", ")}`];
}

/** Acceptors that have come back without their data do not count: with too many of them nobody can choose a next view. */
function lostMajority({ serving, nodes }: Picture): string[] {
  const all = nodes.flatMap(({ status }) => status ?? []);
  const { acceptors = [], clusterId } = newestStatus(all) ?? {};
  // Who has data of another cluster has lost none of this one's.
  const statuses = all.filter((status) => status.clusterId === "" || status.clusterId === clusterId);
  const lost = acceptors.filter(({ id, incarnation }) =>
    statuses.some((status) => status.id === id && status.incarnation !== incarnation),
  );
  if (serving || lost.length === 0 || 2 * (acceptors.length - lost.length) > acceptors.length) return [];
  const ids = lost.map(({ id }) => id).join(" ");
  return [
    `there is no majority, because the data of ${ids} is gone; restore that data, or see viewstamp recover --help`,
  ];
}

/** What happens at each limit, and what to do. A gauge that is not listed here is still reported. */
const atLimit: Readonly<Record<string, string>> = {
  sessions: "new sessions are refused; close idle clients or raise --max-sessions",
  state_bytes: "writes that grow the state are refused; delete data, or raise --max-state-bytes and the heap limit",
  retained_reply_bytes: "new commands wait until clients acknowledge their replies; see --max-retained-reply-bytes",
  clients: "new clients are refused; close idle clients, or raise --max-clients and the open file limit",
  "locks.once_claims": "new runOnce keys are refused until older claims expire",
};

function limitsReached({ nodes }: Picture): string[] {
  return nodes.flatMap(({ id, status }) =>
    (status?.gauges ?? []).flatMap(({ name, value, limit }) => {
      if (limit === undefined || value < limit) return [];
      const effect = Object.hasOwn(atLimit, name) ? `: ${atLimit[name]}` : "";
      return [`${id}: ${name} is at its limit (${value} of ${limit})${effect}`];
    }),
  );
}

function anonymous({ nodes }: Picture): string[] {
  return nodes.flatMap(({ id, status }) =>
    (status?.anonymous ?? []).map((who) => `${id}: connected without proof (--allow-anonymous): ${who}`),
  );
}

function troubles({ nodes }: ClusterReport, style: Style): string[] {
  return nodes.flatMap(({ status }) =>
    status === undefined || status.trouble === "" ? [] : [style.red(`${status.id}: ${status.trouble}`)],
  );
}

/** No slice is meant to take as long: it is the state of a machine that has none. */
const LONG_PAUSE_MS = 20;

function pauses({ nodes }: ClusterReport, style: Style): string[] {
  return nodes.flatMap(({ status }) => {
    if (status === undefined) return [];
    const { id, snapshotPauseMs, restorePauseMs } = status;
    const parts = [
      ...(snapshotPauseMs >= LONG_PAUSE_MS ? [`${Math.round(snapshotPauseMs)} ms to take a snapshot`] : []),
      ...(restorePauseMs >= LONG_PAUSE_MS
        ? [`${Math.round(restorePauseMs)} ms to restore a snapshot or test a migration`]
        : []),
    ];
    return parts.length === 0 ? [] : [style.yellow(`${id}: paused for ${parts.join(", and for ")}`)];
  });
}

/** Why nodes cannot be reached: a process that does not run, a wrong port, a name that nobody knows. */
function reasons({ nodes }: ClusterReport): string[] {
  return nodes.flatMap(({ id, reason }) => (reason === "" ? [] : [`${id ?? "?"}: ${reason}`]));
}

function membership({ acceptors, members, barred, invited }: ClusterReport): string[] {
  const absent = acceptors.filter((id) => !members.includes(id));
  const named = (what: string, ids: readonly NodeId[]): string[] =>
    ids.length > 0 ? [`${what}: ${ids.join(" ")}`] : [];
  return [
    ...named("absent but still counted for majorities", absent),
    ...named("barred", barred),
    ...named("invited", invited),
  ];
}

/** What runs, and who could run more: the cluster upgrades once all members can. */
function machines({ nodes, primary, members }: ClusterReport): string[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const running = statuses.find(({ id }) => id === primary)?.machines ?? [];
  return running.flatMap(({ name, version }) => {
    const newer = statuses.flatMap(({ id, machines: own }) => {
      const newest = own.find((one) => one.name === name)?.able.at(-1) ?? version;
      return newest > version ? [{ id, newest }] : [];
    });
    if (version === 1 && newer.length === 0) return [];
    const could = newer.map(({ id, newest }) => `${id} supports version ${newest}`);
    const couldAll = members.every((id) => newer.some((one) => one.id === id));
    return [[`machine ${name}: version ${version}`, ...could].join(", "), ...(couldAll ? WHY_NOT_UPGRADED : [])];
  });
}

/** It takes a moment: this is only for whoever sees it again. */
const WHY_NOT_UPGRADED: readonly string[] = [
  "  All members support a newer version. If no upgrade follows, the migration failed and the nodes' logs say why.",
  "  Fix it and restart every node with the new build; the upgrade waits until all have been restarted.",
];

function rowOf({ url, id, status, trouble }: NodeAnswer): string[] {
  if (status === undefined) return [id ?? "?", "-", "-", "-", "-", "-", "-", "-", trouble, url];
  const { viewstamp, commit, applied } = status;
  return [
    status.id,
    status.role,
    status.active ? "active" : "waiting",
    String(status.vid),
    `${viewstamp.vid}.${viewstamp.seqno}`,
    String(commit),
    String(applied),
    String(status.sessions),
    status.runtime,
    url,
  ];
}
