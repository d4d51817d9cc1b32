/**
 * Grants locks to the heads of their queues. Every request that has waited is granted here.
 * @module
 */

import { Grants } from "./grants.ts";
import { LOCK_LEVELS } from "./levels.ts";
import type { TokenBlock } from "./messages.ts";
import { NameMap, NameSet } from "./name-map.ts";
import {
  answerInquiries,
  DependencySearch,
  dependentOn,
  isSame,
  locksOf,
  mayBeUnused,
  requestUsage,
} from "./revocation.ts";
import {
  firstSteal,
  type Grant,
  isCompatible,
  isSteal,
  isUsedAgainst,
  type Lock,
  type LockStep,
  type LockTable,
  type Named,
  stealDeadline,
  type Waiter,
} from "./state.ts";

/**
 * The size of the block of tokens that belongs to one log entry. The grants that an entry makes on one lock take its
 * tokens in order. A client uses the rest of the block to take a cached lock again without a message.
 */
const TOKENS_PER_ENTRY = 1 << 24;

/** The requests that this entry has granted so far. */
interface Granted {
  readonly byLock: NameMap<Waiter[]>;
  /** In grant order: the lock, and the number of requests that were granted together. */
  readonly batches: (readonly [name: string, count: number])[];
}

/**
 * Advances the queues of the changed locks until nothing moves:
 * 1. Grants or declines the head of each queue. When a group leaves one queue, its other queues advance too.
 * 2. Resolves the `ifAvailable` and `steal` requests further back, and repeats step 1 if that changed anything.
 * 3. Assigns tokens, now that the number of grants is known, and sends the notifications.
 * 4. Answers the inquiries of the requests that still wait.
 */
export function grantWaiters(table: LockTable, changed: readonly string[], at: LockStep): void {
  // Fast path for the usual release, with no waiters.
  if (!table.isHeldUp && changed.every((name) => table.get(name).queue.length === 0)) return;
  const names = [...changed];
  const granted: Granted = { byLock: new NameMap(), batches: [] };
  for (let next = 0; next < names.length; next++) {
    // Not `push(...others)`: a queue can be longer than the limit of an engine on arguments.
    for (const other of advance(table, names[next]!, granted, at)) names.push(other);
    if (next < names.length - 1 || onlyWait(table, names)) continue;
    for (const other of resolveUrgent(table, names, granted, at)) names.push(other);
  }
  if (granted.batches.length > 0) notifyAll(table, granted, at);
  if (onlyWait(table, names)) return;
  const search = new DependencySearch(table);
  for (const name of withHeldUp(table, names)) answerInquiries(table, name, search, at);
}

/** Whether no `ifAvailable`, `steal` or `inquire` is queued at these locks, or could depend on them. */
function onlyWait(table: LockTable, names: readonly string[]): boolean {
  if (table.isHeldUp) return false;
  return names.every((name) => {
    const { probes, thieves, inquiries } = table.get(name).queue;
    return probes + thieves + inquiries === 0;
  });
}

/** These locks, and the locks that may depend on them through groups. */
function withHeldUp(table: LockTable, names: readonly string[]): NameSet {
  return table.isHeldUp ? dependentOn(table, names) : new NameSet(names);
}

/**
 * Advances one queue as far as possible. Returns the locks of the groups that left it, whose queues may advance too.
 */
function advance(table: LockTable, name: string, granted: Granted, at: LockStep): readonly string[] {
  const others: string[] = [];
  for (;;) {
    const lock = table.get(name);
    const head = lock.queue.first;
    if (head === undefined) return others;
    const names = locksOf(table, name, head);
    const isMoved =
      head.group > 0 ? advanceGroup(table, names, head, granted, at) : advanceOne(table, name, lock, granted, at);
    if (!isMoved) return others;
    if (head.group > 0) for (const other of names) others.push(other);
  }
}

/**
 * Resolves the `ifAvailable` and `steal` requests at these locks and their dependents. Returns the locks that changed.
 */
function resolveUrgent(table: LockTable, names: readonly string[], granted: Granted, at: LockStep): string[] {
  let search = new DependencySearch(table);
  let asked = new NameSet();
  return [...withHeldUp(table, names)].flatMap((name) => {
    const { queue } = table.get(name);
    if (queue.probes + queue.thieves === 0) return [];
    const isOpen = search.isUndecided(name);
    if (isOpen) requestUsage(table, [name], at, asked);
    const isBlocked = !isOpen && queue.probes > 0;
    const changed = isBlocked
      ? declineBlocked(table, name, at)
      : preempt(table, name, search, granted, at)
        ? [name]
        : [];
    if (changed.length === 0) return changed;
    search = new DependencySearch(table);
    asked = new NameSet();
    return changed;
  });
}

