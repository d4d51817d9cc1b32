/**
 * Keeps a build from starting on data that needs machine versions which the build lacks.
 * @module
 */

import { decodeUpgrade } from "../protocol/codec/upgrade-body.ts";
import type { Entry } from "../protocol/entry.ts";
import type { ViewstampError } from "../protocol/errors.ts";
import type { MachineVersion, SupportedVersions } from "../protocol/machine.ts";
import { cannotRun, canRun, oldestOf, versionOf } from "../protocol/machine-versions.ts";
import type { DurableState } from "../protocol/storage.ts";

/**
 * Why this build must not start on this data, or `undefined`. `upgrades` are the stored entries that change versions.
 * The snapshot's versions are checked when it is restored.
 */
export function refuseData(
  supported: readonly SupportedVersions[],
  durable: DurableState,
  upgrades: readonly Entry[],
): ViewstampError | undefined {
  const { identity, machines, snapshot, view, entries } = durable;
  const restored = snapshot?.at.seqno ?? 0;
  const { origin = [], promised = [] } = machines ?? {};
  if (promised.length > 0 && !canRun(supported, stillBinding(promised, supported))) {
    return cannotRun(supported, promised, "this node has promised its cluster that it can run");
  }
  // A member counts as a replica of all future entries, so it must support the versions that the log starts with even
  // while its log is empty.
  const isMember = view?.members.some(({ incarnation }) => incarnation === identity?.incarnation) === true;
  const isReplayed = snapshot === undefined && machines !== undefined && (isMember || entries.length > 0);
  if (isReplayed && !canRun(supported, origin)) return cannotRun(supported, origin, "the stored log begins with");
  for (const { seqno, body } of upgrades) {
    if (seqno <= restored) continue;
    const { to } = decodeUpgrade(body);
    if (!canRun(supported, to)) return cannotRun(supported, to, "the stored log upgrades to");
  }
  return undefined;
}

/**
 * Raises each promised version to the oldest that this build has. A node that missed an upgrade runs newer versions
 * than it promised. This is safe because the log's origin or the snapshot is still checked against the build.
 */
function stillBinding(promised: readonly MachineVersion[], supported: readonly SupportedVersions[]): MachineVersion[] {
  const oldest = oldestOf(supported);
  return promised.map(({ name, version }) => ({ name, version: Math.max(version, versionOf(oldest, name)) }));
}
