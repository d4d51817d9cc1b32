/**
 * The commands for cached grants, and the notifications that are outstanding for a session
 * (docs/internals/lock-protocol.md).
 * @module
 */
import { MachineError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { grantWaiters, wholeBlock } from "./granting.ts";
import {
  type CachedGrantId,
  type GrantId,
  type LockNotice,
  MAX_REQUESTS_PER_SESSION,
  type Settlement,
  type TokenBlock,
} from "./messages.ts";
import { revoke } from "./revocation.ts";
import type { Grant, Lock, LockStep, LockTable } from "./state.ts";

/**
 * Replaces a cached grant with one ordinary grant for each use, and grants the waiters that are compatible with them.
 */
export function settle(table: LockTable, session: SessionId, settlement: Settlement, at: LockStep): boolean {
  const { name, uses } = settlement;
  const lock = table.get(name);
  const cached = cachedGrant(lock, session, settlement);
  // A repeated `settle` succeeds if its uses exist. They still do, because a client releases none before it has the
  // reply.
  if (cached === undefined) {
    const taken = numbersIn(lock, session);
    return uses.every(({ xid }) => taken.has(xid));
  }
  checkUses(lock, cached, settlement, at);
  const grants = uses.map(
    ({ xid, token, mode, ageMs }): Grant => ({
      ...cached,
      ...{ xid, token, mode, since: at.now - ageMs, waited: false, keep: 0, asked: false, watched: false },
    }),
  );
  for (const grant of grants) table.enter(grant, name);
  table.leave(session, name);
  const holders = lock.holders.without(cached).plus(grants);
  table.put(name, { ...lock, holders });
  grantWaiters(table, [name], at);
  return true;
}

/** How many more requests the session could make after this `settle`; `undefined` if the command adds none. */
export function freeAfterSettling(table: LockTable, input: unknown, session: SessionId): number | undefined {
  const { uses } = Object(input) as Partial<Record<keyof Settlement, unknown>>;
  if (!Array.isArray(uses) || uses.length <= 1) return undefined;
  return MAX_REQUESTS_PER_SESSION - table.requestsOf(session) - (uses.length - 1);
}

/** Refuses impossible uses, which would break the lock for other clients. @throws {MachineError} `InvalidSettlement` */
function checkUses(lock: Lock, cached: Grant, { name, xid, uses }: Settlement, at: LockStep): void {
  const end = wholeBlock(at).token;
  const taken = numbersIn(lock, cached.session);
  const isWrong = uses.some(
    (use) =>
      use.token < cached.token ||
      use.token >= end ||
      (use.mode === "exclusive" && cached.mode === "shared") ||
      taken.has(use.xid),
  );
  if (isWrong) throw new MachineError("InvalidSettlement", { name, xid });
}

/** The numbers of the session's requests at this lock. A set, because thousands of uses may be checked against it. */
function numbersIn({ holders, queue, stolen, declined }: Lock, session: SessionId): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (const all of [holders.ofSession(session), queue, stolen.ofSession(session), declined])
    for (const one of all) if (one.session === session) numbers.add(one.xid);
  return numbers;
}

/**
 * Gives a cached grant all tokens of this entry. They exceed every earlier token, and the entry grants nothing else.
 */
export function refill(table: LockTable, session: SessionId, grant: GrantId, at: LockStep): TokenBlock | null {
  return cachedGrant(table.get(grant.name), session, grant) === undefined ? null : wholeBlock(at);
}

/** Asks the clients of these cached grants to report their uses, unless they were already asked. */
export function survey(table: LockTable, grants: readonly CachedGrantId[], at: LockStep): number {
  let asked = 0;
  for (const { name, session, xid } of grants) {
    const lock = table.get(name);
    const cached = lock.holders.get(session, xid);
    if (cached === undefined || cached.keep === 0 || cached.asked) continue;
    table.put(name, { ...lock, holders: revoke(name, lock.holders, "query", at) });
    asked++;
  }
  return asked;
}

/** Derives the outstanding notifications of a session from the state, so that any primary can send them again. */
export function outstandingNotices(table: LockTable, session: SessionId): LockNotice[] {
  const notices: LockNotice[] = [];
  for (const name of table.eachNameOf(session)) {
    const lock = table.get(name);
    for (const grant of lock.holders.ofSession(session)) notices.push(...noticesAbout(name, grant, lock));
    for (const { xid, token } of lock.stolen.ofSession(session)) notices.push({ type: "stolen", name, xid, token });
    for (const { session: requester, xid } of lock.declined) {
      if (requester === session) notices.push({ type: "declined", name, xid });
    }
  }
  return notices;
}

function* noticesAbout(name: string, grant: Grant, { queue }: Lock): Generator<LockNotice> {
  const { xid, token, keep, waited, asked, watched } = grant;
  if (waited) yield { type: "granted", name, xid, token, keep };
  if (keep === 0 || !(asked || queue.length > 0)) return;
  yield { type: "revoke", name, xid, token, answer: asked, isWanted: !watched };
}

function cachedGrant({ holders }: Lock, session: SessionId, { xid, token }: GrantId): Grant | undefined {
  const grant = holders.get(session, xid);
  return grant?.token === token && grant.keep > 0 ? grant : undefined;
}
