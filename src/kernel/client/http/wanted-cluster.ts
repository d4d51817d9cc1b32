/**
 * Lets an HTTP request say which cluster it is meant for, so that a node of another cluster at the same address refuses
 * it. The cluster is named in a parameter of the `Accept` header. A custom header would need the node's consent in a
 * CORS preflight, which older nodes would refuse.
 * @module
 */
import { fingerprintOf } from "../../protocol/fingerprint.ts";
import { canonicalUrl } from "../connection/cluster-list.ts";
import type { Sighting } from "../connection/named-cluster.ts";

/** A browser sends a preflight if the header has more than 128 bytes. */
const MAX_DIGESTS = 13;
const DIGEST_LENGTH = 6;

export function acceptCluster(clusterId: string): string {
  return `application/json;cluster=${clusterId}`;
}

/** Returns an `Accept` header that asks for the cluster whose view lists most of these addresses. */
export function acceptNodes(urls: readonly string[]): string {
  return `application/json;nodes=${urls.slice(0, MAX_DIGESTS).map(addressDigest).join("+")}`;
}

export function isWanted(accept: string, { clusterId, urls }: Sighting): boolean {
  const [, name, value = ""] = /; *(cluster|nodes)=([^;, ]*)/.exec(accept) ?? [];
  if (name !== "nodes") return name === undefined || value === clusterId;
  const [own, given] = [urls.map(addressDigest), value.split("+")];
  return 2 * given.filter((digest) => own.includes(digest)).length > given.length;
}

/** Returns a short hash of an address, which is the same for its HTTP and WebSocket forms. */
export function addressDigest(url: string): string {
  const text = canonicalUrl(url.replace(/^http/, "ws"))?.replace(/\/$/, "") ?? url;
  return fingerprintOf(new TextEncoder().encode(text)).slice(-DIGEST_LENGTH);
}
