/**
 * Chooses one cluster when a client's addresses lead to several. That can happen when an unrelated cluster reuses the
 * address of a former node. The cluster with the most addresses wins.
 *
 * Usually the first node to answer has most of the addresses in its view, which settles the choice. Behind proxies it
 * may not. The client then asks every address before it sends a call.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { canonicalUrl } from "./cluster-list.ts";

/** What the node at one address says of its cluster. */
export interface Sighting {
  /** Empty if the node has no cluster yet. Such nodes count as one cluster, since they may be about to create it. */
  readonly clusterId: string;
  /** The addresses of that cluster's nodes. */
  readonly urls: readonly string[];
}

/** Keyed by address. The value is `undefined` if no node has answered there. */
export type Sightings = ReadonlyMap<string, Sighting | undefined>;

/** Whether most of the `given` addresses are among a cluster's own `urls`, so that no other node need be asked. */
export function coversMost(urls: readonly string[], given: readonly string[]): boolean {
  return 2 * given.filter((url) => includes(urls, url)).length > given.length;
}

/**
 * Returns the cluster with the most addresses. A silent address counts for each cluster that lists it. A tie goes to
 * the cluster whose view lists more of the addresses. Returns `undefined` if that is a tie too.
 */
export function namedCluster(sightings: Sightings): string | undefined {
  const all = [...sightings];
  const scores = [...new Set(all.flatMap(([, seen]) => seen?.clusterId ?? []))].map((id) => {
    const urls = all.flatMap(([, seen]) => (seen?.clusterId === id ? seen.urls : []));
    const owned = all.filter(([url, seen]) => (seen === undefined ? includes(urls, url) : seen.clusterId === id));
    const listed = all.filter(([url]) => includes(urls, url));
    return { id, score: owned.length * (all.length + 1) + listed.length };
  });
  const [first, second] = scores.sort((a, b) => b.score - a.score);
  return first?.score === second?.score ? undefined : first?.id;
}

/** Whether most of the addresses have answered for one cluster, so that the other answers cannot matter. */
export function isDecided(sightings: Sightings): boolean {
  const ids = [...sightings.values()].map((seen) => seen?.clusterId);
  return ids.some((id) => id !== undefined && 2 * ids.filter((other) => other === id).length > ids.length);
}

/** Whether some node has no cluster yet. A tie may then resolve itself once that node has joined a cluster. */
export function isForming(sightings: Sightings): boolean {
  return [...sightings.values()].some((seen) => seen?.clusterId === "");
}

export function severalClusters(sightings: Sightings): ViewstampError {
  const parts = [...sightings].flatMap(([url, seen]) => (seen ? `${url} to ${seen.clusterId || "none yet"}` : []));
  return new ViewstampError(
    "WrongCluster",
    `the addresses lead to different clusters (${parts.join(", ")}): correct the list, or stop the node that is not yours`,
  );
}

function includes(urls: readonly string[], url: string): boolean {
  return urls.some((one) => (canonicalUrl(one) ?? one) === (canonicalUrl(url) ?? url));
}
