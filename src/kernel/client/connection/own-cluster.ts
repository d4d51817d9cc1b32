/**
 * Makes sure that a client talks to only one cluster, even if another cluster reuses an address. At first, the client
 * chooses the cluster that has most of its addresses. Once a cluster has served a request, the client refuses the nodes
 * of any other.
 * @module
 */
import type { ClusterInfo } from "../../protocol/client-messages.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { ClusterId } from "../../protocol/view.ts";
import type { ClientLink, LinkEnd } from "./link.ts";
import { coversMost, isForming, namedCluster, type Sightings, severalClusters } from "./named-cluster.ts";
import { Survey, type SurveyOptions } from "./survey.ts";

/** `isFinal` means that no cluster has the most addresses, so trying another address is pointless. */
export type Refusal = LinkEnd & { readonly isFinal: boolean };

export class OwnCluster {
  /**
   * The cluster that has served this client. An id from a handshake alone does not count: a node that bootstraps a
   * cluster and then loses its disk bootstraps another.
   */
  id: ClusterId | undefined;
  readonly #given: readonly string[];
  /** The cluster to which most addresses belonged at the last check. */
  #named: string | undefined;
  #survey: Survey | undefined;

  constructor(given: readonly string[], id: ClusterId | undefined) {
    this.#given = given;
    this.id = id;
  }

  get isSurveying(): boolean {
    return this.#survey !== undefined;
  }

  /** Returns a refusal if the node's cluster differs from the cluster that has already served this client. */
  refusal({ url }: ClientLink, clusterId: ClusterId | undefined): LinkEnd | undefined {
    if (clusterId === undefined || this.id === undefined || clusterId === this.id) return undefined;
    const reason = `${url} belongs to cluster ${clusterId}, but this client first connected to cluster ${this.id}; correct the addresses, or connect a new client`;
    return { kind: "rejected", reason, rejection: new ViewstampError("WrongCluster", reason, { data: { url } }) };
  }

  /** True if the client may use this info without a survey. A node without a view serves nothing, so it is safe. */
  admits({ url }: ClientLink, { clusterId, urls }: ClusterInfo): boolean {
    if (this.id !== undefined || clusterId === this.#named || urls.length === 0) return true;
    const isOnlyAddress = this.#given.every((given) => given === url);
    if (!isOnlyAddress && !coversMost(urls, this.#given)) return false;
    this.#named = clusterId;
    return true;
  }

  /** Asks the other addresses for their clusters. Calls `done` with a refusal unless the cluster of `info` wins. */
  survey({ url }: ClientLink, info: ClusterInfo, options: SurveyOptions, done: (refusal?: Refusal) => void): void {
    const known = new Map(this.#given.map((given) => [given, given === url ? info : undefined]));
    this.#survey = new Survey(known, options, (sightings) => {
      this.#survey = undefined;
      this.#named = namedCluster(sightings) || undefined;
      done(this.#named === info.clusterId ? undefined : this.#refusalOf(url, info, sightings));
    });
  }

  close(): void {
    this.#survey?.close();
    this.#survey = undefined;
  }

  #refusalOf(url: string, { clusterId }: ClusterInfo, sightings: Sightings): Refusal {
    const reason = `belongs to cluster ${clusterId}, unlike most of this client's addresses`;
    const isSilent = [...sightings.values()].every((seen) => seen === undefined);
    if (this.#named !== undefined) {
      const rejection = new ViewstampError("WrongCluster", `${url} ${reason}`, { data: { url } });
      return { kind: "rejected", reason, rejection, isFinal: false };
    }
    const rejection = isSilent || isForming(sightings) ? undefined : severalClusters(sightings);
    return { kind: "rejected", reason, rejection, isFinal: rejection !== undefined };
  }
}
