/**
 * Combines the answers of many nodes into one report with the cluster's problems, for the CLI and the dashboard.
 * @module
 */

import type { StatusAnswer } from "../../kernel/client/admin/admin.ts";
import { newestStatus, reportedStatuses } from "../../kernel/client/admin/newest-status.ts";
import type { NodeStatus, SlowNode } from "../../kernel/protocol/client-messages.ts";
import type { ErrorCode } from "../../kernel/protocol/errors.ts";
import { holdTexts } from "../../kernel/protocol/hold-text.ts";
import type { Gauge } from "../../kernel/protocol/machine.ts";
import { sizeText } from "../../kernel/protocol/memory-uses.ts";
import { type Divergence, KEPT_GLOBALS_ADVICE, suspectsText } from "../../kernel/protocol/results.ts";
import type { NodeId } from "../../kernel/protocol/view.ts";
import { largestUseText, THRESHOLDS } from "../assembly/use-texts.ts";
import { heldBackText, ID_ADVICE } from "../jobs/quota-texts.ts";

/** The `trouble` of a node that refused the credential. */
export const ACCESS_DENIED = "access denied";

/** One node's status, or the reason why there is none. */
export interface NodeAnswer {
  readonly url: string;
  readonly id: NodeId | undefined;
  readonly status: NodeStatus | undefined;
  /** The failure in a word or two. Empty if the node answered. */
  readonly trouble: string;
  /** The full error message of the failure. Empty if it adds nothing to `trouble`. */
  readonly reason: string;
}

/** `id` is the node that is expected at the address, if that is known. */
export function nodeAnswer({ url, status, error }: StatusAnswer, id: NodeId | undefined): NodeAnswer {
  const trouble = error === undefined ? "" : (FAILURE_TEXTS[error.code] ?? error.message);
  const reason = error === undefined || error.message === trouble ? "" : error.message;
  return { url, id: status?.id ?? id, status, trouble, reason };
}

const FAILURE_TEXTS: Partial<Record<ErrorCode, string>> = {
  NoQuorum: "unreachable",
  Timeout: "no answer",
  Unauthorized: ACCESS_DENIED,
  Forbidden: ACCESS_DENIED,
};

export interface ClusterReport {
  /** One sentence for each problem that an operator should look at. Empty if the cluster is healthy. */
  readonly problems: readonly string[];
  /** Remarks that do not make the cluster unhealthy, such as a wall clock that is off. */
  readonly notes: readonly string[];
  /** Whether the primary of the newest view takes requests. */
  readonly serving: boolean;
  /** The number of the newest view that any node reported, or 0 if none is known. */
  readonly vid: number;
  readonly primary: NodeId | undefined;
  readonly members: readonly NodeId[];
  readonly acceptors: readonly NodeId[];
  readonly barred: readonly NodeId[];
  readonly invited: readonly NodeId[];
  /** The nodes that have computed other results than the cluster served since they started, repaired or not. */
  readonly diverged: readonly (Divergence & { readonly id: NodeId })[];
  /** The nodes that the primary finds too slow to be members. */
  readonly slow: readonly SlowNode[];
  readonly nodes: readonly NodeAnswer[];
}

/** `relayed` is the status of a primary that did not answer at its own address, but did through another node. */
export function reportOf(nodes: readonly NodeAnswer[], relayed?: NodeStatus): ClusterReport {
  const statuses = [...nodes.map(({ status }) => status), relayed].flatMap((status) => status ?? []);
  const newest = newestStatus([...reportedStatuses(nodes), ...(relayed === undefined ? [] : [relayed])]);
  const ids = (list: readonly { readonly id: NodeId }[] = []): NodeId[] => list.map(({ id }) => id);
  const findings: Findings = {
    serving: statuses.some(
      ({ role, active, vid, clusterId }) =>
        role === "primary" && active && vid === newest?.vid && clusterId === newest.clusterId,
    ),
    notes: [
      ...new Set(statuses.flatMap(({ notes = [] }) => notes)),
      ...holdTexts(statuses.flatMap(({ hold, vid }) => (hold !== undefined && vid === newest?.vid ? hold : []))),
      ...jobNotes(statuses.find(({ id }) => id === newest?.primary)),
    ],
    vid: newest?.vid ?? 0,
    primary: newest?.primary,
    members: ids(newest?.members),
    acceptors: ids(newest?.acceptors),
    barred: newest?.barred ?? [],
    invited: ids(newest?.invited),
    diverged: statuses.flatMap(({ id, divergence }) => (divergence === undefined ? [] : [{ id, ...divergence }])),
    slow: statuses.find(({ id }) => id === newest?.primary)?.slow ?? [],
    nodes,
  };
  return { problems: problemsOf(findings), ...findings };
}

