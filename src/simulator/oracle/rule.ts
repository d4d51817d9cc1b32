/**
 * What the ledger sees, and what a rule is: a statement and a watcher.
 * @module
 */

import type { ClientMessage, ServerMessage } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { DurableState, SnapshotInfo, StorageRecord } from "../../protocol/storage.ts";
import type { NodeId, View, Viewstamp } from "../../protocol/view.ts";
import type { CoreEvent } from "../../rsm/events.ts";
import type { AppliedEntry } from "../../rsm/state/state.ts";
import type { Facts, NodeFacts } from "./facts.ts";
import type { ObservedBackup, ObservedCore, Position, Proposal } from "./observed.ts";
import type { Recovery } from "./recovery.ts";

/**
 * The moments that a rule may look at. The facts have taken them in before, but for `writing` and `asked`. A step's effects
 * are performed after it was seen.
 */
export interface Watcher {
  /** A core's step has moved it: since its last position, which is `undefined` at the first step of a life. */
  moved?(node: NodeFacts, core: ObservedCore, before: Position | undefined, event: CoreEvent): void;
  /** A core has decided to send this; it leaves when the disk allows. Only what it promises or confirms. */
  decidesToSend?(node: NodeFacts, core: ObservedCore, to: NodeId, message: Acknowledgement): void;
  /** A core's step has made a record, which the storage is given at the end of the turn. */
  records?(node: NodeFacts, core: ObservedCore, record: StorageRecord): void;
  /** A message has left for a peer. */
  sent?(node: NodeFacts, to: NodeId, message: PeerMessage): void;
  /** A client's message has been taken by a core. */
  asked?(node: NodeFacts, core: ObservedCore, client: number, message: ClientMessage): void;
  /** A core has learned that a client's connection is gone. */
  gone?(node: NodeFacts, client: number): void;
  /** A core has answered a client (the answer may still wait for the disk). */
  answered?(node: NodeFacts, core: ObservedCore, client: number, message: ServerMessage): void;
  /** All answers of a step have been seen. */
  answeredAll?(node: NodeFacts, core: ObservedCore): void;
  /** A record is given to the storage: `node.data.written` is what was given before it. */
  writing?(node: NodeFacts, record: StorageRecord): void;
  /** The storage says that they are durable. */
  durable?(node: NodeFacts, records: readonly StorageRecord[]): void;
  /** A storage was opened, and this is what it says compared with what it was given. The facts follow it afterwards. */
  recovering?(node: NodeFacts, state: DurableState, recovery: Recovery): void;
  /** The facts have followed. */
  recovered?(node: NodeFacts, state: DurableState): void;
  /** A running node sets its data aside. */
  quarantining?(node: NodeFacts, reason: string): void;
  /** A core begins to save a snapshot of its state as it is. */
  saves?(node: NodeFacts, core: ObservedCore, at: Viewstamp): void;
  /** All bytes of a snapshot have been given to the storage, its own or one that it received. */
  snapshot?(node: NodeFacts, snapshot: SnapshotInfo, digest: number | undefined): void;
  /** A value was put forward under a new ballot, by the node that the ballot names. */
  proposed?(node: NodeFacts, proposal: Proposal): void;
  /** A view was chosen: a majority of its predecessor's acceptors has accepted it durably under one ballot. */
  chosen?(view: View): void;
  /** A majority has accepted another view than the one chosen before. */
  alsoChosen?(view: View): void;
  /** A view was activated by its primary. */
  activated?(node: NodeFacts, core: ObservedCore, view: View): void;
  /** The entries `(from, through]` are committed, by a primary in its view. */
  committed?(node: NodeFacts, view: View, from: number, through: number): void;
  /** The oracle has executed a committed entry on its own replica. */
  applied?(entry: Entry, result: AppliedEntry): void;
  /** A process began a life. */
  started?(node: NodeFacts): void;
  /** Somebody has a whole copy of the state. */
  copied?(copy: ObservedBackup): void;
  /** The run is over and healed. */
  ended?(): void;
}

/** What a core may say and must not, whether it leaves or not. */
export type Acknowledgement = Extract<PeerMessage, { type: "invoked" | "confirmed" }>;

export type Violated = (text: string) => void;

/** One rule of docs/internals/invariants.md. */
export interface Rule {
  readonly number: number;
  readonly statement: string;
  watch(facts: Facts, violated: Violated): Watcher;
}
