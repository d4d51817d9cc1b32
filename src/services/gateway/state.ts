/**
 * The replicated state of the HTTP API: leases, and the answers that are stored under idempotency keys. Records are
 * replaced and never changed, because a snapshot may be reading them.
 * @module
 */

import type { StateRestoration } from "../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../kernel/protocol/session.ts";
import { firstEntry, VersionedMap } from "../../kernel/util/versioned-map.ts";

/** An HTTP request that waits for a lease, and the session of the node that serves it. */
export interface Waiter {
  readonly session: SessionId;
  readonly ticket: string;
}

/**
 * A lease has waiters until one of them collects the grant. Invariant: it has waiters or `expiresAt`, so it always
 * ends.
 */
export interface Lease {
  readonly id: string;
  /** The session under which the other machines know the lease. It is not in the session table. */
  readonly session: SessionId;
  readonly subject: string;
  readonly ttlMs: number;
  /** Whether the request queues until the lock is free. */
  readonly waits: boolean;
  /** Set once the lock is granted. A lease without a lock has none. */
  readonly token?: bigint | undefined;
  /** Its session has ended before a waiter collected a grant. The record stays until the waiters have been notified. */
  readonly hasFailed?: boolean | undefined;
  readonly waiters: readonly Waiter[];
  readonly expiresAt?: number | undefined;
  /** The id of the `Answer` that is pending for this lease. */
  readonly answer?: string | undefined;
}

/** What is known under an idempotency key: a reply until `expiresAt`, or the lease that the request still waits for. */
export interface Answer {
  readonly id: string;
  readonly subject: string;
  readonly fingerprint: string;
  readonly reply?: Uint8Array | undefined;
  readonly expiresAt?: number | undefined;
  readonly lease?: string | undefined;
}

type Due = readonly [time: number, kind: "lease" | "answer", id: string];

/** The fixed limits for keys without a budget, which is all keys in version 1. */
const MAX_ANSWER_BYTES = 64 * 1024 * 1024;
const MAX_SUBJECT_BYTES = 32 * 1024 * 1024;
/**
 * Subjects below their share may exceed the budget, until the total is this many times the budget. Reaching that takes
 * eleven greedy subjects in a row.
 */
const MAX_BUDGETS = 3;
const ANSWER_OVERHEAD_BYTES = 320;
/** What an answer takes beyond its weight. The weight decides replies, so it cannot change. */
const ANSWER_INDEX_BYTES = 320;
const SLICE_BYTES = 32 * 1024;

export class GatewayState {
  readonly leases: VersionedMap<string, Lease> = new VersionedMap();
  readonly answers: VersionedMap<string, Answer> = new VersionedMap();
  /** All the time in which nobody could renew or retry. Each `expiresAt` is behind replicated time by this much. */
  pausedMs = 0;
  // The other fields are derived from `leases` and `answers`.
  readonly #due: VersionedMap<Due, true> = new VersionedMap(compareDue);
  readonly #leaseIds: Map<SessionId, string> = new Map();
  readonly #awaited: Map<SessionId, Set<string>> = new Map();
  readonly #subjectBytes: Map<string, number> = new Map();
  #answerBytes = 0;
  #leaseBytes = 0;
  /** Cached, because the deadline is read after every step. */
  #next: Due | undefined;

  /** The record that expires first. */
  get next(): Due | undefined {
    return this.#next;
  }

  /** The replicated time at which it does. */
  get deadline(): number | undefined {
    return this.#next && this.#next[0] + this.pausedMs;
  }

  get leaseBytes(): number {
    return this.#leaseBytes;
  }

  /** The estimated memory of the whole state. */
  get bytes(): number {
    return this.#leaseBytes + this.#answerBytes + this.answers.size * ANSWER_INDEX_BYTES;
  }

  leaseOf(session: SessionId): Lease | undefined {
    const id = this.#leaseIds.get(session);
    return id === undefined ? undefined : this.leases.get(id);
  }

