/**
 * Warns if a client's addresses lead to two clusters, as when a new node was started with a list of only itself. Each
 * cluster would grant the same lock. The dials are separate from `PrimaryFinder`, so no answer moves or fails the
 * client.
 * @module
 */
import type { ClusterInfo } from "../../protocol/client-messages.ts";
import type { ClientOptions } from "../options.ts";
import type { Addresses } from "./addresses.ts";
import type { Authentication } from "./authentication.ts";
import { ClientLink, type LinkOwner } from "./link.ts";

const HELLO_MS = 4000;

export class StrayCheck {
  readonly #options: ClientOptions;
  readonly #addresses: Addresses;
  readonly #authentication: Authentication;
  /** `undefined` until the one round of dials. */
  #links: readonly ClientLink[] | undefined;

  constructor(options: ClientOptions, addresses: Addresses, authentication: Authentication) {
    this.#options = options;
    this.#addresses = addresses;
    this.#authentication = authentication;
  }

  /** Only a cluster with at most half of the given addresses is suspect, so a healthy one gets no extra dial. */
  informed(url: string, { clusterId, urls }: ClusterInfo): void {
    const { transport, environment, warn } = this.#options;
    const { given } = this.#addresses;
    if (warn === undefined || this.#links !== undefined || urls.length === 0 || 2 * urls.length > given.length) return;
    const owner: LinkOwner = {
      welcomed: (link, welcome) => {
        link.drop("done", true);
        // A node that has yet to join has no cluster.
        if (welcome.clusterId === undefined || welcome.clusterId === clusterId) return;
        this.close();
        warn(
          `${url} belongs to cluster ${clusterId}, but ${link.url} to cluster ${welcome.clusterId}, so a lock can ` +
            "have a holder in each. Correct this client's addresses, or stop the node that was started without the " +
            "others in its list. See docs/operations/troubleshooting.md#two-holders-have-the-same-lock",
        );
      },
      received: () => {},
      ended: () => {},
    };
    // The greeting names no cluster and no machine, because a node of another cluster would refuse either.
    const greeting = { credential: this.#authentication.credential };
    const options = { greeting, helloMs: HELLO_MS, silenceMs: HELLO_MS };
    const others = given.filter((other) => other !== url);
    this.#links = others.map((other) => new ClientLink(transport, environment, { url: other, ...options }, owner));
  }

  close(): void {
    for (const link of this.#links ?? []) link.drop("done", true);
    this.#links = [];
  }
}