type Findings = Omit<ClusterReport, "problems">;

function problemsOf(findings: Findings): string[] {
  const { vid, members, barred, nodes, serving } = findings;
  const stuck = serving ? [] : [whyNoView(findings)?.text ?? `view ${vid}: ${membersText(findings)}, not serving`];
  const missing = nodes.flatMap(({ id, url, status, trouble }) => {
    if (id !== undefined && barred.includes(id)) return [];
    const isOutside = vid > 0 && (id === undefined || !members.includes(id));
    const parts = [trouble, isOutside ? "not in the view" : "", status?.trouble ?? ""].filter((part) => part !== "");
    return parts.length === 0 ? [] : [`${id ?? url}: ${parts.join(", ")}`];
  });
  return [
    ...stuck,
    ...clusters(findings),
    ...lostMajority(findings),
    ...missing,
    ...findings.slow.map((node) => `${node.id}: ${slowText(node)}`),
    ...repairs(findings),
    ...limitsReached(findings),
    ...heldBackQueues(findings),
  ];
}

/** A node that is not repaired yet reports its divergence in `trouble`. */
export function repairs({ diverged, nodes }: Findings): string[] {
  return diverged.flatMap((divergence) => {
    const { id, seqno, runtime, expectedRuntime, repaired } = divergence;
    const served = expectedRuntime === "" ? "" : ` on ${expectedRuntime}`;
    const text = `${id}: computed other results on ${runtime} than were served${served}, at or before log index ${seqno}, and was repaired; run the same build and runtime on all nodes.${suspectsText(divergence)} ${KEPT_GLOBALS_ADVICE}`;
    const isPast = nodes.some(({ status }) => status?.id === id && status.recent?.diverged === false);
    return repaired && !isPast ? [text] : [];
  });
}

export function slowText({ ackMs, majorityMs }: SlowNode): string {
  return `slow: it takes ${ackMs} ms to make a write durable, and a majority ${majorityMs} ms; check its disk and network`;
}

export function membersText({ members, primary }: Findings): string {
  return `members ${members.join(" ")}, primary ${primary}`;
}

/** Why no view is known; `undefined` if one is. */
export function whyNoView({
  vid,
  nodes,
}: Findings): { readonly text: string; readonly isFailure: boolean } | undefined {
  if (vid > 0) return undefined;
  if (nodes.some(({ status }) => (status?.trouble ?? "") !== ""))
    return {
      text: "no view is known: no node that answers has healthy data; see viewstamp log --help",
      isFailure: true,
    };
  if (nodes.every(({ status }) => status === undefined))
    return {
      text: nodes.some(({ trouble }) => trouble === ACCESS_DENIED) ? ACCESS_DENIED : "no node answers",
      isFailure: true,
    };
  const text =
    nodes.length > 1 && nodes.every(({ status }) => status !== undefined)
      ? "no view is known yet; all nodes are running, so if this lasts, check that they have the same --cluster"
      : "no view is known: a new cluster starts once all its nodes are running";
  return { text, isFailure: false };
}

/**
 * Reports nodes of different clusters, as after separate restores. The report's headline describes only one of the
 * clusters.
 */
