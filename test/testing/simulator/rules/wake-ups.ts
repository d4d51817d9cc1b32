/**
 * Rule 14: no lost wake-up. It is checked in every replica's lock table, in the committed replies and notifications,
 * and in what a primary sends to a client that connects.
 * @module
 */

import { decodeNotice } from "../../../../src/kernel/protocol/calls.ts";
import { isUndecided } from "../../../../src/services/locks/machine/revocation.ts";
import {
  isCachedByOther,
  isCompatible,
  isSteal,
  isUsedAgainst,
  type Lock,
  type LockTable,
} from "../../../../src/services/locks/machine/state.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import { notifications, watchNotifications } from "../../../../src/testing/simulator/oracle/rules/notifications.ts";
import type { GrantEvent, LockModel, LockRequest, LockStep, ModelLock, Outstanding } from "./lock-model.ts";
import { blockersOf, isStuck, locksOf } from "./lock-queue.ts";

export const wakeUps = (model: LockModel): Rule => ({
  ...notifications,
  watch(facts, violated) {
    model.versions = () => facts.replay?.state.machine.versions ?? [];
    return {
      ...watchNotifications(violated, {
        resent: (body) => model.count(`"${typeOf(body)}" said again`),
        keptAlive(node, core, session, outstanding) {
          if (core.applied !== facts.committedThrough) return;
          const notices = outstanding.map((body) => decodeNotice(body)).filter(({ machine }) => machine === "locks");
          for (const expected of model.outstanding(session))
            if (!notices.some(({ value }) => isSameNotice(expected, value as Outstanding)))
              violated(`${node.id} has forgotten to tell session ${session} ${textOf(expected)}`);
        },
      }),
      applied(entry, result) {
        const step = model.stepOf(entry, result);
        const fault = step && faultOfStep(model, step);
        if (fault !== undefined) violated(`${fault} (at ${entry.seqno})`);
      },
    };
  },
});

function typeOf(body: Uint8Array): string {
  const { machine, value } = decodeNotice(body);
  return machine === "locks" ? (value as Outstanding).type : machine;
}

function isSameNotice({ type, name, xid, answer }: Outstanding, notice: Outstanding): boolean {
  return notice.type === type && notice.name === name && notice.xid === xid && (!answer || notice.answer);
}

function textOf({ type, name, xid, answer }: Outstanding): string {
  return `"${type}" about ${name}/${xid}${answer ? ", and that a request waits for an answer" : ""}`;
}

function faultOfStep(model: LockModel, { grants, touched, stuck }: LockStep): string | undefined {
  if (stuck !== undefined) return stuck;
  for (const event of grants) {
    const fault = faultOfOrder(event);
    if (fault !== undefined) return fault;
  }
  for (const lock of touched) {
    const fault = faultOfModelQueue(model, lock);
    if (fault !== undefined) return fault;
  }
  return undefined;
}

function faultOfOrder({ lock, grant, overtaken, isUnasked }: GrantEvent): string | undefined {
  if (isUnasked) return `${lock.name} is granted to ${nameOf(grant)}, which does not wait for it`;
  return overtaken === undefined
    ? undefined
    : `${lock.name} is granted to ${nameOf(grant)} before ${nameOf(overtaken)}, which came first`;
}

function faultOfModelQueue(model: LockModel, lock: ModelLock): string | undefined {
  const { name, queue } = lock;
  const [first] = queue;
  if (first === undefined) return undefined;
  if (canBeGranted(model, first, lock))
    return `${name} could be granted to ${nameOf(first)}, which heads the queue, and is not`;
  const isLate = isStuck(model, lock);
  const probing = queue.find(({ probes }) => probes);
  if (probing !== undefined && isLate) return `${nameOf(probing)} is not told that ${name} is in use`;
  const steal = queue.find(({ stealsSince }) => stealsSince !== undefined);
  const kept = (steal === undefined ? blockersOf(first, lock) : lock.holders).filter((holder) => holder.isKept);
  if (steal !== undefined && kept.every(({ session }) => session === steal.session) && isLate)
    return `${nameOf(steal)} could steal ${name}, and does not`;
  const inquiring = lock.inquiring.find(({ probes, stealsSince }) => !probes && stealsSince === undefined);
  if (inquiring !== undefined && isLate) return `${nameOf(inquiring)} is not told that it waits for ${name}`;
  const isAnswerDue = probing !== undefined || steal !== undefined || inquiring !== undefined;
  const unnotified = kept.find(({ told }) => told === "nothing" || (isAnswerDue && told !== "answer"));
  return unnotified === undefined
    ? undefined
    : `${nameOf(unnotified)} keeps ${name} and is not told that others want it`;
}

/** A group must head the queue of each of its locks. */
function canBeGranted(model: LockModel, first: LockRequest, lock: ModelLock): boolean {
  const { group } = first;
  return locksOf(model, first, lock).every(
    (one) =>
      one.delayedUntil === undefined &&
      (group === undefined || one.queue[0]?.group === group) &&
      blockersOf(first, one).length === 0,
  );
}

/** The same check on a replica's lock table. */
export function faultOfQueue(table: LockTable, name: string, lock: Lock): string | undefined {
  const [first] = lock.queue;
  if (first === undefined) return undefined;
  const { session, group } = first;
  const locks = group === 0 ? [lock] : table.groups.names(session, group).map((other) => table.get(other));
  const isFirst = ({ queue: [head] }: Lock): boolean => head?.session === session && head.group === group;
  if (locks.length === 0) return `${nameOf(first)} waits for ${name} in a group that there is not`;
  if (locks.every((one) => isFirst(one) && isCompatible(one, first)))
    return `${name} could be granted to ${nameOf(first)}, which heads the queue, and is not`;
  const isInUse = first.probes && locks.some((one) => isFirst(one) && isUsedAgainst(one, first));
  if (isInUse) return `${nameOf(first)} is not told that ${name} is in use`;
  const steal = lock.queue.find(isSteal);
  return steal === undefined || isCachedByOther(lock, steal) || isUndecided(table, name)
    ? undefined
    : `${nameOf(steal)} could steal ${name}, and does not`;
}

function nameOf({ session, xid, mode }: Pick<LockRequest, "session" | "xid" | "mode">): string {
  return `${session}/${xid} (${mode})`;
}
