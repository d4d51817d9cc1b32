/**
 * Decides when to revoke cached locks. A cached lock may be idle, and only its client knows. Until that client answers,
 * the machine cannot tell whether an `ifAvailable` request succeeds, or which holder a `steal` preempts.
 *
 * A lock is "undecided" if the head of its queue is blocked only by cached grants. A queued request is "open" if it
 * would be granted as soon as all of those grants turned out to be idle.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { Grants } from "./grants.ts";
import type { Request } from "./messages.ts";
import { NameMap, NameSet } from "./name-map.ts";
import { WaitQueue } from "./queue.ts";
import {
  isCachedByOther,
  isSteal,
  isUncached,
  isUsedAgainst,
  type LockMode,
  type LockStep,
  type LockTable,
  type Waiter,
} from "./state.ts";

/** Whether the head of the queue is blocked only by cached grants, which may be idle. */
export function isUndecided(table: LockTable, name: string): boolean {
  return new DependencySearch(table).isUndecided(name);
}

/** `DependencySearch.isOpen` for one request. An ordinary request behind a lock that is in use needs no search. */
export function isOpen(table: LockTable, name: string, waiter: Waiter): boolean {
  const lock = table.get(name);
  const isPlain = !waiter.probes && !isSteal(waiter) && waiter.group === 0;
  if (isPlain && isUsedAgainst(lock, lock.queue.first ?? waiter)) return false;
  return new DependencySearch(table).isOpen(name, waiter);
}

/**
 * Whether a `steal` must wait for the answer of a client that may have the lock cached and idle. A grant of the
 * stealing client counts as in use, because that client would have released an idle one first. Requests that this grant
 * blocks will wait or be declined in any case.
 */
export function mayBeUnused(table: LockTable, name: string, steal: Waiter, search: DependencySearch): boolean {
  const lock = table.get(name);
  if (isCachedByOther(lock, steal)) return true;
  const isExcluded = (one: Waiter): boolean => isUsedAgainst(lock, { ...one, session: steal.session });
  const next = lock.queue.find((one) => !one.probes || !isExcluded(one));
  return next !== undefined && !isExcluded(next) && search.isUndecided(name);
}

/**
 * Answers which locks are undecided and which requests are open. Groups make locks depend on each other, so the answers
 * are memoized. An instance is valid only until a queue or a holder changes.
 */
export class DependencySearch {
  readonly #table: LockTable;
  /** By lock: whether it is undecided. */
  readonly #verdicts: NameMap<boolean> = new NameMap();
  readonly #groups: Map<string, boolean> = new Map();

  constructor(table: LockTable) {
    this.#table = table;
  }

  /** Whether the head of the queue is blocked only by cached grants. */
  isUndecided(name: string): boolean {
    const known = this.#verdicts.get(name);
    if (known !== undefined) return known;
    const { from, waitsAt } = explore(this.#table, name, this.#verdicts);
    if (waitsAt === undefined) for (const one of from.keys()) this.#verdicts.set(one, true);
    // A lock that depends on a blocked lock is blocked too.
    for (let one = waitsAt; one !== undefined; one = from.get(one)) this.#verdicts.set(one, false);
    return waitsAt === undefined;
  }

  /** Whether a queued request would be granted if all cached grants in its way were idle. */
  isOpen(name: string, waiter: Waiter): boolean {
    if (waiter.probes || isSteal(waiter)) return true;
    if (waiter.group === 0) return this.#isOpenAt(name, waiter);
    return this.#groups.getOrInsertComputed(keyOf(waiter), () =>
      locksOf(this.#table, name, waiter).every((other) => this.#isOpenAt(other, waiter)),
    );
  }

  #isOpenAt(name: string, waiter: Waiter): boolean {
    // This memoized check usually saves scanning a queue of thousands.
    if (!this.isUndecided(name)) return false;
    const { queue } = this.#table.get(name);
    const until = openUntil(queue)[waiter.mode];
    for (let index = 0; index <= until; index++) if (isSame(queue.at(index), waiter)) return true;
    return false;
  }
}

/** A key that all requests of one group share. */
function keyOf({ session, group }: Waiter): string {
  return `${session} ${group}`;
}

/** The number of open requests at the head of the queue. Without caching they would hold the lock already. */
export function countOpen(table: LockTable, name: string): number {
  if (!isUndecided(table, name)) return 0;
  const { queue } = table.get(name);
  const { exclusive, shared } = openUntil(queue);
  const hasLast = exclusive === shared || queue.at(shared)?.mode === "shared";
  return hasLast ? shared + 1 : shared;
}

/** For each mode, the last queue position at which a request is compatible with every waiting request before it. */
function openUntil(queue: WaitQueue): Readonly<Record<LockMode, number>> {
  const first = queue.findIndex(({ probes }) => !probes);
  const firstExclusive = queue.findIndex(({ probes, mode }) => !probes && mode === "exclusive");
  const last = queue.length - 1;
  return { exclusive: first === -1 ? last : first, shared: firstExclusive === -1 ? last : firstExclusive };
}

/**
 * Asks caching clients whether they are using the locks that this request waits for. Returns `true` if a notification
 * will follow, and `false` if the request is not queued or certainly waits for a lock in use.
 */
export function inquire(table: LockTable, session: SessionId, { name, xid }: Request, at: LockStep): boolean {
  if (!table.mayHave(session, name, xid)) return false;
  const waiter = table.get(name).queue.find((one) => one.session === session && one.xid === xid);
  if (waiter === undefined || !new DependencySearch(table).isOpen(name, waiter)) return false;
  // An inquiry covers the whole group, so it may have been made through another of its locks.
  if (waiter.inquires) return true;
  const names = locksOf(table, name, waiter);
  for (const other of names) setInquiry(table, other, waiter, true);
  requestUsage(table, names, at);
  return true;
}

