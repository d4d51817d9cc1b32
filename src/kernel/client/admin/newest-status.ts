/**
 * Chooses which of several nodes' statuses an operator's tool should believe. It leaves out nodes of another cluster,
 * and prefers the status with the newest view.
 * @module
 */
import type { NodeStatus } from "../../protocol/client-messages.ts";
import { isForming, namedCluster, type Sightings, severalClusters } from "../connection/named-cluster.ts";

/** What the addresses of a list have answered. */
type Answers = readonly { readonly url: string; readonly status?: NodeStatus | undefined }[];

/**
 * The statuses of the cluster that the addresses name, for a command that acts on that cluster.
 * @throws {ViewstampError} `WrongCluster`
 */
export function ownStatuses(answers: Answers): NodeStatus[] {
  const sightings = sightingsOf(answers);
  const named = namedCluster(sightings);
  const statuses = answers.flatMap(({ status }) => status ?? []);
  if (named === undefined && statuses.length > 0 && !isForming(sightings)) throw severalClusters(sightings);
  return statuses.filter(({ clusterId }) => clusterId === (named ?? ""));
}

/** For a report, which describes some cluster even if the addresses name none. */
export function reportedStatuses(answers: Answers): NodeStatus[] {
  const named = namedCluster(sightingsOf(answers));
  return answers.flatMap(({ status }) => (status === undefined || (named && status.clusterId !== named) ? [] : status));
}

function sightingsOf(answers: Answers): Sightings {
  const sighting = ({ clusterId, acceptors }: NodeStatus) => ({ clusterId, urls: acceptors.map(({ url }) => url) });
  return new Map(answers.map(({ url, status }) => [url, status && sighting(status)]));
}

/**
 * Returns the status with the newest view, or `undefined` if no view is known. Views of different clusters do not
 * compare. If the nodes belong to several, as when a restore left one out, only clusters with an active primary count.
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
