/**
 * Rules 12 and 14 as seen in the lock machine's state, after every step of every replica.
 * @module
 */

import { withOwnParts } from "../../../../../src/kernel/machine/definitions/built-in.ts";
import type {
  AnyMachine,
  Command,
  CommandContext,
  SessionEndContext,
  StepContext,
} from "../../../../../src/kernel/machine/definitions/definition.ts";
import type { OwnParts } from "../../../../../src/kernel/machine/definitions/parts.ts";
import { type LockCommands, type LockMachine, locks } from "../../../../../src/services/locks/machine/machine.ts";
import type { LockTable } from "../../../../../src/services/locks/machine/state.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import { faultOfEnded, faultOfHolders } from "../../rules/exclusion.ts";
import { faultOfQueue } from "../../rules/wake-ups.ts";

/** The real lock machine, checked after every step in both of its versions. */
export function watchedLocks(violated: Violated): AnyMachine {
  const previous = watchedVersion(locks.previous as unknown as LockMachine, violated);
  // A spread leaves these out.
  const { countDowntime, unproved } = locks as unknown as Required<OwnParts>;
  return withOwnParts({ ...watchedVersion(locks, violated), previous } as AnyMachine, { countDowntime, unproved });
}

function watchedVersion(machine: LockMachine, violated: Violated): AnyMachine {
  const watched = <Input, Output>(given: Command<LockTable, Input, Output>): Command<LockTable, Input, Output> =>
    Object.assign((table: LockTable, input: Input, ctx: CommandContext) => {
      const reply = given(table, input, ctx);
      checkAll(table, violated);
      return reply;
    }, given);
  const { acquire, acquireAll, release, cancel, settle, refill, inquire, endGrants } = machine.commands;
  const commands: LockCommands = {
    ...machine.commands,
    acquire: watched(acquire),
    acquireAll: watched(acquireAll),
    release: watched(release),
    cancel: watched(cancel),
    settle: watched(settle),
    refill: watched(refill),
    inquire: watched(inquire),
    ...(machine.version > 1 && { endGrants: watched(endGrants) }),
  };
  const sessionEnded = (table: LockTable, session: string, ctx: SessionEndContext): void => {
    const names = table.namesOf(session);
    machine.sessionEnded?.(table, session, ctx);
    checkAll(table, violated);
    for (const name of names) {
      const left = faultOfEnded(session, name, table.get(name));
      if (left !== undefined) violated(12, left);
    }
    if (table.groups.of(session).length > 0)
      violated(12, `session ${session} has ended and one of its groups is still queued`);
  };
  const tick = (table: LockTable, ctx: StepContext): void => {
    machine.tick?.(table, ctx);
    checkAll(table, violated);
  };
  return Object.freeze({ ...machine, commands, sessionEnded, tick }) as unknown as AnyMachine;
}

/** A step may grant other locks than its own, so all are checked. */
function checkAll(table: LockTable, violated: Violated): void {
  for (const [name, lock] of table.from("")) {
    const held = faultOfHolders(name, lock);
    if (held !== undefined) violated(12, held);
    const queued = faultOfQueue(table, name, lock);
    if (queued !== undefined) violated(14, queued);
  }
}
