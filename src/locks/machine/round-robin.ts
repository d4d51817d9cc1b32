/**
 * Fairness is among clients, not among their requests: who asks once need not wait for all that another has asked for before.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import { countOpen } from "./revocation.ts";
import { isSteal, type Lock, type LockTable, type Waiter } from "./state.ts";

/**
 * A client with so many requests at a lock has its others at the end of the line: each that goes before others looks at all of
 * them, and tens of thousands may wait.
 */
const MAX_ROUNDS = 64;

/**
 * The place in line of a new request. A client's first request at a lock goes before the second ones of others, its second before
 * their third ones, and so on; the lock counts that it holds alone. Nobody goes
 * before who does not wait, steals or asks for several locks, and these take no turn: so all lines agree on the order of groups, and no
 * group waits for somebody who waits behind it. Nor is anybody overtaken who would have the lock already if nobody kept it unused.
 */
export function queuePosition(table: LockTable, name: string, waiter: Waiter): number {
  // Thousands may wait, and most often each for one.
  if (isFixed(waiter) || table.countWith(2, name) === 0) return table.get(name).queue.length;
  const lock = table.get(name);
  const { queue } = lock;
  const open = queue.slice(0, countOpen(table, name));
  // Others come and go beside who shares the lock, or has a permit: they would overtake his next request for ever.
  const exclusiveHolder = lock.holders[0]?.mode === "exclusive" ? lock.holders[0].session : undefined;
  const waiting = countWaiting(table, name, lock, waiter.session);
  // Who does not wait would share the lock, too, or would be gone.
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
    // Who steals does not put off what he asked for before.
    const held = one.session === exclusiveHolder && one.xid > lock.holders[0]!.xid ? 1 : 0;
    return index >= from && round + held > own;
  };
  const index = queue.findIndex(isOvertaken);
  return index === -1 ? queue.length : index;
}

/** Whether anybody may be in line for a later turn than this: not those whose many parts do not wait. */
function hasLaterRound(table: LockTable, name: string, lock: Lock, own: number): boolean {
  let count = table.countWith(own + 2, name);
  if (count === 0) return false;
  // Then it is quicker to look through the line.
  if (lock.holders.length + lock.stolen.length + lock.declined.length > lock.queue.length) return true;
  const notQueued = new Map<SessionId, number>();
  for (const all of [lock.holders[0]?.mode === "exclusive" ? [] : lock.holders, lock.stolen, lock.declined])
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
  let count = table.partsOf(session, name);
  if (count > 0)
    for (const all of [lock.holders, lock.stolen, lock.declined])
      for (const one of all) if (one.session === session) count--;
  return count;
}
