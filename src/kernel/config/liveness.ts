/**
 * Records when each peer last sent a message, and whether its connections are up. The failure detector
 * (`suspicions.ts`) works from these facts. They are recorded per *incarnation*, the random id of a node's data, so a
 * peer that has lost its disk counts as a new peer.
 * @module
 */
import { findById, type Identity, type Incarnation, type NodeId, sameIdentity } from "../protocol/view.ts";

interface Peer {
  /** The incarnation that was last seen, on the inbound or the outbound connection. */
  incarnation: Incarnation | undefined;
  /** When the last message of this incarnation arrived. */
  lastContactAt: number | undefined;
  /** Silence before this time does not count. */
  graceFrom: number;
  /** The peer's address refuses connections, so its process is gone. */
  refused: boolean;
  /** The peer has reported that it cannot work as primary. While set, its messages do not update `lastContactAt`. */
  impaired: boolean;
  /** For a replaced incarnation: when its messages began to arrive again while its successor was silent. */
  backSince: number | undefined;
}

export class Liveness {
  readonly #peers: Map<NodeId, Peer> = new Map();
  /**
   * Incarnations that a view has replaced. Their last messages may arrive long after they died, so such a message does
   * not prove that the successor is dead. A node that restarts on its old data rejoins as a learner.
   */
  readonly #replaced: Map<NodeId, Peer> = new Map();
  /**
   * The incarnation that answered on each open outbound connection. A connection can outlast a view that replaces that
   * incarnation.
   */
  readonly #linked: Map<NodeId, Incarnation> = new Map();
  /** When each outbound connection was lost. */
  readonly #unlinkedSince: Map<NodeId, number> = new Map();
  /** The incarnation that dialed each open inbound connection. */
  readonly #listening: Map<NodeId, Incarnation> = new Map();
  readonly #startedAt: number;
  readonly #suspectMs: number;

  constructor(now: number, suspectMs: number) {
    this.#startedAt = now;
    this.#suspectMs = suspectMs;
  }

  linkUp(peer: Identity): void {
    this.#linked.set(peer.id, peer.incarnation);
    this.#observe(peer).refused = false;
  }

