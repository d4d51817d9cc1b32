/**
 * The read-only interfaces through which the oracle inspects cores and states.
 * @module
 */
import type { Ballot } from "../../../kernel/protocol/ballot.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";
import type { MachineVersion, SupportedVersions } from "../../../kernel/protocol/machine.ts";
import type { View, Viewstamp } from "../../../kernel/protocol/view.ts";
import type { FrozenSession } from "../../../kernel/rsm/state/sessions.ts";

export interface ObservedState {
  readonly hash: number;
  /** Replicated time. */
  readonly time: number;
  readonly calendarOffset?: number | undefined;
  readonly sessions: Iterable<FrozenSession> & { readonly size: number };
  query(body: Uint8Array): Uint8Array;
  readonly machine: {
    readonly versions: readonly MachineVersion[];
    readonly build: { readonly supported: readonly SupportedVersions[] };
    outstanding(session: string): readonly Uint8Array[];
    nextDeadline(calendarOffset?: number): number | undefined;
  };
  /** The current state, unaffected by later changes. The caller must drain the iterator. */
  snapshot(): Iterator<Uint8Array>;
}

/** A complete backup, restored. */
export interface ObservedBackup {
  readonly at: Viewstamp;
  /** The commit index when the backup was requested. */
  readonly askedThrough: number;
  /** The hash of its chunks. */
  readonly digest: number;
  readonly state: ObservedState;
}

export interface ObservedCore {
  readonly view: View | undefined;
  readonly role: "primary" | "backup" | "learner" | "none";
  readonly activeVid: number | undefined;
  /** The acceptor's state for the next Paxos instance. */
  readonly config?:
    | { readonly acceptor: { readonly instance: number; readonly promised: Ballot | undefined } }
    | undefined;
  /** The node knows that it has diverged. */
  readonly isDiverged?: boolean;
  /** The index of the newest served result that the node knows. */
  readonly servedThrough?: number | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly state: ObservedState;
  readonly log: {
    readonly base: Viewstamp;
    /** The last seqno. */
    readonly end: number;
    /** @throws if the log lacks the entry; `entryIn` checks first */
    entry(seqno: number): Entry | undefined;
  };
}

/** A node's view and log indexes after a step. */
export interface Position {
  readonly view: View | undefined;
  readonly activeVid: number | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly base: number;
  readonly end: number;
}

/** A view proposed under a new ballot. */
export interface Proposal {
  readonly instance: number;
  readonly ballot: Ballot;
  readonly value: View;
  readonly key: string;
  /** No earlier ballot of this instance had this value, so the proposer made it instead of adopting it. */
  readonly isNew: boolean;
}