/** Lets the first `steal` preempt the holders, unless it must still wait for a caching client to answer. */
function preempt(table: LockTable, name: string, search: DependencySearch, granted: Granted, at: LockStep): boolean {
  const lock = table.get(name);
  const steal = firstSteal(lock);
  if (steal === undefined || (mayBeUnused(table, name, steal, search) && stealDeadline(lock)! > at.now)) return false;
  const justGranted = granted.byLock.get(name) ?? [];
  const holders = [...lock.holders];
  const known = holders.slice(0, holders.length - justGranted.length + countPreempted(justGranted));
  notifyStolen(name, known, at);
  const queue = lock.queue.without((one) => one === steal).plusAt(0, steal);
  const stolen = lock.stolen.plus(holders);
  table.put(name, { ...lock, holders: Grants.EMPTY, queue, stolen, barred: undefined });
  grantHead(table, name, 1, granted, at);
  return true;
}

/**
 * How many of the requests that this entry grants are also preempted by it. That is every request before the last
 * `steal`.
 */
function countPreempted(granted: readonly Waiter[]): number {
  return Math.max(0, granted.findLastIndex(isSteal));
}

function advanceOne(table: LockTable, name: string, lock: Lock, granted: Granted, at: LockStep): boolean {
  const count = grantable(lock);
  const declined = count > 0 ? 0 : declinable(lock);
  if (count > 0) grantHead(table, name, count, granted, at);
  else if (declined > 0) decline(table, name, lock.queue.slice(0, declined), at);
  return count + declined > 0;
}

/** Grants or declines a group at all of its locks. Returns `false` if the group must go on waiting. */
function advanceGroup(
  table: LockTable,
  names: readonly string[],
  head: Waiter,
  granted: Granted,
  at: LockStep,
): boolean {
  const isFirst = ({ queue }: Lock): boolean => isSame(queue.first, head);
  if (head.probes && names.map((name) => table.get(name)).some((lock) => isFirst(lock) && isUsedAgainst(lock, head))) {
    declineGroup(table, names, head, at);
    return true;
  }
  // The locks are looked up lazily, because most blocked groups are blocked at one of their first locks.
  const isGrantable = names.every((name) => {
    const lock = table.get(name);
    return isFirst(lock) && isCompatible(lock, head);
  });
  if (!isGrantable || names.length === 0) return false;
  for (const name of names) grantHead(table, name, 1, granted, at);
  table.groups.delete(head.session, head.group);
  return true;
}

/** Turns the first `count` requests into holders. Below feature level 5, `shareTokens` replaces their tokens. */
function grantHead(table: LockTable, name: string, count: number, granted: Granted, at: LockStep): void {
  const lock = table.get(name);
  const queue = lock.queue.after(count);
  // A grant is cached only if it is the sole holder and the queue is empty.
  const isAlone = lock.holders.length === 0 && count === 1 && queue.length === 0;
  const waiters = lock.queue.slice(0, count).map((waiter) => ({ ...waiter, keeps: waiter.keeps && isAlone }));
  for (const { since } of waiters) table.waits.add(at.now - since);
  granted.batches.push([name, count]);
  const before = granted.byLock.get(name);
  if (before === undefined) granted.byLock.set(name, waiters);
  else for (const waiter of waiters) before.push(waiter);
  const used = at.hasLevel?.(LOCK_LEVELS.consecutiveTokens) ? tokensUsed(lock, at) : undefined;
  const grants = waiters.map((waiter, index) => grantOf(waiter, at, true, used === undefined ? 0 : used + index));
  table.put(name, { ...lock, holders: lock.holders.plus(grants), queue });
}

/** An entry that ends several leases advances a queue once for each. Both lists have their newest grant last. */
function tokensUsed({ holders, stolen }: Lock, at: LockStep): number {
  const through = (grant: Grant | undefined): number => (grant ? Number(grant.token - firstToken(at)) + 1 : 0);
  return Math.max(0, through(holders.last(1)[0]), through(stolen.last(1)[0]));
}

/** Notifies in grant order, so that a whole group arrives before later grants. Then notifies preempted holders. */
function notifyAll(table: LockTable, { byLock, batches }: Granted, at: LockStep): void {
  if (batches.length === 1) {
    // Fast path for the usual hand-over: one batch at one lock, which cannot include a preempted grant.
    const name = batches[0]![0];
    notifyGranted(name, shareTokens(table, name, byLock.get(name)!, at), at);
    return;
  }
  const grants = new NameMap<readonly Grant[]>();
  for (const [name, waiters] of byLock) grants.set(name, shareTokens(table, name, waiters, at));
  const notified = new NameMap<number>();
  for (const [name, count] of batches) {
    const from = notified.get(name) ?? 0;
    notified.set(name, from + count);
    notifyGranted(name, grants.get(name)!.slice(from, from + count), at);
  }
  for (const [name, waiters] of byLock) notifyStolen(name, grants.get(name)!.slice(0, countPreempted(waiters)), at);
}

