/**
 * Defines ballots, which order the proposals of one Paxos instance.
 * @module
 */
import { compareIds, type NodeId, type View } from "./view.ts";

/** A proposer's ballot: ordered by round, then by node id. */
export interface Ballot {
  /** Starts at 1. A proposer picks a round above every round that it has seen. */
  readonly round: number;
  /** The proposer, which makes ballots of one round distinct. */
  readonly node: NodeId;
}

/** A value accepted under a ballot. */
export interface AcceptedValue {
  /** The ballot under which the value was proposed. */
  readonly ballot: Ballot;
  /** The view proposed as the next one. */
  readonly value: View;
}

export function compareBallots(a: Ballot, b: Ballot): number {
  return a.round - b.round || compareIds(a.node, b.node);
}
