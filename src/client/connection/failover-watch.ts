/**
 * Listens at another node while the primary is slow to answer. Nodes push each new view to their clients, so the client
 * learns of a fail-over as it happens, and keeps its connection to a primary that is only slow.
 * @module
 */
import type { News, ServerMessage } from "../../protocol/client-messages.ts";
import type { Link, LinkOwner } from "./link.ts";

export interface LookoutOptions {
  /** The newest view that the client knows. */
  readonly news: News;
  /** Dials a node that has not been tried yet. Returns `undefined` if there is none. */
  readonly dial: (owner: LinkOwner) => Link | undefined;
  /** A newer view has another primary. The callback takes over the link. */
  readonly replaced: (link: Link, news: News) => void;
}

export class Lookout implements LinkOwner {
  readonly #options: LookoutOptions;
  #link: Link | undefined;

  constructor(options: LookoutOptions) {
    this.#options = options;
    this.#link = options.dial(this);
  }

  stop(): void {
    this.#link?.drop("not needed", true);
    this.#link = undefined;
  }

  received(link: Link, message: ServerMessage): void {
    if (message.type !== "news") return;
    link.settled();
    const { clusterId, vid, primary } = this.#options.news;
    if (message.clusterId !== clusterId || message.vid <= vid || message.primary === primary) return;
    this.#link = undefined;
    this.#options.replaced(link, message);
  }

  ended(): void {
    this.#link = this.#options.dial(this);
  }
}
