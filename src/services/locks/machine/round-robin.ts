/**
 * Orders a queue round-robin by client, so that one client's many requests do not delay another client's first.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { countOpen } from "./revocation.ts";
import { isSteal, type Lock, type LockTable, type Waiter } from "./state.ts";

/**
 * Once a client has this many requests at a lock, its further ones go to the end of the queue. Inserting elsewhere
 * scans the queue, which may hold tens of thousands.
 */
const MAX_ROUNDS = 64;

/**
 * The queue position of a new request. Each client's first request goes before any client's second, and so on. An
 * exclusive grant counts as its client's first request.
 *
 * `ifAvailable`, `steal` and group requests neither overtake nor are overtaken. All queues therefore agree on the order
 * of groups, which rules out a deadlock between them. Open requests are not overtaken either, because without caching
 * they would hold the lock already.
 */
export function queuePosition(table: LockTable, name: string, waiter: Waiter): number {
  // Fast path for the usual case, in which no client has two requests at this lock.
  if (isFixed(waiter) || table.countWith(2, name) === 0) return table.get(name).queue.length;
  const lock = table.get(name);
  const { queue } = lock;
  const open = queue.slice(0, countOpen(table, name));
  // A shared grant or permit does not count as one of its client's requests. Other clients come and go while it lasts,
  // and would overtake that client's next request forever.
  const exclusiveHolder = lock.holders.first?.mode === "exclusive" ? lock.holders.first.session : undefined;
  const waiting = countWaiting(table, name, lock, waiter.session);
  // Without caching, an open shared request would hold the lock and an `ifAvailable` one would be decided, so neither
  // counts.
  const isSharing = ({ probes, mode }: Waiter): boolean => probes || mode === "shared";
  const sharing = open.filter((one) => one.session === waiter.session && isSharing(one)).length;
  const own = waiting - sharing + (exclusiveHolder === waiter.session ? 1 : 0);
  if (own >= MAX_ROUNDS || !hasLaterRound(table, name, lock, own)) return queue.length;
  const hasBarrier = waiting + queue.groups + queue.probes + queue.thieves > 0;
  const isBarrier = (one: Waiter): boolean => one.session === waiter.session || isFixed(one);
  const from = Math.max(open.length, hasBarrier ? queue.findLastIndex(isBarrier) + 1 : 0);
  const rounds = new Map<SessionId, number>();
  const isOvertaken = (one: Waiter, index: number): boolean => {
    const round = rounds.get(one.session) ?? 0;
    if (index >= open.length || !isSharing(one)) rounds.set(one.session, round + 1);
    // A grant from a `steal` does not push back the requests that its client made earlier.
    const held = one.session === exclusiveHolder && one.xid > lock.holders.first!.xid ? 1 : 0;
    return index >= from && round + held > own;
  };
  const index = queue.findIndex(isOvertaken);
  return index === -1 ? queue.length : index;
}

/**
 * Whether some client may have a queued request in a later round than `own`. Requests that are not queued do not count.
 */
function hasLaterRound(table: LockTable, name: string, lock: Lock, own: number): boolean {
  let count = table.countWith(own + 2, name);
  if (count === 0) return false;
  // With so many requests outside the queue, scanning the queue is cheaper than the count below.
  if (lock.holders.length + lock.stolen.length + lock.declined.length > lock.queue.length) return true;
  const notQueued = new Map<SessionId, number>();
  for (const all of [lock.holders.first?.mode === "exclusive" ? [] : lock.holders, lock.stolen, lock.declined])
    for (const { session } of all) notQueued.set(session, (notQueued.get(session) ?? 0) + 1);
  for (const [session, more] of notQueued) {
    const requests = table.partsOf(session, name);
    if (requests >= own + 2 && requests - more < own + 2) count--;
  }
  return count > 0;
}

function isFixed(waiter: Waiter): boolean {
  return waiter.group > 0 || waiter.probes || isSteal(waiter);
}

function countWaiting(table: LockTable, name: string, lock: Lock, session: SessionId): number {
  const count = table.partsOf(session, name);
  if (count === 0) return 0;
  const declined = lock.declined.filter((one) => one.session === session).length;
  return count - lock.holders.countOf(session) - lock.stolen.countOf(session) - declined;
}
