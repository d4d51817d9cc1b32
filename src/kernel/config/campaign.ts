/**
 * A *campaign* is one attempt of this node to have Paxos choose the next view, under one ballot. This file defines its
 * state, and `campaigns.ts` drives it.
 * @module
 */
import type { Proposer } from "../paxos/proposer.ts";
import type { PeerMessage } from "../protocol/messages.ts";
import type { Intent } from "./next-view.ts";

export interface Campaign {
  readonly intent: Intent;
  readonly proposer: Proposer;
  /**
   * The number of the disk write that stores this node's own promise or acceptance. That vote counts only once the
   * write is durable, and this field is then reset to 0.
   */
  ownWrite: number;
  /** The `prepare` or `accept` that is resent to acceptors that have not answered. */
  message: PeerMessage;
  sentAt: number;
  /** The time at which a majority had promised. */
  quorumAt: number | undefined;
}
