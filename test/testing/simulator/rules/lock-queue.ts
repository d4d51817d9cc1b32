/**
 * The lock model's rules for its wait queues.
 * @module
 */
import type { LockRequest, ModelGrant, ModelLock } from "./lock-types.ts";

/** Where the locks of a group are found. */
export interface NamedLocks {
  /** `undefined` if the lock was never requested. */
  named(name: string): ModelLock | undefined;
}

/** Whether the two cannot hold the lock at the same time. */
export function isConflict(a: Pick<LockRequest, "mode">, b: Pick<LockRequest, "mode">): boolean {
  return a.mode === "exclusive" || b.mode === "exclusive";
}

export function blockersOf(first: LockRequest, { holders }: ModelLock): ModelGrant[] {
  if (first.permits > 0) return holders.length < first.permits ? [] : holders;
  return holders.filter((holder) => holder.isKept || isConflict(holder, first));
}

/** The locks of the request's group, or only this lock. */
export function locksOf(locks: NamedLocks, { group }: LockRequest, lock: ModelLock): ModelLock[] {
  return group === undefined ? [lock] : group.names.flatMap((name) => locks.named(name) ?? []);
}

/**
 * Whether the head of the queue must wait even if all cached locks turn out to be unused. It then waits for a use, a
 * lock delay, or a stuck request at another of its locks. A lock that its own client caches counts as used.
 */
export function isStuck(locks: NamedLocks, lock: ModelLock, seen: Set<ModelLock> = new Set()): boolean {
  const [first] = lock.queue;
  if (first === undefined || seen.has(lock)) return false;
  seen.add(lock);
  return locksOf(locks, first, lock).some((one) => {
    const isUsed = blockersOf(first, one).some(
      (holder) => !holder.isKept || (holder.session === first.session && isConflict(holder, first)),
    );
    return one.delayedUntil !== undefined || isUsed || isStuck(locks, one, seen);
  });
}

/** A client's requests beyond this many go to the end of the queue. */
const MAX_ROUNDS = 64;

/** The queue position of a new request. Clients are served round-robin. */
export function fairPosition(locks: NamedLocks, lock: ModelLock, asked: LockRequest): number {
  const { holders, queue } = lock;
  const isFixed = ({ group, probes, stealsSince }: LockRequest): boolean =>
    group !== undefined || probes || stealsSince !== undefined;
  if (isFixed(asked)) return queue.length;
  const rounds = new Map<string, number>();
  const nextRound = ({ session }: Pick<LockRequest, "session">): number => {
    const round = rounds.get(session) ?? 0;
    rounds.set(session, round + 1);
    return round;
  };
  // Only exclusive grants count as a round, because shared ones block no other sharer. Only earlier grants count, so a
  // steal does not delay its client's earlier requests.
  const heldBefore = ({ session, xid }: LockRequest): number =>
    holders.filter((one) => one.mode === "exclusive" && one.session === session && one.xid < xid).length;
  // Requests that would already hold the lock, had it not been cached, keep their positions.
  const firstAlone = queue.findIndex(({ mode, probes }) => !probes && mode === "exclusive");
  const first = queue.findIndex(({ probes }) => !probes);
  const end = firstAlone === -1 ? queue.length : firstAlone === first ? first + 1 : firstAlone;
  const open = isStuck(locks, lock) ? 0 : end;
  const isSharing = ({ mode, probes }: LockRequest, index: number): boolean =>
    index < open && (probes || mode === "shared");
  const queueRounds = queue.map((one, index) => (isSharing(one, index) ? 0 : nextRound(one) + heldBefore(one)));
  const own = nextRound(asked) + heldBefore(asked);
  if (own >= MAX_ROUNDS) return queue.length;
  const isInTheWay = (one: LockRequest): boolean => isFixed(one) || one.session === asked.session;
  const from = Math.max(open, queue.findLastIndex(isInTheWay) + 1);
  const position = queueRounds.findIndex((round, index) => index >= from && round > own);
  return position === -1 ? queue.length : position;
}
