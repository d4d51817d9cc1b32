/**
 * Those who may have a lock unused: whom to ask for it, and when. For whoever does not wait, it is not known before they
 * answer whether the lock is available, or who has it to be robbed.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { Request } from "./messages.ts";
import { NameMap, NameSet } from "./name-map.ts";
import { Queue } from "./queue.ts";
import {
  type Grant,
  isCachedByOther,
  isSteal,
  isUncached,
  isUsedAgainst,
  type LockMode,
  type LockStep,
  type LockTable,
  type Waiter,
} from "./state.ts";

/** Whether the first in line may have its turn as soon as those who keep locks say that they do not use them. */
export function isUndecided(table: LockTable, name: string): boolean {
  return new DependencySearch(table).isUndecided(name);
}

/** `Outlook.isOpen` for one request. A plain request behind a lock that is in use needs no search. */
export function isOpen(table: LockTable, name: string, waiter: Waiter): boolean {
  const lock = table.get(name);
  const isPlain = !waiter.probes && !isSteal(waiter) && waiter.group === 0;
  if (isPlain && isUsedAgainst(lock, lock.queue.first ?? waiter)) return false;
  return new DependencySearch(table).isOpen(name, waiter);
}

/**
 * Whether a thief has to wait for the answer of those who may have the lock unused. What its own client has it uses, or it
 * would have given it back before: whoever that excludes waits for certain, or goes, if he does not wait.
 */
export function mayBeUnused(table: LockTable, name: string, steal: Waiter, search: DependencySearch): boolean {
  const lock = table.get(name);
  if (isCachedByOther(lock, steal)) return true;
  const isExcluded = (one: Waiter): boolean => isUsedAgainst(lock, { ...one, session: steal.session });
  const next = lock.queue.find((one) => !one.probes || !isExcluded(one));
  return next !== undefined && !isExcluded(next) && search.isUndecided(name);
}

/** What has been found out of many locks, as long as nobody comes, goes or says what he uses: groups have them depend on each other. */
export class DependencySearch {
  readonly #table: LockTable;
  /** By lock: whether it is undecided. */
  readonly #verdicts: NameMap<boolean> = new NameMap();
  readonly #groups: Map<string, boolean> = new Map();

  constructor(table: LockTable) {
    this.#table = table;
  }

  /** As the function of this name. */
  isUndecided(name: string): boolean {
    const known = this.#verdicts.get(name);
    if (known !== undefined) return known;
    const { from, waitsAt } = explore(this.#table, name, this.#verdicts);
    if (waitsAt === undefined) for (const one of from.keys()) this.#verdicts.set(one, true);
    // Whoever depends on one that waits does so, too.
    for (let one = waitsAt; one !== undefined; one = from.get(one)) this.#verdicts.set(one, false);
    return waitsAt === undefined;
  }

  /** Whether a request in line here may be granted as soon as it is known that nobody uses what it waits for. */
  isOpen(name: string, waiter: Waiter): boolean {
    if (waiter.probes || isSteal(waiter)) return true;
    if (waiter.group === 0) return this.#isOpenAt(name, waiter);
    const key = keyOf(waiter);
    let isOpen = this.#groups.get(key);
    if (isOpen === undefined) {
      isOpen = locksOf(this.#table, name, waiter).every((other) => this.#isOpenAt(other, waiter));
      this.#groups.set(key, isOpen);
    }
    return isOpen;
  }

  #isOpenAt(name: string, waiter: Waiter): boolean {
    // Thousands may wait, and most often that is known already.
    if (!this.isUndecided(name)) return false;
    const { queue } = this.#table.get(name);
    const until = openUntil(queue)[waiter.mode];
    for (let index = 0; index <= until; index++) if (isSame(queue.at(index), waiter)) return true;
    return false;
  }
}

/** One for all requests of a group. */
function keyOf({ session, group }: Waiter): string {
  return `${session} ${group}`;
}

/**
 * So many from the head of the line may have the lock as soon as it is known that nobody uses it: without clients that keep it they
 * would have it already.
 */
export function countOpen(table: LockTable, name: string): number {
  if (!isUndecided(table, name)) return 0;
  const { queue } = table.get(name);
  const { exclusive, shared } = openUntil(queue);
  const hasLast = exclusive === shared || queue.at(shared)?.mode === "shared";
  return hasLast ? shared + 1 : shared;
}

/** The last place in line, by mode, whose request could have the lock together with all before it that wait. */
function openUntil(queue: Queue): Readonly<Record<LockMode, number>> {
  const first = queue.findIndex(({ probes }) => !probes);
  const firstExclusive = queue.findIndex(({ probes, mode }) => !probes && mode === "exclusive");
  const last = queue.length - 1;
  return { exclusive: first === -1 ? last : first, shared: firstExclusive === -1 ? last : firstExclusive };
}

/**
 * Has those who keep locks say whether they use what this request waits for; whether its client will hear of that. If not,
 * it waits for a use for certain, or does not wait.
 */
export function inquire(table: LockTable, session: SessionId, { name, xid }: Request, at: LockStep): boolean {
  if (!table.mayHave(session, name, xid)) return false;
  const waiter = table.get(name).queue.find((one) => one.session === session && one.xid === xid);
  if (waiter === undefined || !new DependencySearch(table).isOpen(name, waiter)) return false;
  // One of a group inquires for all.
  if (waiter.inquires) return true;
  const names = locksOf(table, name, waiter);
  for (const other of names) setInquiry(table, other, waiter, true);
  requestUsage(table, names, at);
  return true;
}

/** Tells those in line here who have inquired and wait for a use. Thousands may, so one by one they are looked at, and not looked for. */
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
  table.put(name, { ...table.get(name), queue: Queue.of(rest) });
  for (const waiter of answered) {
    for (const other of locksOf(table, name, waiter)) {
      const { session, xid } = other === name ? waiter : setInquiry(table, other, waiter, false);
      at.notify(session, { type: "waiting", name: other, xid });
    }
  }
}

