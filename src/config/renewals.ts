/**
 * Acceptors that have come back without their data while they were no members. A view that counts their new life gives them back
 * their vote, long before they are caught up: else the next that fails could leave no majority, though all of them run.
 * @module
 */

import type { CoreOptions } from "../protocol/options.ts";
import type { Identity, Incarnation, NodeId } from "../protocol/view.ts";
import { backoffMs } from "../util/backoff.ts";
import type { NewestView } from "./newest-view.ts";
import type { Suspicions } from "./suspicions.ts";

/**
 * In `suspectMs`: who lives for less, as two processes under one id do, each in turn, would have views made for ever; and who is
 * caught up within that is counted as a member.
 */
const STEADY_AFTER = 4;

/** Each time that one has died again before it was a member it has to live twice as long, so often. */
const MAX_DOUBLINGS = 6;

export class Renewals {
  readonly #newest: NewestView;
  readonly #suspicions: Suspicions;
  readonly #options: CoreOptions;
  /** Who is here now, and since when. */
  #present: ReadonlyMap<Incarnation, { readonly id: NodeId; readonly since: number }> = new Map();
  /** How often a view was made for the sake of this node, since it was a member. */
  readonly #times: Map<NodeId, number> = new Map();

  constructor(newest: NewestView, suspicions: Suspicions, options: CoreOptions) {
    this.#newest = newest;
    this.#suspicions = suspicions;
    this.#options = options;
  }

  /** Whether one of them has lived for long enough. To be asked all the while by the primary. */
  areDue(now: number): boolean {
    this.#look(now);
    return [...this.#present.values()].some(({ id, since }) => {
      const doublings = this.#times.get(id) ?? 0;
      return (
        now - since > backoffMs(STEADY_AFTER * this.#options.suspectMs, doublings, { maxDoublings: MAX_DOUBLINGS })
      );
    });
  }

  /** A view is proposed that counts them. */
  proposed(): void {
    for (const { id } of this.#present.values()) this.#times.set(id, (this.#times.get(id) ?? 0) + 1);
  }

  #look(now: number): void {
    const { view, leads } = this.#newest;
    const present = new Map<Incarnation, { readonly id: NodeId; readonly since: number }>();
    const { liveness } = this.#suspicions;
    for (const acceptor of leads && view !== undefined ? view.acceptors : []) {
      const { id } = acceptor;
      const incarnation = liveness.incarnationOf(id);
      if (this.#newest.isMember(acceptor)) this.#times.delete(id);
      else if (incarnation !== undefined && liveness.hasReturned(acceptor) && this.#isHere({ id, incarnation }, now))
        present.set(incarnation, this.#present.get(incarnation) ?? { id, since: now });
    }
    this.#present = present;
  }

  #isHere(who: Identity, now: number): boolean {
    return this.#suspicions.liveness.isLinked(who.id) && this.#suspicions.hears(who, now);
  }
}
