/**
 * What the lock machine does about locks that clients keep after use: it has them given back, hears what they are used
 * for, and gives them tokens. The notices are a view of the state: see docs/internals/lock-protocol.md.
 * @module
 */
import { MachineError } from "../../protocol/errors.ts";
import type { SessionId } from "../../protocol/session.ts";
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

/** Replaces a kept tenure by its uses, and lets in whoever has waited for no more than that. */
export function settle(table: LockTable, session: SessionId, settlement: Settlement, at: LockStep): boolean {
  const { name, uses } = settlement;
  const lock = table.get(name);
  const cached = cachedGrant(lock, session, settlement);
  // Asked again it says what came of it: no use is given back before its client has the answer.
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
  const holders = lock.holders.flatMap((holder) => (holder === cached ? grants : [holder]));
  table.put(name, { ...lock, holders });
  grantWaiters(table, [name], at);
  return true;
}

/** How many more requests the session could make after this `settle`; `undefined` if the command adds none. */
export function roomAfterSettling(table: LockTable, input: unknown, session: SessionId): number | undefined {
  const { uses } = Object(input) as Partial<Record<keyof Settlement, unknown>>;
  if (!Array.isArray(uses) || uses.length <= 1) return undefined;
  return MAX_REQUESTS_PER_SESSION - table.requestsOf(session) - (uses.length - 1);
}

/** A client that says what cannot be would break the lock for others. @throws {MachineError} */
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

/** The session's requests that have a part in the lock. Thousands may be asked for, and thousands be there. */
function numbersIn({ holders, queue, stolen, declined }: Lock, session: SessionId): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (const all of [holders, queue, stolen, declined])
    for (const one of all) if (one.session === session) numbers.add(one.xid);
  return numbers;
}

/** The tokens of a refill are greater than all that were given out before, and nobody else gets any by this entry. */
export function refill(table: LockTable, session: SessionId, grant: GrantId, at: LockStep): TokenBlock | null {
  return cachedGrant(table.get(grant.name), session, grant) === undefined ? null : wholeBlock(at);
}

/** Asks the clients of kept tenures for what they use; those that are being asked already are not asked again. */
export function survey(table: LockTable, grants: readonly CachedGrantId[], at: LockStep): number {
  let asked = 0;
  for (const { name, session, xid } of grants) {
    const lock = table.get(name);
    const cached = lock.holders.find((one) => one.session === session && one.xid === xid && one.keep > 0 && !one.asked);
    if (cached === undefined) continue;
    const holders = lock.holders.flatMap((one) => (one === cached ? revoke(name, [cached], "to look", at) : [one]));
    table.put(name, { ...lock, holders });
    asked++;
  }
  return asked;
}

/** What is outstanding for a session: read from the state, so that any primary can say it again. */
export function outstandingNotices(table: LockTable, session: SessionId): LockNotice[] {
  const notices: LockNotice[] = [];
  for (const name of table.eachNameOf(session)) {
    const lock = table.get(name);
    for (const grant of lock.holders) {
      if (grant.session === session) notices.push(...noticesAbout(name, grant, lock));
    }
    for (const { session: robbed, xid, token } of lock.stolen) {
      if (robbed === session) notices.push({ type: "stolen", name, xid, token });
    }
    for (const { session: probing, xid } of lock.declined) {
      if (probing === session) notices.push({ type: "declined", name, xid });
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
  return holders.find((one) => one.session === session && one.xid === xid && one.token === token && one.keep > 0);
}
