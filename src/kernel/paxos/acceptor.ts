/**
 * Implements the acceptor of single-decree Paxos (Lamport, "Paxos Made Simple", 2001). Each instance of Paxos chooses
 * one view of the cluster. The caller makes each change durable before it sends the answer.
 *
 * Invariant: it accepts nothing under a ballot below its promise.
 * @module
 */
import { type AcceptedValue, type Ballot, compareBallots } from "../protocol/ballot.ts";
import type { View } from "../protocol/view.ts";

export class Acceptor {
  /** The Paxos instance that this acceptor votes in. */
  readonly instance: number;
  #promised: Ballot | undefined;
  #accepted: AcceptedValue | undefined;

  constructor(instance: number, promised?: Ballot, accepted?: AcceptedValue) {
    this.instance = instance;
    this.#promised = promised;
    this.#accepted = accepted;
  }

  get promised(): Ballot | undefined {
    return this.#promised;
  }

  get accepted(): AcceptedValue | undefined {
    return this.#accepted;
  }

  /** The highest round promised, or 0. A new proposer must choose a higher round. */
  get round(): number {
    return this.#promised?.round ?? 0;
  }

  /** Promises to accept nothing below `ballot`. Returns `false` if a higher ballot is already promised. */
  prepare(ballot: Ballot): boolean {
    if (this.#isBelowPromise(ballot)) return false;
    this.#promised = ballot;
    return true;
  }

  /** Accepts `value`, which implies a promise of `ballot`. Returns `false` if a higher ballot is already promised. */
  accept(ballot: Ballot, value: View): boolean {
    if (this.#isBelowPromise(ballot)) return false;
    this.#promised = ballot;
    // A ballot has one value, so a repeated accept changes nothing.
    if (this.#accepted === undefined || compareBallots(this.#accepted.ballot, ballot) !== 0) {
      this.#accepted = { ballot, value };
    }
    return true;
  }

  #isBelowPromise(ballot: Ballot): boolean {
    return this.#promised !== undefined && compareBallots(ballot, this.#promised) < 0;
  }
}
