/**
 * Implements the proposer of single-decree Paxos for one ballot. It counts promises and acceptances, and picks the
 * value to propose. The value is the cluster's next view. The caller, `config/campaigns.ts`, sends the messages.
 *
 * Invariant: one ballot has one value. If promises report accepted values, it is the one with the highest ballot.
 * @module
 */
import { type AcceptedValue, type Ballot, compareBallots } from "../protocol/ballot.ts";
import { assert } from "../protocol/errors.ts";
import { type Identity, includesIdentity, type NodeId, quorumOf, type View } from "../protocol/view.ts";

export class Proposer {
  readonly base: View;
  readonly instance: number;
  readonly ballot: Ballot;
  /** The acceptors of `base` that have promised this ballot in phase 1. */
  readonly promised: Set<NodeId> = new Set();
  readonly accepted: Set<NodeId> = new Set();
  #highest: AcceptedValue | undefined;
  #value: View | undefined;

  constructor(base: View, ballot: Ballot) {
    this.base = base;
    this.instance = base.vid + 1;
    this.ballot = ballot;
  }

  /** The one value of this ballot, once phase 2 has begun. */
  get value(): View | undefined {
    return this.#value;
  }

  /**
   * The value with the highest ballot among the promises. It may already be chosen, so it must be proposed unchanged.
   */
  get adopted(): View | undefined {
    return this.#highest?.value;
  }

  onPromise(from: Identity, accepted: AcceptedValue | undefined): void {
    if (!includesIdentity(this.base.acceptors, from)) return;
    this.promised.add(from.id);
    if (accepted === undefined) return;
    if (this.#highest === undefined || compareBallots(accepted.ballot, this.#highest.ballot) > 0) {
      this.#highest = accepted;
    }
  }

  hasPromiseQuorum(): boolean {
    return this.promised.size >= quorumOf(this.base);
  }

  /** Begins phase 2. */
  propose(value: View): void {
    assert(this.hasPromiseQuorum(), "a value is proposed only after a majority has promised");
    assert(this.#value === undefined, "one ballot has one value");
    assert(value.vid === this.instance, "the value is a view of this instance");
    this.#value = this.adopted ?? value;
  }

  /** Returns whether a majority has now accepted the value. */
  onAccepted(from: Identity): boolean {
    if (this.#value === undefined || !includesIdentity(this.base.acceptors, from)) return false;
    this.accepted.add(from.id);
    return this.accepted.size >= quorumOf(this.base);
  }
}
