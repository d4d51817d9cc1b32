/**
 * The line that says what the cluster can do now, and why.
 * @module
 */
import type { View } from "viewstamp/kernel";
import type { Cluster } from "../cluster/cluster.ts";
import { MAJORITY, NODES } from "../cluster/settings.ts";
import { membersOf } from "../cluster/views.ts";
import type { Outlook } from "../protocol.ts";
import { count, list, sentences } from "./words.ts";

export function outlookOf(cluster: Cluster): Outlook {
  const group = cluster.largestGroup;
  const view = cluster.views.newest;
  const isUnknown = group.length >= MAJORITY && group.every((id) => cluster.node(id).view === undefined);
  if (view === undefined || isUnknown) {
    if (group.length === NODES.length) return { label: "Starting", text: "The nodes are creating view 1." };
    return { label: "Stopped", text: `${groupSize(cluster)}, and creating the cluster needs all ${NODES.length}.` };
  }
  if (group.length < MAJORITY)
    return { label: "Stopped", text: `${groupSize(cluster)}, and a new view needs ${MAJORITY}.` };

  const problem = whyMembersAreMissing(cluster, view) ?? whyPrimaryWaits(cluster, view);
  if (problem !== undefined) return { label: "Recovering", text: problem };
  if (!cluster.network.canReach("clients", view.primary)) {
    const text = `View ${view.vid} could commit requests, but the clients are on the other side of the partition.`;
    return { label: "Out of reach", text };
  }
  const spare = group.length - MAJORITY;
  const text = sentences(
    `Node ${view.primary} is the primary of view ${view.vid}, and reaches all ${view.members.length} members.`,
    spare > 0 ? `The cluster can lose ${count(spare, "more node")}.` : "The cluster cannot lose another node.",
  );
  return { label: "Serving", text };
}

/** Why a node is not with the majority, such as "node c is dead". */
export function absenceOf(cluster: Cluster, id: string): string {
  const { condition } = cluster.node(id);
  if (condition !== "running") return `node ${id} is ${condition}`;
  return cluster.network.cutOff.has(id) ? `node ${id} is cut off` : `node ${id} is beyond the partition`;
}

function groupSize({ largestGroup: { length }, nodes }: Cluster): string {
  const running = nodes.filter(({ condition }) => condition === "running").length;
  if (length === running) return `${length} of ${NODES.length} nodes ${length === 1 ? "is" : "are"} left`;
  return length === 1 ? "No two nodes reach each other" : `At most ${length} of ${NODES.length} nodes reach each other`;
}

function whyMembersAreMissing(cluster: Cluster, view: View): string | undefined {
  const missing = membersOf(view).filter((id) => !cluster.isWithMajority(id));
  if (missing.length === 0) return undefined;
  const absences = list(missing.map((id) => absenceOf(cluster, id)));
  return sentences(
    `View ${view.vid} needs every member to commit, but ${absences}.`,
    `Nodes ${list(cluster.largestGroup)} are a majority, and can choose a new view.`,
    view.members.length - missing.length < MAJORITY && `A view needs ${MAJORITY} members, so a learner must join.`,
  );
}

function whyPrimaryWaits(cluster: Cluster, { vid, primary }: View): string | undefined {
  const { view, status, isRestartedPrimary, activeVid, admitting } = cluster.node(primary);
  if (view?.vid !== vid) return `View ${vid} is decided, but its primary, ${primary}, has not heard of it yet.`;
  if (isRestartedPrimary) return `Node ${primary} has restarted, and must not resume view ${vid} as its primary.`;
  if (status?.vid === vid && status.active) return undefined;
  if (admitting !== undefined)
    return `Node ${primary} takes no requests while it admits node ${admitting} as a member.`;
  if (activeVid < vid || status?.vid !== vid)
    return `Node ${primary} is activating view ${vid}: every member must have its log first.`;
  return `Node ${primary} takes no requests in view ${vid} until its members answer again.`;
}
