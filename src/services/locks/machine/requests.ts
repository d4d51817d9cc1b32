/**
 * The commands that add and remove requests. A request is granted at once only if no other is queued before it. No
 * command blocks: a queued request learns its outcome later, from a notification (`granting.ts`).
 * @module
 */
import { MachineError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { grantOf, grantWaiters, notifyStolen } from "./granting.ts";
import { Grants } from "./grants.ts";
import type {
  AcquireAllReply,
  AcquireReply,
  Acquisition,
  CancelReply,
  GrantId,
  GroupAcquisition,
  ReleaseReply,
  Request,
} from "./messages.ts";
import { MAX_REQUESTS_PER_SESSION } from "./messages.ts";
import type { WaitQueue } from "./queue.ts";
import { DependencySearch, isOpen, isUndecided, mayBeUnused, requestUsage, revoke } from "./revocation.ts";
import { queuePosition } from "./round-robin.ts";
import {
  conflicts,
  type Grant,
  isCompatible,
  isSteal,
  isUncached,
  isUsedAgainst,
  type Lock,
  type LockDelay,
  type LockStep,
  type LockTable,
  type Named,
  NONE,
  permitsOf,
  recordCount,
  type Waiter,
} from "./state.ts";
import { STEAL_TIMEOUT_MS } from "./steal-timeout.ts";

/** The limit on `steal` requests that wait for such an answer at one lock. */
const MAX_QUEUED_STEALS = 64;

/** One tick handles at most this many locks, and leaves the rest to the next. */
const MAX_DUE_PER_TICK = 256;

export function acquire(table: LockTable, session: SessionId, wanted: Acquisition, at: LockStep): AcquireReply {
  const { name, how } = wanted;
  const lock = table.get(name);
  const known = table.mayHave(session, name, wanted.xid) ? statusOf(lock, session, wanted.xid) : undefined;
  if (known !== undefined) return known;
  const waiter = waiterOf(session, wanted, at);
  checkRequestLimit(table, session, 1);
  checkPermits(name, lock, waiter);
  if (how === "steal") return stealLock(table, name, waiter, at);
  if (lock.queue.length === 0 && isCompatible(lock, waiter)) return grantNow(table, name, waiter, at);
  if (how === "ifAvailable" && !mayBeAvailable(table, name, waiter, new DependencySearch(table)))
    return { status: "unavailable" };
  enqueue(table, name, waiter, at);
  if (waiter.probes) requestUsage(table, [name], at);
  return { status: "queued", isOpen: isOpen(table, name, waiter) };
}

/**
 * Whether an `acquire` would only join the queue behind an exclusive holder. It cannot be granted before that holder's
 * release, so the two can share a commit. A cached lock does not count, because the request is what revokes it.
 */
export function willQueue(table: LockTable, input: unknown): boolean {
  const { name, how } = (input ?? {}) as Partial<Record<keyof Acquisition, unknown>>;
  if (how !== "wait" || typeof name !== "string") return false;
  const holder = table.get(name).holders.first;
  return holder?.mode === "exclusive" && isUncached(holder);
}

/** Requests several locks in one step. They are granted together or not at all. */
export function acquireAll(
  table: LockTable,
  session: SessionId,
  wanted: GroupAcquisition,
  at: LockStep,
): AcquireAllReply {
  const { names, xid, how } = wanted;
  const known = names.map((name, index) =>
    table.mayHave(session, name, xid + index) ? statusOf(table.get(name), session, xid + index) : undefined,
  );
  if (known.some((one) => one !== undefined)) return groupStatus(known);
  // A second group with the same number would overwrite the lock names of the first.
  if (table.groups.names(session, xid).length > 0) throw new MachineError("NumberInUse", { xid });
  checkRequestLimit(table, session, names.length);
  const waiters = names.map((_, index) => {
    return { ...waiterOf(session, wanted, at), xid: xid + index, group: names.length > 1 ? xid : 0 };
  });
  const requests = names.map((name, index) => ({ name, lock: table.get(name), waiter: waiters[index] as Waiter }));
  for (const { name, lock, waiter } of requests) checkPermits(name, lock, waiter);
  if (requests.every(({ lock, waiter }) => lock.queue.length === 0 && isCompatible(lock, waiter))) {
    return {
      status: "granted",
      blocks: requests.map(({ name, waiter }) => blockOf(grantNow(table, name, waiter, at))),
    };
  }
  const search = new DependencySearch(table);
  if (how === "ifAvailable" && !requests.every(({ name, waiter }) => mayBeAvailable(table, name, waiter, search))) {
    return { status: "unavailable" };
  }
  if (names.length > 1) table.groups.put(session, xid, names);
  for (const { name, waiter } of requests) enqueue(table, name, waiter, at);
  if (how === "ifAvailable") requestUsage(table, names, at);
  return { status: "queued", isOpen: new DependencySearch(table).isOpen(names[0]!, waiters[0]!) };
}

/** @throws {MachineError} `TooManyRequests` */
function checkRequestLimit(table: LockTable, session: SessionId, count: number): void {
  if (table.requestsOf(session) + count <= MAX_REQUESTS_PER_SESSION) return;
  throw new MachineError("TooManyRequests", { limit: MAX_REQUESTS_PER_SESSION });
}

/** Concurrent users of a semaphore must agree on its number of permits. @throws {MachineError} `OtherPermits` */
function checkPermits(name: string, lock: Lock, { permits }: Waiter): void {
  const actual = permitsOf(lock);
  if (actual !== undefined && actual !== permits) throw new MachineError("OtherPermits", { name, permits: actual });
}

function waiterOf(session: SessionId, wanted: Acquisition | GroupAcquisition, at: LockStep): Waiter {
  const { xid, mode, owner, how, keep, ageMs, delayMs = 0 } = wanted;
  const permits = "permits" in wanted ? (wanted.permits ?? 0) : 0;
  const since = at.now - ageMs;
  const probes = how === "ifAvailable";
  const robsAt = how === "steal" ? at.now + STEAL_TIMEOUT_MS : 0;
  return { session, xid, mode, since, owner, permits, delayMs, group: 0, keeps: keep, probes, robsAt, inquires: false };
}

function grantNow(table: LockTable, name: string, waiter: Waiter, at: LockStep): AcquireReply {
  const lock = table.get(name);
  const grant = grantOf(waiter.keeps && lock.holders.length > 0 ? { ...waiter, keeps: false } : waiter, at, false);
  table.waits.add(at.now - waiter.since);
  table.enter(waiter, name);
  table.put(name, { ...lock, holders: lock.holders.plus([grant]) });
  return granted(grant);
}

function enqueue(table: LockTable, name: string, waiter: Waiter, at: LockStep): void {
  const lock = table.get(name);
  const index = queuePosition(table, name, waiter);
  table.enter(waiter, name);
  // A cached grant is revoked here only for the first waiter. For `ifAvailable` and `steal`, the caller sends the
  // revocation.
  const isFirst = lock.queue.length === 0 && !waiter.probes && !isSteal(waiter);
  const holders = isFirst ? revoke(name, lock.holders, "waiter", at) : lock.holders;
  const queue = isSteal(waiter) ? withSteal(table, name, waiter) : lock.queue.plusAt(index, waiter);
  table.put(name, { ...lock, queue, holders });
  // The request has overtaken others, which may change their outcomes.
  if (index < lock.queue.length) grantWaiters(table, [name], at);
}

/**
 * Queues a `steal` after earlier steals, and before the requests that must wait anyway. At an undecided lock it goes to
 * the end, because the earlier requests may turn out to hold the lock already.
 */
function withSteal(table: LockTable, name: string, steal: Waiter): WaitQueue {
  const { queue } = table.get(name);
  let steals = 0;
  const isBehind = (one: Waiter): boolean => {
    if (isSteal(one)) steals++;
    return !isSteal(one) && steals === queue.thieves;
  };
  const index = isUndecided(table, name) ? -1 : queue.findIndex(isBehind);
  return index === -1 ? queue.plus(steal) : queue.plusAt(index, steal);
}

/** Whether an `ifAvailable` request could still succeed: only cached grants and compatible waiters are in its way. */
function mayBeAvailable(table: LockTable, name: string, waiter: Waiter, search: DependencySearch): boolean {
  const lock = table.get(name);
  if (isUsedAgainst(lock, waiter)) return false;
  const { queue } = lock;
  if (queue.length === 0) return true;
  const isExcluded = queue.length > queue.probes && queue.some((one) => !one.probes && conflicts(one, waiter));
  return !isExcluded && search.isUndecided(name);
}

/**
 * Preempts the holders and ends a lock delay; waiters stay queued. If the lock may be cached and idle, the request
 * first waits for that client to answer. An idle cached grant then ends normally, and an earlier waiter is granted the
 * lock and preempted.
 */
function stealLock(table: LockTable, name: string, waiter: Waiter, at: LockStep): AcquireReply {
  const lock = table.get(name);
  if (lock.queue.thieves > 0 || mayBeUnused(table, name, waiter, new DependencySearch(table))) {
    // This bounds the work of one step, in which each `steal` may preempt the one before it.
    if (lock.queue.thieves >= MAX_QUEUED_STEALS)
      throw new MachineError("TooManyRequests", { limit: MAX_QUEUED_STEALS });
    enqueue(table, name, waiter, at);
    requestUsage(table, [name], at);
    return { status: "queued", isOpen: true };
  }
  const grant = grantOf({ ...waiter, keeps: waiter.keeps && lock.queue.length === 0 }, at, false);
  table.enter(waiter, name);
  table.waits.add(at.now - waiter.since);
  const stolen = lock.stolen.plus([...lock.holders]);
  table.put(name, { ...lock, holders: Grants.of([grant]), stolen, barred: undefined });
  grantWaiters(table, [name], at);
  notifyStolen(name, lock.holders, at);
  return granted(grant);
}

/** Ends the wait of a queued `steal` for caching clients. Earlier steals at this lock go first, and wait no longer. */
export function hurrySteal(table: LockTable, session: SessionId, { name, xid }: Request, at: LockStep): void {
  if (!table.mayHave(session, name, xid)) return;
  const lock = table.get(name);
  const index = lock.queue.findIndex((one) => one.session === session && one.xid === xid && isSteal(one));
  if (index === -1) return;
  // A deadline of 0 would mean that the request is no steal.
  const steal = { ...lock.queue.at(index)!, robsAt: Math.max(1, at.now) };
  table.put(name, { ...lock, queue: lock.queue.with(index, steal) });
  grantWaiters(table, [name], at);
}

/** Releases a grant. Nothing changes unless session, request number and token all match. */
export function release(table: LockTable, session: SessionId, grant: GrantId, at: LockStep): ReleaseReply {
  if (!table.mayHave(session, grant.name, grant.xid)) return "none";
  const lock = table.get(grant.name);
  const held = lock.holders.get(session, grant.xid);
  const own = held ?? lock.stolen.get(session, grant.xid);
  if (own?.token !== grant.token) return "none";
  recordHold(table, held, at);
  removeRequest(
    table,
    grant.name,
    session,
    { ...lock, holders: lock.holders.without(own), stolen: lock.stolen.without(own) },
    at,
  );
  return held === undefined ? "stolen" : "held";
}

/** Removes a holder. The caller advances the queue. */
export function removeGrant(table: LockTable, name: string, grant: Grant, at: LockStep): void {
  const lock = table.get(name);
  recordHold(table, grant, at);
  table.leave(grant.session, name);
  table.put(name, { ...lock, holders: lock.holders.without(grant) });
}

/** The cluster cannot tell how long a cached lock was in use. */
function recordHold(table: LockTable, ended: Grant | undefined, at: LockStep): void {
  if (ended?.keep === 0) table.holds.add(at.now - ended.since);
}

/**
 * Cancels a request in any state, and releases it if it was granted meanwhile. Cancelling one request of a waiting
 * group cancels the whole group.
 */
export function cancel(table: LockTable, session: SessionId, { name, xid }: Request, at: LockStep): CancelReply {
  if (!table.mayHave(session, name, xid)) return "none";
  const lock = table.get(name);
  const matches = (one: Named): boolean => one.session === session && one.xid === xid;
  const index = lock.queue.findIndex(matches);
  const waiter = lock.queue.at(index);
  if (waiter !== undefined && waiter.group > 0) {
    grantWaiters(table, leaveGroup(table, session, waiter.group), at);
    return "waiting";
  }
  const rest =
    waiter === undefined
      ? without(lock, matches, (grants) => grants.without({ session, xid }))
      : { ...lock, queue: lock.queue.withoutAt(index) };
  if (rest === undefined) return "none";
  removeRequest(table, name, session, rest, at);
  if (waiter !== undefined) return "waiting";
  return lock.holders.get(session, xid) === undefined ? "none" : "held";
}

/** Removes a group from all of its queues, and returns the names of its locks. */
function leaveGroup(table: LockTable, session: SessionId, group: number): readonly string[] {
  const names = table.groups.names(session, group);
  table.groups.delete(session, group);
  for (const name of names) {
    const lock = table.get(name);
    const index = lock.queue.findIndex((one) => one.session === session && one.group === group);
    if (index === -1) continue;
    table.leave(session, name);
    table.put(name, { ...lock, queue: lock.queue.withoutAt(index) });
  }
  return names;
}

/** Stores `rest`, which is the lock without one request of the session, and advances its queue. */
function removeRequest(table: LockTable, name: string, session: SessionId, rest: Lock, at: LockStep): void {
  table.leave(session, name);
  table.put(name, rest);
  grantWaiters(table, [name], at);
}

/**
 * Removes the grants and requests of a session. If the session expired, each grant with a lock delay starts that delay.
 */
export function endSession(table: LockTable, session: SessionId, isLost: boolean, at: LockStep): void {
  const isOwn = (one: Named): boolean => one.session === session;
  // Only locks with waiters can be granted to anyone.
  const names: string[] = [];
  for (const name of table.eachNameOf(session)) {
    const lock = table.get(name);
    const rest = without(lock, isOwn, (grants) => grants.withoutSession(session));
    if ((rest ?? lock).queue.length > 0) names.push(name);
    const held = lock.holders.ofSession(session);
    for (const holder of held) recordHold(table, holder, at);
    const delay = isLost ? delayAfter(held[0], at) : undefined;
    if (rest !== undefined) table.put(name, { ...rest, barred: delay ?? rest.barred });
  }
  for (const group of table.groups.of(session)) table.groups.delete(session, group);
  table.leaveAll(session);
  // The queues advance last. Otherwise a request of this session that is not removed yet could be granted.
  grantWaiters(table, names, at);
}

function delayAfter(lost: Grant | undefined, at: LockStep): LockDelay | undefined {
  if (lost === undefined || lost.mode !== "exclusive" || lost.delayMs === 0) return undefined;
  const { session, owner, since, token, delayMs } = lost;
  return { session, owner, since, token, until: at.now + delayMs };
}

/** Ends the lock delays that are over, and resolves the `steal` requests that have waited long enough. */
export function expireDue(table: LockTable, at: LockStep): void {
  const due = table.dueBy(at.now, MAX_DUE_PER_TICK);
  for (const name of due) table.put(name, { ...table.get(name), barred: undefined });
  grantWaiters(table, due, at);
}

function granted({ token, keep }: Grant): AcquireReply {
  return { status: "granted", token, keep };
}

/** The current state of a known request, which makes `acquire` idempotent. */
export function statusOf(lock: Lock, session: SessionId, xid: number): AcquireReply | undefined {
  const matches = (one: Named): boolean => one.session === session && one.xid === xid;
  const grant = lock.holders.get(session, xid) ?? lock.stolen.get(session, xid);
  if (grant !== undefined) return granted(grant);
  if (lock.declined.some(matches)) return { status: "unavailable" };
  // `isOpen: true` is always safe: a client that needs the exact answer sends `inquire`.
  return lock.queue.some(matches) ? { status: "queued", isOpen: true } : undefined;
}

/**
 * The reply to a repeated `acquireAll`. A group is decided as a whole, so a missing request was granted and released
 * since.
 */
function groupStatus(known: readonly (AcquireReply | undefined)[]): AcquireAllReply {
  for (const one of known) if (one !== undefined && one.status !== "granted") return one;
  return { status: "granted", blocks: known.map(blockOf) };
}

function blockOf(reply: AcquireReply | undefined): { readonly token: bigint; readonly keep: number } | null {
  return reply?.status === "granted" ? { token: reply.token, keep: reply.keep } : null;
}

/** The lock without these requests, or `undefined` if there were none. `others` removes them from a list of grants. */
function without(lock: Lock, matches: (one: Named) => boolean, others: (grants: Grants) => Grants): Lock | undefined {
  const rest: Lock = {
    holders: others(lock.holders),
    queue: lock.queue.without(matches),
    stolen: others(lock.stolen),
    declined: except(lock.declined, matches),
    barred: lock.barred,
  };
  return recordCount(rest) === recordCount(lock) ? undefined : rest;
}

/** The items that do not match. Returns the same array if none matches, which is the usual case. */
function except<One>(all: readonly One[], matches: (one: One) => boolean): readonly One[] {
  const first = all.findIndex(matches);
  if (first === -1) return all;
  if (all.length === 1) return NONE;
  const rest = all.slice(first + 1);
  return [...all.slice(0, first), ...(rest.some(matches) ? rest.filter((one) => !matches(one)) : rest)];
}
