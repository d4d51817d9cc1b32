/**
 * Rule 12: mutual exclusion. It is checked in every replica's lock table, in the committed replies and notifications,
 * and in what clients believe when they act.
 * @module
 */

import type { Lock } from "../../../../src/services/locks/machine/state.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { GrantEvent, LockModel, LockRequest, LockStep, ModelGrant } from "./lock-model.ts";
import { isConflict } from "./lock-queue.ts";

export const exclusion = (model: LockModel): Rule => ({
  number: 12,
  statement: "An exclusive holder is the only holder of its lock. An ended session neither holds nor waits for a lock.",
  watch(_facts, violated) {
    return {
      applied(entry, result) {
        const locks = model.stepOf(entry, result);
        const fault = locks === undefined ? undefined : faultOfStep(model, locks);
        if (fault !== undefined) violated(`${fault} (at ${entry.seqno})`);
      },
      ended() {
        for (const { name, holders, queue } of model.locks)
          for (const { session } of [...holders, ...queue])
            if (!model.sessions.has(session)) violated(`session ${session} is over and holds or waits for ${name}`);
      },
    };
  },
});

function faultOfStep(model: LockModel, { grants, touched, fault }: LockStep): string | undefined {
  if (fault !== undefined) return fault;
  for (const event of grants) {
    const fault = faultOfGrant(event);
    if (fault !== undefined) return fault;
    const { session } = event.grant;
    if (!model.sessions.has(session)) return `${event.lock.name} is granted to session ${session}, which is over`;
  }
  for (const { name, holders } of touched) {
    const [one] = holders;
    if (one !== undefined && one.permits > 0 && holders.length > one.permits)
      return `${name} has ${one.permits} permits and ${holders.length} holders`;
    const other = holders.find((holder) => one !== undefined && holder !== one && isConflict(one, holder));
    if (other !== undefined) return `${name} is held by ${nameOf(one as ModelGrant)} and ${nameOf(other)}`;
  }
  return undefined;
}

function faultOfGrant({ lock, grant, beside, tooEarlyMs }: GrantEvent): string | undefined {
  if (tooEarlyMs > 0) return `${lock.name} is granted to ${nameOf(grant)} ${tooEarlyMs} ms before a lock delay is over`;
  const other = beside.find((one) => isConflict(one, grant));
  if (other === undefined) return undefined;
  return `${lock.name} is granted to ${nameOf(grant)} while ${nameOf(other)} holds it`;
}

/** Checks the holders in a replica's lock table. */
export function faultOfHolders(name: string, { barred, ...lock }: Lock): string | undefined {
  const holders = [...lock.holders];
  const [first] = holders;
  if (first === undefined) return undefined;
  if (barred !== undefined) return `${name} is held by ${nameOf(first)} and barred until ${barred.until}`;
  const max = first.permits > 0 ? first.permits : Number.POSITIVE_INFINITY;
  const isShared = holders.length <= max && holders.every(({ mode, keep }) => mode === "shared" && keep === 0);
  if (holders.length < 2 || isShared) return undefined;
  return `${name} is held by ${holders.map(nameOf).join(" and ")}`;
}

/** Checks that a replica has released everything of an ended session. */
export function faultOfEnded(session: string, name: string, { holders, queue }: Lock): string | undefined {
  const isLeft = [...holders, ...queue].some((one) => one.session === session);
  return isLeft ? `session ${session} is over and still holds or waits for ${name}` : undefined;
}

function nameOf({ session, xid, mode }: Pick<LockRequest, "session" | "xid" | "mode">): string {
  return `${session}/${xid} (${mode})`;
}
