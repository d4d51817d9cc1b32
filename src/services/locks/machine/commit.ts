/**
 * What a commit does in the lock machine.
 * @module
 */
import type { Holding } from "./carrier.ts";
import { grantWaiters } from "./granting.ts";
import { removeGrant } from "./requests.ts";
import type { Grant, LockStep, LockTable } from "./state.ts";

/**
 * The grant to which a token belongs, if it still holds the lock. A cached grant owns every token from its first,
 * because it is the only holder and `refill` leaves no record.
 */
export function grantHeld(table: LockTable, { name, session, token }: Holding): Grant | undefined {
  const own = table.get(name).holders.ofSession(session);
  return own.find((one) => (one.keep > 0 ? one.token <= token : one.token === token));
}

/** The queues advance once, at the end. Tokens derive from the log index, so a second round would repeat them. */
export function releaseAll(table: LockTable, holdings: readonly Holding[], at: LockStep): void {
  for (const holding of holdings) {
    const grant = grantHeld(table, holding);
    if (grant !== undefined) removeGrant(table, holding.name, grant, at);
  }
  grantWaiters(table, [...new Set(holdings.map(({ name }) => name))], at);
}