/** Gives the one in line at this lock. */
function setInquiry(table: LockTable, name: string, waiter: Waiter, inquires: boolean): Waiter {
  const lock = table.get(name);
  const index = lock.queue.findIndex((one) => isSame(one, waiter));
  const changed = { ...lock.queue.at(index)!, inquires };
  table.put(name, { ...lock, queue: lock.queue.with(index, changed) });
  return changed;
}

/** The same request, or one of the same group. */
export function isSame(one: Waiter | undefined, { session, xid, group }: Waiter): boolean {
  return one?.session === session && one.group === group && (group > 0 || one.xid === xid);
}

/**
 * Has those who keep these locks say what they use them for: somebody does not wait for the end of that. `asked`: where that has
 * been done since anybody last came or went.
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
      if (lock.holders.some((one) => !isUncached(one) && !one.asked))
        table.put(other, { ...lock, holders: revokeUnasked(other, lock.holders, at) });
    }
  }
}

/** What was found on the way from one lock to those that it depends on. */
interface Exploration {
  /** Each lock, with the one that depends on it. */
  readonly from: NameMap<string | undefined>;
  /** Here the first in line waits for certain, or nobody is in line; `undefined`: it may have its turn. */
  readonly waitsAt: string | undefined;
}

/**
 * Of which locks it depends whether the first in line here waits: all that it stands for, all that those stand for who are
 * first there, and so on; `verdicts`: of which it is known whether they are undecided.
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

/** These locks, and those where the first in line stands for one of them, too, and so on: where it depends on them whether it waits. */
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

/** All that a request stands for, if it does so here. */
export function locksOf(table: LockTable, name: string, { session, group }: Waiter): readonly string[] {
  return group > 0 ? table.groups.names(session, group) : [name];
}

/** Somebody waits for the end of its uses, does not wait for that, or only looks on: but for the first its clients say at once what it is used for. */
type RevokeReason = "to wait" | "not to wait" | "to look";

/** Has those who keep the lock give it back; gives the holders. */
export function revoke(name: string, holders: readonly Grant[], reason: RevokeReason, at: LockStep): readonly Grant[] {
  return holders.map((holder) => {
    if (isUncached(holder)) return holder;
    const { session, xid, token } = holder;
    const asked = holder.asked || reason !== "to wait";
    const watched = holder.asked ? holder.watched : reason === "to look";
    at.notify(session, { type: "revoke", name, xid, token, answer: asked, isWanted: !watched });
    return { ...holder, asked, watched };
  });
}

/** Has those of them say what they use it for that have not been asked yet; gives the holders. */
function revokeUnasked(name: string, holders: readonly Grant[], at: LockStep): readonly Grant[] {
  return holders.flatMap((holder) => (holder.asked ? [holder] : revoke(name, [holder], "not to wait", at)));
}