/**
 * Sends `waiting` to each inquiring request that is now known to wait for a lock in use. Thousands may inquire, so the
 * queue is scanned once instead of being searched for each.
 */
export function answerInquiries(table: LockTable, name: string, search: DependencySearch, at: LockStep): void {
  const { queue } = table.get(name);
  if (queue.inquiries === 0) return;
  const until = search.isUndecided(name) ? openUntil(queue) : { exclusive: -1, shared: -1 };
  const answered = queue.slice().filter((one, index) => {
    if (!one.inquires || one.probes || isSteal(one)) return false;
    return index > until[one.mode] || (one.group > 0 && !search.isOpen(name, one));
  });
  if (answered.length === 0) return;
  const notified = new Set(answered);
  const rest = queue.slice().map((one) => (notified.has(one) ? { ...one, inquires: false } : one));
  table.put(name, { ...table.get(name), queue: WaitQueue.of(rest) });
  for (const waiter of answered) {
    for (const other of locksOf(table, name, waiter)) {
      const { session, xid } = other === name ? waiter : setInquiry(table, other, waiter, false);
      at.notify(session, { type: "waiting", name: other, xid });
    }
  }
}

/** Sets `inquires` on a request, or on its group's request at this lock, and returns the changed request. */
function setInquiry(table: LockTable, name: string, waiter: Waiter, inquires: boolean): Waiter {
  const lock = table.get(name);
  const index = lock.queue.findIndex((one) => isSame(one, waiter));
  const changed = { ...lock.queue.at(index)!, inquires };
  table.put(name, { ...lock, queue: lock.queue.with(index, changed) });
  return changed;
}

/** Whether both are the same request, or belong to the same group. */
export function isSame(one: Waiter | undefined, { session, xid, group }: Waiter): boolean {
  return one?.session === session && one.group === group && (group > 0 || one.xid === xid);
}

/**
 * Asks the clients that cache these locks, or locks that these depend on, to report their uses at once. `asked` holds
 * the locks that were already handled since a queue last changed.
 */
export function requestUsage(
  table: LockTable,
  names: readonly string[],
  at: LockStep,
  asked: NameSet = new NameSet(),
): void {
  for (const name of names) {
    if (asked.has(name)) continue;
    const { from, waitsAt } = explore(table, name);
    for (const other of waitsAt === undefined ? from.keys() : [name]) {
      asked.add(other);
      const lock = table.get(other);
      const { first } = lock.holders;
      if (first !== undefined && !isUncached(first) && !first.asked)
        table.put(other, { ...lock, holders: revoke(other, lock.holders, "urgent", at) });
    }
  }
}

/** The result of following the dependencies of one lock. */
interface Exploration {
  /** Maps each visited lock to the lock from which it was reached. */
  readonly from: NameMap<string | undefined>;
  /** A lock whose queue is empty, or whose head waits for a lock in use. `undefined` if the start is undecided. */
  readonly waitsAt: string | undefined;
}

/**
 * Visits the locks on which the head of this lock's queue depends: the locks of its group, those of the groups at their
 * heads, and so on. `verdicts` holds the locks already known to be undecided (`true`) or not.
 */
function explore(table: LockTable, name: string, verdicts: NameMap<boolean> = new NameMap()): Exploration {
  const from = new NameMap<string | undefined>().set(name, undefined);
  const groups = new Set<string>();
  for (const one of from.keys()) {
    const verdict = verdicts.get(one);
    const head = table.get(one).queue.first;
    if (verdict === false || head === undefined) return { from, waitsAt: one };
    if (verdict === true) continue;
    if (head.group > 0) {
      if (groups.has(keyOf(head))) continue;
      groups.add(keyOf(head));
    }
    for (const other of locksOf(table, one, head)) {
      if (isUsedAgainst(table.get(other), head)) return { from, waitsAt: one };
      if (!from.has(other)) from.set(other, one);
    }
  }
  return { from, waitsAt: undefined };
}

/** These locks, and transitively every lock whose queue is headed by a group that also waits for one of them. */
export function dependentOn(table: LockTable, names: readonly string[]): NameSet {
  const locks = new NameSet(names);
  const groups = new Set<string>();
  for (const name of locks) {
    const { queue } = table.get(name);
    if (queue.groups === 0) continue;
    for (const one of queue) {
      if (one.group === 0 || groups.has(keyOf(one))) continue;
      groups.add(keyOf(one));
      for (const other of locksOf(table, name, one)) if (isSame(table.get(other).queue.first, one)) locks.add(other);
    }
  }
  return locks;
}

/** The locks that a request queued at `name` needs: those of its group, or only `name`. */
export function locksOf(table: LockTable, name: string, { session, group }: Waiter): readonly string[] {
  return group > 0 ? table.groups.names(session, group) : [name];
}

/**
 * Why a cached lock is revoked: for a waiting request, for an `ifAvailable`, `steal` or `inquire`, or for a query. In
 * the last two cases the client must report its uses at once.
 */
type RevokeReason = "waiter" | "urgent" | "query";

/** Sends `revoke` if the lock is cached, and returns the updated holders. A cached grant is the only holder. */
export function revoke(name: string, holders: Grants, reason: RevokeReason, at: LockStep): Grants {
  const holder = holders.first;
  if (holder === undefined || isUncached(holder)) return holders;
  const { session, xid, token } = holder;
  const asked = holder.asked || reason !== "waiter";
  const watched = holder.asked ? holder.watched : reason === "query";
  at.notify(session, { type: "revoke", name, xid, token, answer: asked, isWanted: !watched });
  return Grants.of([{ ...holder, asked, watched }]);
}
