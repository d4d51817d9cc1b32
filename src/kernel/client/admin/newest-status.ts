/**
 * Chooses which of several nodes' statuses an operator's tool should believe. It leaves out nodes of another cluster,
 * and prefers the status with the newest view.
 * @module
 */
import type { NodeStatus } from "../../protocol/client-messages.ts";
import { isForming, namedCluster, type Sightings, severalClusters } from "../connection/named-cluster.ts";

/** The status from each address, if it answered. */
type Answers = readonly { readonly url: string; readonly status?: NodeStatus | undefined }[];

/**
 * Returns the statuses of the cluster to which most addresses belong, for a command that acts on that cluster.
 * @throws {ViewstampError} `WrongCluster`
 */
export function ownStatuses(answers: Answers): NodeStatus[] {
  const sightings = sightingsOf(answers);
  const named = namedCluster(sightings);
  const statuses = answers.flatMap(({ status }) => status ?? []);
  if (named === undefined && statuses.length > 0 && !isForming(sightings)) throw severalClusters(sightings);
  return statuses.filter(({ clusterId }) => clusterId === (named ?? ""));
}

/** Like `ownStatuses`, but returns all statuses if no cluster has the most addresses, so a report is never empty. */
export function reportedStatuses(answers: Answers): NodeStatus[] {
  const named = namedCluster(sightingsOf(answers));
  return answers.flatMap(({ status }) => (status === undefined || (named && status.clusterId !== named) ? [] : status));
}

function sightingsOf(answers: Answers): Sightings {
  const sighting = ({ clusterId, acceptors }: NodeStatus) => ({ clusterId, urls: acceptors.map(({ url }) => url) });
  return new Map(answers.map(({ url, status }) => [url, status && sighting(status)]));
}

/**
 * Returns the status with the newest view, if any. View numbers of different clusters are not comparable, and a restore
 * can leave nodes of two clusters. So if any cluster has an active primary, only such clusters count.
 */
export function newestStatus(statuses: readonly NodeStatus[]): NodeStatus | undefined {
  const served = new Set(
    statuses.filter(({ role, active }) => role === "primary" && active).map(({ clusterId }) => clusterId),
  );
  let newest: NodeStatus | undefined;
  for (const status of statuses) {
    const counts = served.size === 0 || served.has(status.clusterId);
    if (counts && status.vid > (newest?.vid ?? 0)) newest = status;
  }
  return newest;
}
