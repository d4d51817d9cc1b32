/**
 * The types of the lock model: its requests and grants, and the messages that it decodes.
 * @module
 */

export type Mode = "exclusive" | "shared";

/** Requests that are granted together. */
export interface Group {
  readonly session: string;
  readonly xid: number;
  readonly names: readonly string[];
}

export interface LockRequest {
  readonly session: string;
  readonly xid: number;
  readonly mode: Mode;
  /** An `ifAvailable` request, which waits only for the answer of clients that cache the lock. */
  readonly probes: boolean;
  /** For a `steal` request, since when it has waited for the answer of clients that cache the lock. */
  readonly stealsSince: number | undefined;
  /** The permits of a semaphore; 0 for a lock. */
  readonly permits: number;
  /** The lock delay that applies if the session is lost. */
  readonly delayMs: number;
  readonly group: Group | undefined;
}

/** Tokens from the first through the last. */
export interface Block {
  readonly first: bigint;
  readonly last: bigint;
}

export interface ModelGrant extends LockRequest {
  readonly token: bigint;
  /** The tokens that its client may use, including refills. */
  readonly blocks: Block[];
  /** Its client caches the lock, and may not be using it. */
  readonly isKept: boolean;
  state: "held" | "stolen" | "over";
  /** Whether its client was notified to release the cached lock, or to report its uses at once. */
  told: "nothing" | "revoke" | "answer";
}

/** One lock as clients were told. */
export interface ModelLock {
  readonly name: string;
  holders: ModelGrant[];
  queue: LockRequest[];
  /** Queued requests whose client wants to know whether they wait for a use. */
  inquiring: LockRequest[];
  /** Declined requests whose client has not acknowledged that yet. */
  declined: LockRequest[];
  /** Stolen grants whose client has not acknowledged that yet. */
  preempted: ModelGrant[];
  /** Every grant so far, in order. */
  readonly history: ModelGrant[];
  /** No token above this one was given out. */
  issuedThrough: bigint | undefined;
  /** The replicated time at which a lock delay ends. The delay lasts until a tick has reached it. */
  delayedUntil: number | undefined;
}

export interface GrantEvent {
  readonly lock: ModelLock;
  readonly grant: ModelGrant;
  /** The other holders at that moment. */
  readonly beside: readonly ModelGrant[];
  /** A request that was ahead in the queue. */
  readonly overtaken: LockRequest | undefined;
  /** The greatest token that was issued for this lock before. */
  readonly before: bigint | undefined;
  /** The grant was for a request that was not in the queue. */
  readonly isUnasked: boolean;
  /** How much of a lock delay was still left. */
  readonly tooEarlyMs: number;
}

/** What one entry did. */
export interface LockStep {
  /** For a commit: whether all its locks were held before it. */
  readonly wereHeld?: boolean;
  readonly grants: readonly GrantEvent[];
  /** Further tokens for cached grants, each with the greatest token issued before. */
  readonly refills: readonly (Block & { readonly name: string; readonly before: bigint | undefined })[];
  /** A reply or notification that contradicts the model. */
  readonly fault: string | undefined;
  /** A steal that has waited too long. */
  readonly stuck: string | undefined;
  /** The locks in which anything changed. */
  readonly touched: ReadonlySet<ModelLock>;
  /** The session that this entry ended. */
  readonly ended: string | undefined;
}

export interface LockInput {
  readonly name: string;
  readonly xid: number;
  readonly mode?: Mode;
  readonly how?: "wait" | "ifAvailable" | "steal";
  readonly token?: bigint;
  readonly uses?: readonly { readonly xid: number; readonly token: bigint; readonly mode: Mode }[];
  readonly permits?: number;
  readonly delayMs?: number;
}

export interface GroupInput extends Omit<LockInput, "name"> {
  readonly names: readonly string[];
}

export interface GroupAnswer {
  readonly status: string;
  readonly blocks?: readonly (Omit<Answer, "status"> | null)[];
}

export interface Answer {
  readonly status: string;
  readonly token?: bigint;
  readonly keep?: number;
}

export interface Outstanding {
  readonly type: "revoke" | "declined" | "stolen";
  readonly name: string;
  readonly xid: number;
  readonly answer: boolean;
}

export interface LockNotice {
  readonly type: string;
  readonly name: string;
  readonly xid: number;
  readonly token: bigint;
  readonly keep?: number;
  readonly answer?: boolean;
}
