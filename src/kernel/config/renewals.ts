/**
 * Restores the Paxos vote of a node that has lost its data. Such a node restarts with a new *incarnation* (the id of
 * its data), and only the old incarnation is an acceptor. The primary proposes a view with the new incarnation, even
 * before the node has caught up. Otherwise one more failure could leave no majority, although most nodes are up.
 * @module
 */

import type { CoreOptions } from "../protocol/options.ts";
import type { Identity, Incarnation, NodeId } from "../protocol/view.ts";
import { backoffMs } from "../util/backoff.ts";
import type { NewestView } from "./newest-view.ts";
import type { Suspicions } from "./suspicions.ts";
import { timeout } from "./timeouts.ts";

/**
 * A node must be up for a while before it gets its vote back. That time doubles whenever it dies again before it has
 * become a member, but at most this many times.
 */
const MAX_DOUBLINGS = 6;

export class Renewals {
  readonly #newest: NewestView;
  readonly #suspicions: Suspicions;
  readonly #options: CoreOptions;
  /** The new incarnations that are connected, and since when. */
  #present: ReadonlyMap<Incarnation, { readonly id: NodeId; readonly since: number }> = new Map();
  /** How many renewals were proposed for each node since it was last a member. */
  readonly #times: Map<NodeId, number> = new Map();

  constructor(newest: NewestView, suspicions: Suspicions, options: CoreOptions) {
    this.#newest = newest;
    this.#suspicions = suspicions;
    this.#options = options;
  }

  /** Whether a new incarnation has been up for long enough. The primary must call this on every tick. */
  areDue(now: number): boolean {
    this.#refresh(now);
    return [...this.#present.values()].some(({ id, since }) => {
      const doublings = this.#times.get(id) ?? 0;
      return (
        now - since > backoffMs(timeout(this.#options, "renewalUptime"), doublings, { maxDoublings: MAX_DOUBLINGS })
      );
    });
  }

  /** Call when a view with the new incarnations is proposed. */
  proposed(): void {
    for (const { id } of this.#present.values()) this.#times.set(id, (this.#times.get(id) ?? 0) + 1);
  }

  #refresh(now: number): void {
    const { view, leads } = this.#newest;
    const present = new Map<Incarnation, { readonly id: NodeId; readonly since: number }>();
    const { liveness } = this.#suspicions;
    for (const acceptor of leads && view !== undefined ? view.acceptors : []) {
      const { id } = acceptor;
      const incarnation = liveness.incarnationOf(id);
      if (this.#newest.isMember(acceptor)) this.#times.delete(id);
      else if (
        incarnation !== undefined &&
        liveness.hasReturned(acceptor) &&
        this.#isConnected({ id, incarnation }, now)
      )
        present.set(incarnation, this.#present.get(incarnation) ?? { id, since: now });
    }
    this.#present = present;
  }

  #isConnected(node: Identity, now: number): boolean {
    return this.#suspicions.liveness.isLinked(node.id) && this.#suspicions.isInContact(node, now);
  }
}