  /** The ids of the leases that a node's session waits for. Sorted, so that a restored replica gives the same order. */
  awaitedBy(session: SessionId): string[] {
    return [...(this.#awaited.get(session) ?? [])].sort();
  }

  /** Once the budget is used up, only a subject that holds less than an equal share of it may store more. */
  hasCapacityFor(subject: string, budgetBytes: number | undefined): boolean {
    const total = this.#answerBytes;
    const own = this.#subjectBytes.get(subject) ?? 0;
    if (budgetBytes === undefined) return total < MAX_ANSWER_BYTES && own < MAX_SUBJECT_BYTES;
    return total < budgetBytes || (own * this.#subjectBytes.size < budgetBytes && total < MAX_BUDGETS * budgetBytes);
  }

  putLease(lease: Lease): void {
    const { id, session, waiters, expiresAt } = lease;
    this.deleteLease(id);
    this.leases.set(id, lease);
    this.#leaseBytes += memoryOf(lease);
    this.#leaseIds.set(session, id);
    for (const waiter of waiters) this.#awaited.getOrInsertComputed(waiter.session, () => new Set()).add(id);
    if (expiresAt !== undefined) this.#schedule([expiresAt, "lease", id], true);
  }

  deleteLease(id: string): void {
    const lease = this.leases.get(id);
    if (lease === undefined) return;
    this.leases.delete(id);
    this.#leaseBytes -= memoryOf(lease);
    this.#leaseIds.delete(lease.session);
    for (const { session } of lease.waiters) {
      const ids = this.#awaited.get(session);
      if (ids?.delete(id) === true && ids.size === 0) this.#awaited.delete(session);
    }
    if (lease.expiresAt !== undefined) this.#schedule([lease.expiresAt, "lease", id], false);
  }

  putAnswer(answer: Answer): void {
    this.deleteAnswer(answer.id);
    this.answers.set(answer.id, answer);
    this.#count(answer.subject, weightOf(answer));
    if (answer.expiresAt !== undefined) this.#schedule([answer.expiresAt, "answer", answer.id], true);
  }

  deleteAnswer(id: string): void {
    const answer = this.answers.get(id);
    if (answer === undefined) return;
    this.answers.delete(id);
    this.#count(answer.subject, -weightOf(answer));
    if (answer.expiresAt !== undefined) this.#schedule([answer.expiresAt, "answer", id], false);
  }

  #count(subject: string, bytes: number): void {
    const total = (this.#subjectBytes.get(subject) ?? 0) + bytes;
    if (total === 0) this.#subjectBytes.delete(subject);
    else this.#subjectBytes.set(subject, total);
    this.#answerBytes += bytes;
  }

  #schedule(due: Due, isAdded: boolean): void {
    if (isAdded) this.#due.set(due, true);
    else this.#due.delete(due);
    this.#next = firstEntry(this.#due)?.[0];
  }
}

export function answerId({
  subject,
  key,
}: {
  readonly subject: string;
  readonly key?: { readonly name: string } | undefined;
}): string {
  return `${subject.length}:${subject}${key?.name}`;
}

function compareDue([time, kind, id]: Due, [otherTime, otherKind, otherId]: Due): number {
  if (time !== otherTime) return time - otherTime;
  if (kind !== otherKind) return kind < otherKind ? -1 : 1;
  return id < otherId ? -1 : id > otherId ? 1 : 0;
}

function memoryOf({ id, subject, waiters }: Lease): number {
  return 640 + 2 * (id.length + subject.length) + 200 * waiters.length;
}

function weightOf({ id, reply }: Answer): number {
  return ANSWER_OVERHEAD_BYTES + 2 * id.length + (reply?.length ?? 0);
}

interface Slice {
  readonly leases: Lease[];
  readonly answers: Answer[];
  /** In the first slice, unless it is 0. */
  readonly pausedMs?: number;
}

export function* slicesOf(state: GatewayState): Generator<Slice, void> {
  const leases = state.leases.snapshot();
  const answers = state.answers.snapshot();
  const { pausedMs } = state;
  let slice: Slice = { leases: [], answers: [], ...(pausedMs > 0 && { pausedMs }) };
  let bytes = 0;
  function* added(weight: number): Generator<Slice, void> {
    bytes += weight;
    if (bytes < SLICE_BYTES) return;
    yield slice;
    slice = { leases: [], answers: [] };
    bytes = 0;
  }
  for (const [, lease] of leases) {
    slice.leases.push(lease);
    yield* added(256 + 64 * lease.waiters.length);
  }
  for (const [, answer] of answers) {
    slice.answers.push(answer);
    yield* added(weightOf(answer));
  }
  yield slice;
}

export function restoration(): StateRestoration<GatewayState> {
  const state = new GatewayState();
  return {
    chunk(value) {
      const { leases, answers, pausedMs = 0 } = value as Slice;
      state.pausedMs += pausedMs;
      for (const lease of leases) state.putLease(lease);
      for (const answer of answers) state.putAnswer(answer);
    },
    finish: () => state,
  };
}
