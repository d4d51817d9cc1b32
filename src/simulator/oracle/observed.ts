/**
 * The read-only interfaces through which the oracle inspects cores, states and clients.
 * @module
 */
import type { Ballot } from "../../protocol/ballot.ts";
import type { Entry } from "../../protocol/entry.ts";
import type { MachineAbility, MachineVersion } from "../../protocol/machine.ts";
import type { View, Viewstamp } from "../../protocol/view.ts";

/** A session in a replicated state, to look at only. */
export interface ObservedSession {
  readonly opened: Viewstamp;
  readonly ttlMs: number;
  readonly lastNumber: number;
  readonly acknowledgedThrough: number;
  /** Of the numbers after those acknowledged, in their order. */
  readonly replies: readonly Uint8Array[];
}

/** A replicated state, to look at only. */
export interface ObservedState {
  readonly hash: number;
  /** Replicated time. */
  readonly time: number;
  readonly sessions: Iterable<ObservedSession> & { readonly size: number };
  query(body: Uint8Array): Uint8Array;
  readonly machine: {
    readonly versions: readonly MachineVersion[];
    readonly able: readonly MachineAbility[];
    outstanding(session: string): readonly Uint8Array[];
    nextDeadline(): number | undefined;
  };
  /** The state now; it stays usable while the state changes, and must be drained. */
  snapshot(): Iterator<Uint8Array>;
}

/** A whole copy of the state, restored. */
export interface ObservedBackup {
  readonly at: Viewstamp;
  /** What was committed when it was asked for. */
  readonly askedThrough: number;
  /** Of its bytes. */
  readonly digest: number;
  readonly state: ObservedState;
}

/** A core, to look at only. */
export interface ObservedCore {
  readonly view: View | undefined;
  readonly role: "primary" | "backup" | "learner" | "none";
  readonly activeVid: number | undefined;
  /** What it remembers of the instance after its view. */
  readonly config?:
    | { readonly acceptor: { readonly instance: number; readonly promised: Ballot | undefined } }
    | undefined;
  /** It knows that it has diverged. */
  readonly differs?: boolean;
  /** The index of the newest served result that it knows. */
  readonly servedThrough?: number | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly state: ObservedState;
  readonly log: {
    readonly base: Viewstamp;
    /** The last seqno. */
    readonly end: number;
    /** @throws if it holds no such entry: ask by `entryIn` */
    entry(seqno: number): Entry | undefined;
  };
}

/** Where a node stood after a step. */
export interface Position {
  readonly view: View | undefined;
  readonly activeVid: number | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly base: number;
  readonly end: number;
}

/** A view put forward under a ballot that nobody has seen before. */
export interface Proposal {
  readonly instance: number;
  readonly ballot: Ballot;
  readonly value: View;
  readonly key: string;
  /** No earlier ballot of this instance had this value: it was made, not adopted. */
  readonly isNew: boolean;
}
