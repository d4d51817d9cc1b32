/**
 * Tracks which acceptors have confirmed a primary's view. A linearizable answer needs a majority in a round that began
 * after the request arrived.
 * @module
 */
import { type Identity, type NodeId, quorumOf, type View } from "../../../kernel/protocol/view.ts";
import { identityKey } from "./disk-model.ts";

/** The rounds of one primary in one view. */
interface Rounds {
  /** When each round's first message was sent, in the sequence of `order`. */
  readonly begun: Map<number, number>;
  /** For each acceptor, when the newest round that it has confirmed began. */
  readonly confirmed: Map<string, number>;
}

export class Confirmations {
  #order = 0;
  /** By primary and view. */
  readonly #rounds: Map<NodeId, Rounds[]> = new Map();

  /** The next value of a counter that orders requests and rounds. */
  order(): number {
    return ++this.#order;
  }

  /** A primary has sent a `confirm`. */
  asked(from: NodeId, vid: number, round: number): void {
    const { begun } = this.#roundsOf(from, vid);
    if (!begun.has(round)) begun.set(round, ++this.#order);
  }

  /** An acceptor has confirmed that it has accepted no value for the next view. */
  confirmed(identity: Identity | undefined, to: NodeId, vid: number, round: number): void {
    const { begun, confirmed } = this.#roundsOf(to, vid);
    const order = begun.get(round);
    if (order === undefined || identity === undefined) return;
    const key = identityKey(identity);
    confirmed.set(key, Math.max(order, confirmed.get(key) ?? 0));
  }

  /** How many acceptors are missing from a majority, counting only rounds that began after `since`. */
  missing(primary: NodeId, view: View, since: number): number {
    const { confirmed } = this.#roundsOf(primary, view.vid);
    const others = view.acceptors.filter(
      (acceptor) => acceptor.id !== primary && (confirmed.get(identityKey(acceptor)) ?? 0) > since,
    );
    return Math.max(0, quorumOf(view) - others.length - 1);
  }

  #roundsOf(primary: NodeId, vid: number): Rounds {
    const views = this.#rounds.getOrInsertComputed(primary, () => []);
    return (views[vid] ??= { begun: new Map(), confirmed: new Map() });
  }
}