  linkDown(id: NodeId, refused: boolean, now: number): void {
    if (this.#linked.delete(id)) this.#unlinkedSince.set(id, now);
    for (const state of this.#incarnations(id)) {
      state.refused ||= refused;
      state.backSince = undefined;
    }
  }

  inboundUp(peer: Identity): void {
    this.#observe(peer);
    this.#listening.set(peer.id, peer.incarnation);
  }

  inboundDown(id: NodeId): void {
    this.#listening.delete(id);
  }

  recordContact(from: Identity, now: number): void {
    if (this.#hasComeBack(from, now)) this.#swapWithReplaced(from.id);
    const state = this.#observe(from);
    if (!state.impaired) state.lastContactAt = now;
  }

  setImpaired(from: Identity, impaired: boolean): void {
    this.#observe(from).impaired = impaired;
  }

  /**
   * Call for each newer view. It clears the `impaired` flags, which describe only the old primary. It also forgets
   * incarnations that differ from the view's: such an incarnation may be outdated, so it counts as a restart only if it
   * is seen again.
   */
  newView(previous: readonly Identity[], acceptors: readonly Identity[]): void {
    for (const peer of this.#peers.values()) peer.impaired = false;
    for (const acceptor of acceptors) {
      this.#recordInView(acceptor, findById(previous, acceptor.id)?.incarnation);
      if (!this.hasReturned(acceptor)) continue;
      const state = this.#peer(acceptor.id);
      state.incarnation = undefined;
      state.lastContactAt = undefined;
    }
  }

  /** Restarts the count of a peer's silence. */
  grace(id: NodeId, now: number): void {
    const state = this.#peer(id);
    state.graceFrom = Math.max(state.graceFrom, now);
  }

  /** Milliseconds since the peer's last message, or since `grace` if that is later. */
  silence(node: Identity, now: number): number {
    const state = this.#stateOf(node);
    const lastContactAt = state.incarnation === node.incarnation ? state.lastContactAt : undefined;
    return now - Math.max(lastContactAt ?? this.#startedAt, state.graceFrom);
  }

  /** When the last message of exactly this incarnation arrived; `undefined` if none has since this process started. */
  lastContactAt(node: Identity): number | undefined {
    const state = this.#stateOf(node);
    return state.incarnation === node.incarnation ? state.lastContactAt : undefined;
  }

  /** Whether the outbound connection is open, to any incarnation. */
  isLinked(id: NodeId): boolean {
    return this.#linked.has(id);
  }

  /**
   * Whether the outbound connection was open within `suspectMs`. A peer that cannot be reached is useless, even if it
   * still sends.
   */
  isReached(id: NodeId, now: number): boolean {
    return this.unlinkedFor(id, now) <= this.#suspectMs;
  }

  /** Milliseconds since the outbound connection was lost; 0 while it is open. */
  unlinkedFor(id: NodeId, now: number): number {
    return this.isLinked(id) ? 0 : now - (this.#unlinkedSince.get(id) ?? this.#startedAt);
  }

  isListening({ id, incarnation }: Identity): boolean {
    return this.#listening.get(id) === incarnation;
  }

  /**
   * Whether this incarnation's process is known to be gone: its address refuses connections, or another incarnation has
   * appeared.
   */
  isGone(node: Identity): boolean {
    const state = this.#peer(node.id);
    return state.refused || this.hasReturned(node);
  }

  /** True if the node has restarted as a different incarnation, which means that the given incarnation is dead. */
  hasReturned(node: Identity): boolean {
    const { incarnation } = this.#peer(node.id);
    return incarnation !== undefined && !sameIdentity(node, { id: node.id, incarnation });
  }

  incarnationOf(id: NodeId): Incarnation | undefined {
    return this.#peer(id).incarnation;
  }

  /**
   * True if a replaced incarnation is running again, as when a node was started on the wrong directory and then on the
   * right directory. It must answer at the node's address after its successor has been silent for `suspectMs`, and keep
   * sending for another `suspectMs`. One burst is no proof: a paused node gets a dead peer's last messages that way.
   */
  #hasComeBack({ id, incarnation }: Identity, now: number): boolean {
    const replaced = this.#replaced.get(id);
    if (replaced?.incarnation !== incarnation || this.#linked.get(id) !== incarnation) return false;
    const { lastContactAt = this.#startedAt, graceFrom } = this.#peer(id);
    if (now - Math.max(lastContactAt, graceFrom) <= this.#suspectMs) return false;
    replaced.backSince ??= now;
    return now - replaced.backSince > this.#suspectMs;
  }

  #swapWithReplaced(id: NodeId): void {
    const successor = this.#peer(id);
    this.#peers.set(id, this.#replaced.get(id) as Peer);
    if (successor.incarnation === undefined) this.#replaced.delete(id);
    else this.#replaced.set(id, successor);
  }

  /**
   * Records that a view contains this incarnation instead of `before`. The incarnation may itself have been replaced
   * earlier.
   */
  #recordInView({ id, incarnation }: Identity, before: Incarnation | undefined): void {
    const found = this.#replaced.get(id);
    if (found?.incarnation === incarnation) {
      this.#peers.set(id, found);
      this.#replaced.delete(id);
    }
    if (before !== undefined && before !== incarnation) {
      this.#replaced.set(id, { ...this.#unseen(), incarnation: before });
    }
  }

  #observe(peer: Identity): Peer {
    const state = this.#stateOf(peer);
    if (state.incarnation !== peer.incarnation) {
      state.incarnation = peer.incarnation;
      state.lastContactAt = undefined;
      state.refused = false;
      state.impaired = false;
    }
    return state;
  }

  /** Returns this incarnation's state if it has been replaced, and otherwise the state of the latest incarnation. */
  #stateOf({ id, incarnation }: Identity): Peer {
    const replaced = this.#replaced.get(id);
    return replaced?.incarnation === incarnation ? replaced : this.#peer(id);
  }

  /** The current and the replaced incarnation. They share one outbound connection, so its loss applies to both. */
  #incarnations(id: NodeId): readonly Peer[] {
    const replaced = this.#replaced.get(id);
    return replaced === undefined ? [this.#peer(id)] : [this.#peer(id), replaced];
  }

  #peer(id: NodeId): Peer {
    let state = this.#peers.get(id);
    if (state === undefined) {
      state = this.#unseen();
      this.#peers.set(id, state);
    }
    return state;
  }

  #unseen(): Peer {
    return {
      incarnation: undefined,
      lastContactAt: undefined,
      graceFrom: this.#startedAt,
      refused: false,
      impaired: false,
      backSince: undefined,
    };
  }
}
