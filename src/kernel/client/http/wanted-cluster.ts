/**
 * How an HTTP request says which cluster it is meant for: by a parameter of its `Accept` header. A browser sends that
 * header without the node's leave, so nodes that do not know the parameter still get the request.
 * @module
 */
import { fingerprintOf } from "../../protocol/fingerprint.ts";
import { canonicalUrl } from "../connection/cluster-list.ts";
import type { Sighting } from "../connection/named-cluster.ts";

/** A browser asks for leave if the header has more than 128 bytes. */
const MAX_DIGESTS = 13;
const DIGEST_LENGTH = 6;

export function acceptCluster(clusterId: string): string {
  return `application/json;cluster=${clusterId}`;
}

/** Asks for the cluster that has most of these addresses as its own. */
export function acceptNodes(urls: readonly string[]): string {
  return `application/json;nodes=${urls.slice(0, MAX_DIGESTS).map(addressDigest).join("+")}`;
}

export function isWanted(accept: string, { clusterId, urls }: Sighting): boolean {
  const [, name, value = ""] = /; *(cluster|nodes)=([^;, ]*)/.exec(accept) ?? [];
  if (name !== "nodes") return name === undefined || value === clusterId;
  const [own, given] = [urls.map(addressDigest), value.split("+")];
  return 2 * given.filter((digest) => own.includes(digest)).length > given.length;
}

/** The same for the HTTP and the WebSocket form of an address. */
export function addressDigest(url: string): string {
  const text = canonicalUrl(url.replace(/^http/, "ws"))?.replace(/\/$/, "") ?? url;
  return fingerprintOf(new TextEncoder().encode(text)).slice(-DIGEST_LENGTH);
}
