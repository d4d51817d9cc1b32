/**
 * Who has confirmed a primary's view, in which rounds: an answer that was confirmed needs a majority, in a round begun after
 * it was asked for.
 * @module
 */
import { type Identity, type NodeId, quorumOf, type View } from "../../protocol/view.ts";
import { identityKey } from "./disk-model.ts";

/** Of one primary in one view. */
interface Rounds {
  /** By round: when it began, at the latest. */
  readonly begun: Map<number, number>;
  /** By acceptor: when the newest round began that it has confirmed. */
  readonly confirmed: Map<string, number>;
}

export class Confirmations {
  #order = 0;
  /** By primary and view. */
  readonly #rounds: Map<NodeId, Rounds[]> = new Map();

  /** The moment of a question. */
  order(): number {
    return ++this.#order;
  }

  /** A primary's question has left. */
  asked(from: NodeId, vid: number, round: number): void {
    const { begun } = this.#roundsOf(from, vid);
    if (!begun.has(round)) begun.set(round, ++this.#order);
  }

  /** An acceptor that has accepted nothing for the next view says so to a primary. */
  confirmed(identity: Identity | undefined, to: NodeId, vid: number, round: number): void {
    const { begun, confirmed } = this.#roundsOf(to, vid);
    const order = begun.get(round);
    if (order === undefined || identity === undefined) return;
    const key = identityKey(identity);
    confirmed.set(key, Math.max(order, confirmed.get(key) ?? 0));
  }

  /** How many are missing to a majority that has confirmed this view of its primary since a moment. */
  missing(primary: NodeId, view: View, since: number): number {
    const { confirmed } = this.#roundsOf(primary, view.vid);
    const others = view.acceptors.filter(
      (acceptor) => acceptor.id !== primary && (confirmed.get(identityKey(acceptor)) ?? 0) > since,
    );
    return Math.max(0, quorumOf(view) - others.length - 1);
  }

  #roundsOf(primary: NodeId, vid: number): Rounds {
    let views = this.#rounds.get(primary);
    if (views === undefined) this.#rounds.set(primary, (views = []));
    return (views[vid] ??= { begun: new Map(), confirmed: new Map() });
  }
}
