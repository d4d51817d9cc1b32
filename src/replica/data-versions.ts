/**
 * Whether a program may start on data: not if an older or newer one must, by what the data holds.
 * @module
 */

import { decodeUpgrade } from "../protocol/codec/upgrade-body.ts";
import type { Entry } from "../protocol/entry.ts";
import type { ViewstampError } from "../protocol/errors.ts";
import type { MachineAbility, MachineVersion } from "../protocol/machine.ts";
import { cannotRun, canRun, oldestOf, versionOf } from "../protocol/machine-versions.ts";
import type { DurableState } from "../protocol/storage.ts";

/**
 * Why this program must not start on this data, or `undefined`. What a snapshot holds is seen when it is restored.
 * `upgrades`: those of the entries that change versions.
 */
export function refuseData(
  able: readonly MachineAbility[],
  durable: DurableState,
  upgrades: readonly Entry[],
): ViewstampError | undefined {
  const { identity, machines, snapshot, view, entries } = durable;
  const restored = snapshot?.at.seqno ?? 0;
  const { origin = [], promised = [] } = machines ?? {};
  if (promised.length > 0 && !canRun(able, stillBinding(promised, able))) {
    return cannotRun(able, promised, "this node has promised its cluster that it can run");
  }
  // A member counts as a copy of what is to come: it must be able to execute it, also while its log is empty.
  const isMember = view?.members.some(({ incarnation }) => incarnation === identity?.incarnation) === true;
  const isReplayed = snapshot === undefined && machines !== undefined && (isMember || entries.length > 0);
  if (isReplayed && !canRun(able, origin)) return cannotRun(able, origin, "the stored log begins with");
  for (const { seqno, body } of upgrades) {
    if (seqno <= restored) continue;
    const { to } = decodeUpgrade(body);
    if (!canRun(able, to)) return cannotRun(able, to, "the stored log upgrades to");
  }
  return undefined;
}

/**
 * A node that was away for an upgrade has promised less than it runs. A program that has only newer versions than those promised
 * starts on no other data than such: the beginning of the log, or the snapshot, sees to that.
 */
function stillBinding(promised: readonly MachineVersion[], able: readonly MachineAbility[]): MachineVersion[] {
  const oldest = oldestOf(able);
  return promised.map(({ name, version }) => ({ name, version: Math.max(version, versionOf(oldest, name)) }));
}
