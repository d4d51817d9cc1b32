/**
 * The steal by token. The comparison and the steal are one step, so a lock that changes hands meanwhile stays with its
 * new holder.
 * @module
 */
import { grantWaiters, notifyStolen } from "./granting.ts";
import type { EndGrantsReply, GrantsToEnd } from "./messages.ts";
import { revoke } from "./revocation.ts";
import { isUncached, type LockStep, type LockTable } from "./state.ts";

export function endGrants(table: LockTable, input: GrantsToEnd, at: LockStep): EndGrantsReply {
  const { name, tokens, isLast: skipsCachingClient } = input;
  const lock = table.get(name);
  const { barred } = lock;
  if (input.endsDelay && barred !== undefined && tokens.includes(barred.token)) {
    table.put(name, { ...lock, barred: undefined });
    grantWaiters(table, [name], at);
    return [barred.token];
  }
  const { first } = lock.holders;
  if (first === undefined || first.permits > 0) return [];
  // Only its client knows with which token a cached lock is in use.
  if (!isUncached(first) && !skipsCachingClient && tokens.some((token) => token >= first.token)) {
    if (!first.asked) table.put(name, { ...lock, holders: revoke(name, lock.holders, "query", at) });
    return "asked";
  }
  const named = new Set(tokens);
  const ended = [...lock.holders].filter(({ token }) => named.has(token));
  if (ended.length === 0) return [];
  const holders = ended.reduce((rest, grant) => rest.without(grant), lock.holders);
  table.put(name, { ...lock, holders, stolen: lock.stolen.plus(ended) });
  notifyStolen(name, ended, at);
  grantWaiters(table, [name], at);
  return ended.map(({ token }) => token);
}
