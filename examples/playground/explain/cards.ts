/**
 * What the page says of each node, of the network and of each client.
 * @module
 */
import type { View } from "viewstamp/kernel";
import type { Client } from "../cluster/clients.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { PLACES } from "../cluster/network.ts";
import type { Node } from "../cluster/node.ts";
import { NODES, TOKENS_PER_ENTRY } from "../cluster/settings.ts";
import { membersOf } from "../cluster/views.ts";
import type { ClientRow, NetworkCard, NodeCard } from "../protocol.ts";
import { list, sentences, tokenName } from "./words.ts";

const SHOWN_ENTRIES = 8;

export function nodeCard(cluster: Cluster, node: Node): NodeCard {
  const { id, condition, status } = node;
  const isCutOff = cluster.network.cutOff.has(id);
  const lacksMajority = condition === "running" && !cluster.isWithMajority(id);
  return {
    id,
    condition,
    isCutOff,
    badges: [
      condition === "running" ? roleOf(cluster, node) : condition,
      ...(isCutOff ? ["cut off"] : lacksMajority ? ["no majority"] : []),
    ],
    text: nodeText(cluster, node),
    log: node.log
      .slice(-SHOWN_ENTRIES)
      .map(({ vid, seqno }) => ({ vid, seqno, isCommitted: seqno <= (status?.commit ?? 0) })),
  };
}

function roleOf(cluster: Cluster, { id, view }: Node): string {
  if (view === undefined) return "starting";
  if (view.vid < cluster.views.newest!.vid) return "outdated";
  if (view.primary === id) return "primary";
  return membersOf(view).includes(id) ? "backup" : "learner";
}

function nodeText(cluster: Cluster, node: Node): string {
  const { id, condition, view } = node;
  if (view === undefined) return "Knows no view yet.";
  if (condition === "dead") return `Its disk keeps the log and view ${view.vid}.`;
  if (condition === "paused") return `Paused in view ${view.vid}, and its messages wait.`;
  const { vid } = cluster.views.newest!;
  const others = cluster.groupOf(id).filter((other) => other !== id);
  const outdated =
    view.vid < vid &&
    `Has not heard of view ${vid}, and is still in view ${view.vid}${view.primary === id ? " as its primary" : ""}.`;
  if (cluster.isWithMajority(id)) return outdated || dutyOf(cluster, node, view);
  const company = others.length === 0 ? "no other node" : `only ${list(others)}`;
  return sentences(outdated || `Is stuck in view ${vid}.`, `Reaches ${company}.`);
}

/** For a node that is with the majority, and knows the newest view. */
function dutyOf(cluster: Cluster, { id, status }: Node, view: View): string {
  const { vid, primary } = view;
  if (primary === id) {
    const missing = membersOf(view).filter((member) => !cluster.isWithMajority(member));
    if (missing.length > 0) return `Cannot commit in view ${vid} without ${list(missing)}.`;
    const isActive = status?.vid === vid && status.active;
    return isActive ? `Orders the requests of view ${vid}.` : `Leads view ${vid}, but takes no requests now.`;
  }
  if (!cluster.isWithMajority(primary)) return `Cannot reach node ${primary}, the primary of view ${vid}.`;
  if (membersOf(view).includes(id)) return `Logs what node ${primary} sends in view ${vid}.`;
  return `Is not a member of view ${vid}. Copies the log until node ${primary} admits it.`;
}

export function networkCard({ network: { farSide } }: Cluster): NetworkCard {
  const places = PLACES.map((id) => ({ id, isFar: farSide.has(id) }));
  if (farSide.size === 0) return { places, text: "There is no partition." };
  const { near = [], far = [] } = Object.groupBy(NODES, (id) =>
    farSide.has(id) === farSide.has("clients") ? "near" : "far",
  );
  return { places, text: `The clients are on the side of ${list(near)}, apart from ${list(far)}.` };
}

export function clientRow(cluster: Cluster, client: Client): ClientRow {
  const { name, isPaused, wantsLock } = client;
  return { name, isPaused, wantsLock, text: clientText(cluster, client) };
}

export const isReuse = (token: number): boolean => token % TOKENS_PER_ENTRY > 0;

/** A client cannot know that it still holds the lock, so the text says only which token it has. */
function clientText({ highestToken }: Cluster, { token, wantsLock }: Client): string {
  if (token === undefined) return wantsLock ? "wants the lock" : "is idle";
  if (token < highestToken) return `still has ${tokenName(token)}, but the lock has moved on`;
  return `has ${tokenName(token)}${isReuse(token) ? ", from its cache" : ""}`;
}
