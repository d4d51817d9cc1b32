/**
 * Answers readiness probes: would a request through this node be served? The answer comes from what the node has
 * received recently, so a probe causes no traffic between nodes. It is advice for load balancers, and never affects the
 * protocol.
 * @module
 */
import type { NodeStatus } from "../protocol/client-messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { NodeId } from "../protocol/view.ts";
import type { CoreEvent } from "../rsm/events.ts";

type Options = Pick<CoreOptions, "heartbeatMs" | "suspectMs" | "minCopies">;

interface Peer {
  lastContactAt: number;
  /** `refused` means that nothing listens at the peer's address. */
  link: "up" | "down" | "refused";
  /** The peer's last heartbeat reported that it cannot serve. */
  isImpaired: boolean;
}

export class Readiness {
  readonly #options: Options;
  readonly #peers: Map<NodeId, Peer> = new Map();
  #isStopping = false;

  constructor(options: Options) {
    this.#options = options;
  }

  stepped(event: CoreEvent, now: number): void {
    if (event.type === "message") {
      const peer = this.#peer(event.from.id);
      peer.lastContactAt = now;
      if (event.message.type === "heartbeat") peer.isImpaired = event.message.impaired;
    } else if (event.type === "linkUp") this.#peer(event.peer.id).link = "up";
    else if (event.type === "linkDown") this.#peer(event.id).link = event.refused ? "refused" : "down";
    else if (event.type === "stop") this.#isStopping = true;
  }

  /** Returns why the node is not ready, or `undefined`. Anyone may read the text, so it reveals only node ids. */
  obstacle(status: NodeStatus, uncommittedSince: number | undefined, now: number): string | undefined {
    const { heartbeatMs, suspectMs, minCopies } = this.#options;
    if (this.#isStopping) return "this node is stopping";
    if (status.divergence?.repaired === false) return "this node computes other results than the cluster served";
    const obstacle = this.#obstacleOfRole(status, now);
    if (obstacle !== undefined) return obstacle;
    // A backup gets no messages from other backups, so it assumes that they are up unless their ports refuse
    // connections.
    const isUp = (id: NodeId): boolean =>
      id === status.id || (status.role === "primary" ? this.#isInContact(id, now) : this.#peer(id).link !== "refused");
    const up = status.members.filter(({ id }) => isUp(id)).length;
    if (up < minCopies) return `a write needs ${minCopies} replicas, and this node reaches only ${up}`;
    // A backup may learn of a commit one heartbeat late.
    if (now - (uncommittedSince ?? now) > suspectMs + heartbeatMs) return "writes are not being committed";
    return undefined;
  }

  #obstacleOfRole({ id, role, active, primary, acceptors }: NodeStatus, now: number): string | undefined {
    if (role === "none")
      return "this node has not joined a cluster yet; a new cluster starts once all of its nodes are up";
    if (role === "learner") return "this node is not a member of the current view; it is catching up or was removed";
    if (role === "primary") {
      const reachable = acceptors.filter((one) => one.id === id || this.#isInContact(one.id, now));
      if (reachable.length * 2 <= acceptors.length) return "this node is the primary, but it cannot reach a majority";
      return active ? undefined : "this node is the primary, but it waits for a view change, a backup or its disk";
    }
    if (!this.#isInContact(primary, now)) return `this node cannot reach the primary "${primary}"`;
    if (this.#peer(primary).isImpaired) return `the primary "${primary}" cannot reach a majority or write to its disk`;
    return active ? undefined : "a view change is in progress";
  }

  #isInContact(id: NodeId, now: number): boolean {
    const { lastContactAt, link } = this.#peer(id);
    return link === "up" && now - lastContactAt <= this.#options.suspectMs;
  }

  #peer(id: NodeId): Peer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = { lastContactAt: Number.NEGATIVE_INFINITY, link: "down", isImpaired: false };
      this.#peers.set(id, peer);
    }
    return peer;
  }
}