/**
 * The new grants of one lock. They are at the end of `holders`, or at the end of `stolen` if the same entry has
 * preempted them. Below feature level 5 they split the entry's tokens evenly, which repeats tokens if the queue
 * advances again.
 */
function shareTokens(table: LockTable, name: string, granted: readonly Waiter[], at: LockStep): readonly Grant[] {
  const lock = table.get(name);
  if (granted.length === 1) return lock.holders.last(1);
  const preempted = countPreempted(granted);
  if (at.hasLevel?.(LOCK_LEVELS.consecutiveTokens))
    return [...lock.stolen.last(preempted), ...lock.holders.last(granted.length - preempted)];
  const part = Math.floor(TOKENS_PER_ENTRY / granted.length);
  const grants = granted.map((waiter, index) => grantOf(waiter, at, true, index * part, part));
  const holders = Grants.of([...lock.holders].slice(0, preempted - granted.length)).plus(grants.slice(preempted));
  const stolen = Grants.of([...lock.stolen].slice(0, lock.stolen.length - preempted)).plus(grants.slice(0, preempted));
  table.put(name, { ...lock, holders, stolen });
  return grants;
}

function notifyGranted(name: string, grants: readonly Grant[], at: LockStep): void {
  for (const { session, xid, token, keep } of grants) at.notify(session, { type: "granted", name, xid, token, keep });
}

export function notifyStolen(name: string, preempted: Iterable<Grant>, at: LockStep): void {
  for (const { session, xid, token } of preempted) at.notify(session, { type: "stolen", name, xid, token });
}

/**
 * Called when the head of the queue waits for a lock in use. If the head is an `ifAvailable` request, only it is
 * declined, because the next request may still be granted. Otherwise all `ifAvailable` requests are declined. Returns
 * the locks that changed.
 */
function declineBlocked(table: LockTable, name: string, at: LockStep): readonly string[] {
  const queue = table.get(name).queue;
  const probing = queue.first?.probes ? [queue.first] : queue.slice().filter(({ probes }) => probes);
  const changed = [name];
  for (const one of probing) {
    if (one.group === 0) continue;
    const names = locksOf(table, name, one);
    declineGroup(table, names, one, at);
    for (const other of names) changed.push(other);
  }
  const alone = probing.filter(({ group }) => group === 0);
  decline(table, name, alone, at);
  return changed;
}

function declineGroup(table: LockTable, names: readonly string[], member: Waiter, at: LockStep): void {
  for (const name of names) {
    const own = table.get(name).queue.find((one) => isSame(one, member));
    if (own !== undefined) decline(table, name, [own], at);
  }
  table.groups.delete(member.session, member.group);
}

function decline(table: LockTable, name: string, probing: readonly Waiter[], at: LockStep): void {
  const lock = table.get(name);
  const gone = new Set(probing);
  for (const { session, xid } of probing) at.notify(session, { type: "declined", name, xid });
  const queue = lock.queue.without((one) => gone.has(one));
  table.put(name, { ...lock, queue, declined: [...lock.declined, ...probing.map(namedOf)] });
}

function namedOf({ session, xid }: Named): Named {
  return { session, xid };
}

/** The number of requests at the head of the queue that can be granted now, up to the first group. */
function grantable(lock: Lock): number {
  const { holders, queue } = lock;
  const head = queue.first;
  if (head === undefined || !isCompatible(lock, head)) return 0;
  if (head.mode === "exclusive") return 1;
  // A semaphore's queue holds only shared requests and no groups.
  if (head.permits > 0) return Math.min(head.permits - holders.length, queue.length);
  const end = queue.findIndex((waiter) => waiter.mode === "exclusive" || waiter.group > 0);
  return end === -1 ? queue.length : end;
}

/** The number of `ifAvailable` requests at the head of the queue that conflict with a known use. */
function declinable(lock: Lock): number {
  const { queue } = lock;
  const end = queue.findIndex((waiter) => !waiter.probes || waiter.group > 0 || !isUsedAgainst(lock, waiter));
  return end === -1 ? queue.length : end;
}

export function grantOf(
  waiter: Waiter,
  at: LockStep,
  waited: boolean,
  offset = 0,
  part: number = TOKENS_PER_ENTRY - offset,
): Grant {
  const { session, xid, mode, owner, permits, delayMs, keeps } = waiter;
  const token = offset === 0 ? firstToken(at) : firstToken(at) + BigInt(offset);
  const keep = keeps ? part : 0;
  return {
    session,
    xid,
    mode,
    since: at.now,
    owner,
    permits,
    delayMs,
    token,
    waited,
    keep,
    asked: false,
    watched: false,
  };
}

/** The first token of this entry's block. */
function firstToken(at: LockStep): bigint {
  return BigInt(at.seqno) * BigInt(TOKENS_PER_ENTRY);
}

/** This entry's whole block of tokens. */
export function wholeBlock(at: LockStep): TokenBlock {
  return { token: firstToken(at), keep: TOKENS_PER_ENTRY };
}
