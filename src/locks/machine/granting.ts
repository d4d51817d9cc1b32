/**
 * Whose turn it is: lets in those at the head of each line that may have the lock. Every grant of
 * a request that has waited is made here.
 * @module
 */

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
 * Tokens from one entry to the next. The tenures that one entry grants on a lock share its block in equal parts, so
 * that no token repeats; what a part has beyond its first token is room for taking the lock again without a message.
 */
const TOKENS_PER_ENTRY = 1 << 24;

/** Who was let in by this entry. */
interface Granted {
  readonly byLock: NameMap<Waiter[]>;
  /** How many at which lock, one after the other. */
  readonly batches: (readonly [name: string, count: number])[];
}

/**
 * Lets in, from the heads of the lines of these locks, whoever may have them now, and ends probes that have found a use. A
 * group that enters or ends at one lock makes room at its others. When nobody moves any more it is the turn of those behind
 * who do not wait, and so on. The tokens of this entry are shared out when it is known among how many; then those who have
 * inquired hear that they wait.
 */
export function grantWaiters(table: LockTable, changed: readonly string[], at: LockStep): void {
  // The usual release: nobody waits.
  if (!table.isHeldUp && changed.every((name) => table.get(name).queue.length === 0)) return;
  const names = [...changed];
  const granted: Granted = { byLock: new NameMap(), batches: [] };
  for (let next = 0; next < names.length; next++) {
    // One by one: the arguments of a call are too many for an engine long before the members of a line are.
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

/** These, and those that may depend on them. */
function withHeldUp(table: LockTable, names: readonly string[]): NameSet {
  return table.isHeldUp ? dependentOn(table, names) : new NameSet(names);
}

/** Moves one line on as far as it goes; gives the locks where that makes room. */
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

/** Those who do not wait, at these locks and where they stand behind a group; gives the locks where that changes something. */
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

/** The first that steals robs whoever holds the lock, unless somebody may not use what stands in its way, and can still say so. */
function preempt(table: LockTable, name: string, search: DependencySearch, granted: Granted, at: LockStep): boolean {
  const lock = table.get(name);
  const steal = firstSteal(lock);
  if (steal === undefined || (mayBeUnused(table, name, steal, search) && stealDeadline(lock)! > at.now)) return false;
  const justGranted = granted.byLock.get(name) ?? [];
  const known = lock.holders.slice(0, lock.holders.length - justGranted.length + countPreempted(justGranted));
  notifyStolen(name, known, at);
  const queue = lock.queue.without((one) => one === steal).plusAt(0, steal);
  const stolen = [...lock.stolen, ...lock.holders];
  table.put(name, { ...lock, holders: [], queue, stolen, barred: undefined });
  grantHead(table, name, 1, granted, at);
  return true;
}

/** Of those that this entry lets in, how many are robbed by it: all before the last that steals. */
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

/** All of the group have their locks now, or none has. */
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
  // Looked up one by one: most groups that cannot enter have a lock among their first that is in the way.
  const isGrantable = names.every((name) => {
    const lock = table.get(name);
    return isFirst(lock) && isCompatible(lock, head);
  });
  if (!isGrantable || names.length === 0) return false;
  for (const name of names) grantHead(table, name, 1, granted, at);
  table.groups.delete(head.session, head.group);
  return true;
}

/** Makes holders of the first in line; their tokens are not shared out yet. */
function grantHead(table: LockTable, name: string, count: number, granted: Granted, at: LockStep): void {
  const lock = table.get(name);
  const queue = lock.queue.after(count);
  // Whoever leaves others in line has nothing to keep, nor who shares.
  const isAlone = lock.holders.length === 0 && count === 1 && queue.length === 0;
  const waiters = lock.queue.slice(0, count).map((waiter) => ({ ...waiter, keeps: waiter.keeps && isAlone }));
  for (const { since } of waiters) table.waits.add(at.now - since);
  granted.batches.push([name, count]);
  const before = granted.byLock.get(name);
  if (before === undefined) granted.byLock.set(name, waiters);
  else for (const waiter of waiters) before.push(waiter);
  const grants = waiters.map((waiter) => grantOf(waiter, at, true));
  table.put(name, { ...lock, holders: [...lock.holders, ...grants], queue });
}

/** In the order in which they were let in, so that a client has all of a group before what came later; then the robbed. */
function notifyAll(table: LockTable, { byLock, batches }: Granted, at: LockStep): void {
  if (batches.length === 1) {
    // The usual hand-over: one turn at one lock, in which nobody can have been robbed.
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

/** The last of the holders are those who were let in, the last of the robbed those who were let in and robbed at once. */
function shareTokens(table: LockTable, name: string, granted: readonly Waiter[], at: LockStep): readonly Grant[] {
  const lock = table.get(name);
  // It has the whole block already, as it came in.
  if (granted.length === 1) return lock.holders.slice(-1);
  const grants = granted.map((waiter, index) => grantOf(waiter, at, true, index, granted.length));
  const preempted = countPreempted(granted);
  const holders = [...lock.holders.slice(0, preempted - granted.length), ...grants.slice(preempted)];
  const stolen = [...lock.stolen.slice(0, lock.stolen.length - preempted), ...grants.slice(0, preempted)];
  table.put(name, { ...lock, holders, stolen });
  return grants;
}

function notifyGranted(name: string, grants: readonly Grant[], at: LockStep): void {
  for (const { session, xid, token, keep } of grants) at.notify(session, { type: "granted", name, xid, token, keep });
}

export function notifyStolen(name: string, preempted: readonly Grant[], at: LockStep): void {
  for (const { session, xid, token } of preempted) at.notify(session, { type: "stolen", name, xid, token });
}

/**
 * The first in line has to wait. If it does not want to it goes, and others may have their turn; if it does, nobody behind it
 * who does not wait finds the lock available. Gives the locks of all that go.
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

/** How many from the head of the queue may have the lock now, each by itself. */
function grantable(lock: Lock): number {
  const { holders, queue } = lock;
  const head = queue.first;
  if (head === undefined || !isCompatible(lock, head)) return 0;
  if (head.mode === "exclusive") return 1;
  // Permits are asked for one by one, and by nobody who shares with none.
  if (head.permits > 0) return Math.min(head.permits - holders.length, queue.length);
  const end = queue.findIndex((waiter) => waiter.mode === "exclusive" || waiter.group > 0);
  return end === -1 ? queue.length : end;
}

/** How many from the head of the queue probe, and have found a use that is in their way. */
function declinable(lock: Lock): number {
  const { queue } = lock;
  const end = queue.findIndex((waiter) => !waiter.probes || waiter.group > 0 || !isUsedAgainst(lock, waiter));
  return end === -1 ? queue.length : end;
}

export function grantOf(waiter: Waiter, at: LockStep, waited: boolean, index = 0, count = 1): Grant {
  const { session, xid, mode, owner, permits, delayMs, keeps } = waiter;
  const part = Math.floor(TOKENS_PER_ENTRY / count);
  const token = index === 0 ? firstToken(at) : firstToken(at) + BigInt(index * part);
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

/** The first of the tokens that this entry gives out. */
function firstToken(at: LockStep): bigint {
  return BigInt(at.seqno) * BigInt(TOKENS_PER_ENTRY);
}

/** All tokens of this entry: for a tenure that it does not grant. */
export function wholeBlock(at: LockStep): TokenBlock {
  return { token: firstToken(at), keep: TOKENS_PER_ENTRY };
}
