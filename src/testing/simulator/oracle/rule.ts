/**
 * A rule is a statement and a set of hooks through which it watches a run.
 * @module
 */

import type { ClientMessage, ServerMessage } from "../../../kernel/protocol/client-messages.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";
import type { PeerMessage } from "../../../kernel/protocol/messages.ts";
import type { DurableState, SnapshotInfo, StorageRecord } from "../../../kernel/protocol/storage.ts";
import type { NodeId, View, Viewstamp } from "../../../kernel/protocol/view.ts";
import type { CoreEvent } from "../../../kernel/rsm/events.ts";
import type { AppliedEntry } from "../../../kernel/rsm/state/state.ts";
import type { Facts, NodeFacts } from "./facts.ts";
import type { ObservedBackup, ObservedCore, Position, Proposal } from "./observed.ts";
import type { Recovery } from "./recovery.ts";

/**
 * The hooks of a rule. `Facts` is updated before a hook runs, except for `writing` and `asked`. A step's hooks run
 * before its effects are performed.
 */
export interface Watcher {
  /** A step has changed the core's position. `before` is `undefined` at a process's first step. */
  moved?(node: NodeFacts, core: ObservedCore, before: Position | undefined, event: CoreEvent): void;
  /** A core has decided to send an acknowledgement, which may still wait for the disk. */
  decidesToSend?(node: NodeFacts, core: ObservedCore, to: NodeId, message: Acknowledgement): void;
  /** A step has produced a record. The storage gets it at the end of the event-loop iteration. */
  records?(node: NodeFacts, core: ObservedCore, record: StorageRecord): void;
  /** A message has been sent to a peer. */
  sent?(node: NodeFacts, to: NodeId, message: PeerMessage): void;
  /** A core has processed a client's message. */
  asked?(node: NodeFacts, core: ObservedCore, client: number, message: ClientMessage): void;
  /** A core has learned that a client's connection is gone. */
  gone?(node: NodeFacts, client: number): void;
  /** A core has answered a client (the answer may still wait for the disk). */
  answered?(node: NodeFacts, core: ObservedCore, client: number, message: ServerMessage): void;
  /** All answers of a step have been seen. */
  answeredAll?(node: NodeFacts, core: ObservedCore): void;
  /** A record is being given to the storage. `node.data.written` does not include it yet. */
  writing?(node: NodeFacts, record: StorageRecord): void;
  /** The storage reports these records as durable. */
  durable?(node: NodeFacts, records: readonly StorageRecord[]): void;
  /** A storage has been opened, and its state compared with what was written. The facts are not updated yet. */
  recovering?(node: NodeFacts, state: DurableState, recovery: Recovery): void;
  /** The facts have been updated to the recovered state. */
  recovered?(node: NodeFacts, state: DurableState): void;
  /** A running node quarantines its data. */
  quarantining?(node: NodeFacts, reason: string): void;
  /** A core starts to save a snapshot of its current state. */
  saves?(node: NodeFacts, core: ObservedCore, at: Viewstamp): void;
  /** The storage has received all bytes of a snapshot, either the node's own or a transferred one. */
  snapshot?(node: NodeFacts, snapshot: SnapshotInfo, digest: number | undefined): void;
  /** `node` has proposed a value under a new ballot. */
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
  /** A node's process has started. */
  started?(node: NodeFacts): void;
  /** An operator has received a complete backup. */
  copied?(copy: ObservedBackup): void;
  /** The run has ended, after all faults were repaired. */
  ended?(): void;
}

/** Messages that are checked when the core decides on them, even if they are never sent. */
export type Acknowledgement = Extract<PeerMessage, { type: "invoked" | "confirmed" }>;

export type Violated = (text: string) => void;

/** One rule of docs/internals/invariants.md. */
export interface Rule {
  readonly number: number;
  readonly statement: string;
  watch(facts: Facts, violated: Violated): Watcher;
}
