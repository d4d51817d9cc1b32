/**
 * The playground without its page: actions go in, and reports come out.
 * @module
 */
import { Cluster } from "./cluster/cluster.ts";
import { clientRow, networkCard, nodeCard } from "./explain/cards.ts";
import { Guide, NO_SCENE } from "./explain/guide.ts";
import { outlookOf } from "./explain/outlook.ts";
import { SCENES, type Scene } from "./explain/scenes.ts";
import { viewCard } from "./explain/views.ts";
import type { Action, Report } from "./protocol.ts";

export class Playground {
  cluster: Cluster = new Cluster();
  #guide: Guide | undefined;

  perform(action: Action): void {
    const guide = this.#guide;
    switch (action.type) {
      case "startOver":
        return this.#begin(undefined);
      case "begin":
        return this.#begin(SCENES.find(({ title }) => title === action.scene));
      case "next":
        return guide === undefined || guide.isFinished ? this.#begin(guide?.sequel ?? SCENES[0]) : guide.next();
      case "follow":
        return this.cluster.requests.follow(action.command);
      case "followRevocation":
        return this.cluster.revocation.followLatest();
      default:
        if (guide?.isFinished) this.#guide = undefined;
        return (this.#guide ?? this.cluster).perform(action);
    }
  }

  async report(): Promise<Report> {
    await this.cluster.refresh();
    const { cluster } = this;
    return {
      outlook: outlookOf(cluster),
      guide: this.#guide?.card() ?? NO_SCENE,
      nodes: cluster.nodes.map((node) => nodeCard(cluster, node)),
      network: networkCard(cluster),
      clients: cluster.clients.map((client) => clientRow(cluster, client)),
      writes: cluster.ledger.writes,
      views: cluster.views.instances.map((instance) => viewCard(cluster, instance)),
      request: cluster.requests.card(),
      revocation: cluster.revocation.card(),
    };
  }

  /** A node that has often failed waits up to minutes for its admission, so a scene gets a new cluster. */
  #begin(scene: Scene | undefined): void {
    this.cluster.close();
    this.cluster = new Cluster(scene?.working);
    this.#guide = scene && new Guide(scene, this.cluster);
  }
}
