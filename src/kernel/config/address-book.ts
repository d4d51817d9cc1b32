/**
 * Tracks which nodes belong to the cluster or may join it, and their addresses. The node uses this to decide which
 * peers to dial, and which requests to join it accepts.
 * @module
 */
import {
  compareIds,
  findById,
  type Invitation,
  type Member,
  type NodeId,
  sameIdentity,
  type View,
} from "../protocol/view.ts";
import type { NewestView } from "./newest-view.ts";
import type { Suspicions } from "./suspicions.ts";

export class AddressBook {
  readonly #newest: NewestView;
  /** The nodes of the `cluster` option. */
  readonly #cluster: readonly Invitation[];
  /** The address that each node advertised last. */
  readonly #urls: Map<NodeId, string> = new Map();
  /**
   * Nodes with an open connection to this node. This node dials each of them, so that even a removed node learns of its
   * removal.
   */
  readonly #inbound: Set<NodeId> = new Set();

  constructor(newest: NewestView, cluster: readonly Invitation[]) {
    this.#newest = newest;
    this.#cluster = cluster;
    this.#urls.set(newest.self.id, newest.self.url);
  }

  get urls(): ReadonlyMap<NodeId, string> {
    return this.#urls;
  }

  /** Whether the `cluster` option names only this node. */
  get isAlone(): boolean {
    return this.#cluster.every(({ id }) => id === this.#newest.self.id);
  }

  /** Whether a node with this id may become a member. A mistyped id must not enlarge the quorum permanently. */
  mayJoin(id: NodeId): "yes" | "barred" | "unknown" {
    const { view } = this.#newest;
    if (view === undefined) return "unknown";
    if (view.barred.includes(id)) return "barred";
    const known = findById(this.#cluster, id) ?? findById(view.acceptors, id) ?? findById(view.invited, id);
    return known === undefined ? "unknown" : "yes";
  }

  /**
   * Returns the address of a running acceptor that has `peer`'s id but a different incarnation and address. A node
   * started with a copy of this cluster's node list would otherwise be mistaken for that acceptor's replacement.
   */
  rivalOf(peer: Member, { liveness }: Suspicions, now: number): string | undefined {
    const holder = findById(this.#newest.view?.acceptors ?? [], peer.id);
    if (holder === undefined || sameIdentity(holder, peer)) return undefined;
    const url = this.#urls.get(peer.id) ?? holder.url;
    // Backups exchange no heartbeats, so only an open connection shows that the acceptor is running.
    return url !== peer.url && liveness.isReached(peer.id, now) && !liveness.isGone(holder) ? url : undefined;
  }

  /** The nodes that this node should keep a link to, each with its newest known address. */
  peers(): Invitation[] {
    const { view, self } = this.#newest;
    const found = new Map<NodeId, Invitation>();
    for (const { id, url } of [...this.#cluster, ...(view?.invited ?? []), ...(view?.acceptors ?? [])]) {
      if (id !== self.id) found.set(id, { id, url: this.#urls.get(id) ?? url });
    }
    for (const id of this.#inbound) {
      const url = this.#urls.get(id);
      if (url !== undefined && !found.has(id) && id !== self.id) found.set(id, { id, url });
    }
    return [...found.values()].sort((a, b) => compareIds(a.id, b.id));
  }

  /**
   * Records the address that a peer advertises; the next view will contain it. Returns whether `peers()` has changed.
   */
  learn(peer: Member): boolean {
    const before = findById(this.peers(), peer.id)?.url;
    this.#urls.set(peer.id, peer.url);
    this.#inbound.add(peer.id);
    return before !== peer.url;
  }

  /** Call when the peer's inbound connection closes. Returns whether `peers()` has changed. */
  forgetInbound(id: NodeId): boolean {
    const before = this.peers().length;
    this.#inbound.delete(id);
    return this.peers().length !== before;
  }

  /** The new incarnations of acceptors that have restarted with different data, by id. */
  returned(view: View, suspicions: Suspicions): Map<NodeId, Member> {
    const returned = new Map<NodeId, Member>();
    for (const acceptor of view.acceptors) {
      const incarnation = suspicions.liveness.incarnationOf(acceptor.id);
      if (incarnation === undefined || sameIdentity(acceptor, this.#newest.self)) continue;
      if (!suspicions.liveness.hasReturned(acceptor)) continue;
      returned.set(acceptor.id, { id: acceptor.id, incarnation, url: this.#urls.get(acceptor.id) ?? acceptor.url });
    }
    return returned;
  }
}
