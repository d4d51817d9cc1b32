/**
 * Who stands in whose way at a lock of the lock model.
 * @module
 */
import type { LockRequest, ModelGrant, ModelLock } from "./lock-types.ts";

/** Where the locks of a group are found. */
export interface NamedLocks {
  /** `undefined` if nobody has ever asked for it. */
  named(name: string): ModelLock | undefined;
}

/** Whether two may not hold a lock at the same time. */
export function isConflict(a: Pick<LockRequest, "mode">, b: Pick<LockRequest, "mode">): boolean {
  return a.mode === "exclusive" || b.mode === "exclusive";
}

export function blockersOf(first: LockRequest, { holders }: ModelLock): ModelGrant[] {
  if (first.permits > 0) return holders.length < first.permits ? [] : holders;
  return holders.filter((holder) => holder.isKept || isConflict(holder, first));
}

/** All that a request stands for, if it does so here. */
export function locksOf(locks: NamedLocks, { group }: LockRequest, lock: ModelLock): ModelLock[] {
  return group === undefined ? [lock] : group.names.flatMap((name) => locks.named(name) ?? []);
}

/**
 * Whether the first in line has to wait whatever others keep unused: for a use, or at another of its locks behind one who has
 * to. What its own client has it uses.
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

/** Beyond so many a client's requests stand at the end. */
const MAX_ROUNDS = 64;

/** Where a new request stands, so that a client has its first turn before others have their second, and so on. */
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
  // Others come and go beside what is shared: who has it for long is not to wait for the next behind all of them. And a steal does
  // not put off what its client has asked for before.
  const heldBefore = ({ session, xid }: LockRequest): number =>
    holders.filter((one) => one.mode === "exclusive" && one.session === session && one.xid < xid).length;
  // Whoever could have the lock if it turns out that nobody uses it would have it already, had nobody kept it.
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