export function clusters({ nodes }: Findings): string[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const known = [...new Set(statuses.map(({ clusterId }) => clusterId))].filter((clusterId) => clusterId !== "");
  if (known.length < 2) return [];
  const nodesOf = (clusterId: string): string =>
    statuses.flatMap((status) => (status.clusterId === clusterId ? status.id : [])).join(" ");
  const parts = known.map((clusterId) => `${nodesOf(clusterId)} in ${clusterId}`);
  return [`these nodes belong to different clusters and refuse each other: ${parts.join(", ")}`];
}

/** Reports a lost majority. An acceptor that has returned without its data cannot vote on the next view. */
export function lostMajority({ serving, nodes }: Findings): string[] {
  const all = nodes.flatMap(({ status }) => status ?? []);
  const { acceptors = [], clusterId } = newestStatus(reportedStatuses(nodes)) ?? {};
  // A node with the data of another cluster has not lost this cluster's data.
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
  sessions: "new sessions are refused; close idle clients, or raise the heap limit and --max-sessions",
  subscriptions:
    "new watches and live queries are refused; end unused ones, or raise the heap limit and --max-subscriptions",
  state_bytes:
    "writes that grow the state are refused; delete data, or raise the memory, and with it --max-state-bytes if it is set",
  backlog_bytes: "new jobs are refused; add workers, cancel jobs, or retry or prune failed ones",
  job_id_bytes: `new jobs with an id are refused; ${ID_ADVICE}`,
  begun_bytes: "a job that stores another step fails; store less in steps, or raise the memory",
  lock_bytes: "new locks and leases are refused; release some, or delete other data",
  retained_reply_bytes: "new commands wait until clients acknowledge their replies; see --max-retained-reply-bytes",
  clients:
    "new clients are refused; close idle clients, or raise the heap limit, the open file limit and --max-clients",
  "locks.once_claims": "new runOnce keys are refused until older claims expire",
};

/** For a gauge of the quota, a clause that says what uses the quota. */
export function causeText(gauge: string, status: NodeStatus | undefined): string {
  const isOfQuota = THRESHOLDS.some(([name]) => name === gauge);
  return isOfQuota && status?.memory?.length ? `; ${largestUseText(status.memory, status.gauges)}` : "";
}

function jobNotes(primary: NodeStatus | undefined): string[] {
  const gauge = (wanted: string): Gauge | undefined => primary?.gauges?.find(({ name }) => name === wanted);
  const count = gauge("viewstampJobs.need_newer_worker")?.value ?? 0;
  const projected = gauge("viewstampJobs.projected_id_bytes")?.value ?? 0;
  const limit = (gauge("job_id_bytes") ?? gauge("backlog_bytes"))?.limit ?? Infinity;
  const outgrowing = `at the present rate, the ids of finished jobs will take ${sizeText(projected)} before they expire, and new jobs with an id are refused at ${sizeText(limit)}${causeText("job_id_bytes", primary)}; ${ID_ADVICE}`;
  return [
    ...(count > 0 ? [`jobs that wait for a worker of a newer release: ${count}`] : []),
    ...(projected > limit ? [outgrowing] : []),
  ];
}

export function heldBackQueues({ nodes }: Findings): string[] {
  const uses = nodes.flatMap(({ status }) => status?.memory ?? []);
  return [...new Set(uses.flatMap(({ queue = "", isHeldBack }) => (isHeldBack ? heldBackText(queue) : [])))];
}

export function limitsReached({ nodes }: Findings): string[] {
  return nodes.flatMap(({ id, status }) =>
    (status?.gauges ?? []).flatMap(({ name, value, limit }) => {
      if (limit === undefined || value < limit) return [];
      const effect = Object.hasOwn(atLimit, name) ? `: ${atLimit[name]}` : "";
      const shown = name.endsWith("_bytes") ? sizeText : String;
      return [`${id}: ${name} is at its limit (${shown(value)} of ${shown(limit)})${effect}${causeText(name, status)}`];
    }),
  );
}
