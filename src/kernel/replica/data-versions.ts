/**
 * Refuses to start a node that cannot serve the machine versions in its data. There are two causes:
 * - The node's *build* (its release and machine definitions) lacks a version that the data needs.
 * - The build needs an upgrade at once, but `upgradeAfterMs` would delay that upgrade.
 * @module
 */

import { decodeUpgrade } from "../protocol/codec/upgrade-body.ts";
import type { Entry } from "../protocol/entry.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { MachineUpgrades, MachineVersion, SupportedVersions } from "../protocol/machine.ts";
import {
  type Build,
  cannotRun,
  canRun,
  FEATURE_LEVELS,
  featureLevel,
  hasFeature,
  isSystemName,
  lacksServices,
  levelOrVersionOf,
  newestOfBoth,
  oldestOf,
  versionOf,
} from "../protocol/machine-versions.ts";
import type { CoreOptions } from "../protocol/options.ts";
import { ROLLBACK_FLOOR } from "../protocol/release.ts";
import type { DurableState } from "../protocol/storage.ts";
import { isOfMember } from "../storage/stored-state.ts";

/**
 * Returns an error if this build cannot run the stored data. `upgrades` are the log's entries that change versions. The
 * snapshot's versions are checked later, when it is restored.
 */
export function refuseData(
  build: Build,
  durable: DurableState,
  upgrades: readonly Entry[],
): ViewstampError | undefined {
  const { supported } = build;
  const { machines, snapshot, entries } = durable;
  const restored = snapshot?.at.seqno ?? 0;
  const { origin = [], promised = [] } = machines ?? {};
  if ((machines ?? durable.view) !== undefined && lacksServices(supported, origin))
    return cannotRun(build, origin, "the stored log begins with");
  if (promised.length > 0 && !canRun(supported, stillBinding(promised, supported))) {
    return cannotRun(build, promised, "this node has promised its cluster that it can run");
  }
  // A member counts as a replica of all future entries, so it must support the versions that the log starts with even
  // while its log is empty.
  const isReplayed = snapshot === undefined && machines !== undefined && (isOfMember(durable) || entries.length > 0);
  if (isReplayed && !canRun(supported, origin)) return cannotRun(build, origin, "the stored log begins with");
  for (const { seqno, body } of upgrades) {
    if (seqno <= restored) continue;
    const { to } = decodeUpgrade(body);
    if (!canRun(supported, to)) return cannotRun(build, to, "the stored log upgrades to");
  }
  return undefined;
}

/**
 * Returns an error if the upgrade hold (the delay that allows a rollback) would block an upgrade that this build needs.
 * Data older than `ROLLBACK_FLOOR` must be upgraded at once, which conflicts with `upgradeAfterMs`. A definition with
 * `since` needs the feature `edits`, which may be on hold. Call this after any snapshot has been restored.
 */
export function refuseHold(
  { upgradeAfterMs, floorVersions = [] }: CoreOptions,
  durable: DurableState,
  upgrades: readonly Entry[],
  { versions: restored, build: { edits } }: Pick<MachineUpgrades, "versions" | "build">,
): ViewstampError | undefined {
  // A non-member without a snapshot knows only its cluster's first versions, which may be long out of date.
  if (upgradeAfterMs === 0 || (durable.snapshot === undefined && !isOfMember(durable))) return undefined;
  const { origin = [], promised = [] } = durable.machines ?? {};
  const logged = upgrades.map(({ body }) => decodeUpgrade(body).to);
  const stored = [promised, ...logged].reduce(newestOfBoth, durable.snapshot === undefined ? origin : restored);
  const edited = edits.find(({ name, version }) => versionOf(stored, name) > 0 && versionOf(stored, name) < version);
  if (edited !== undefined && !hasFeature(stored, "edits")) {
    const text = `machine "${edited.name}" has since, which needs feature level ${FEATURE_LEVELS.edits}, but this data is still held at level ${featureLevel(stored)} so that you can roll back to the previous release. No data was changed. To end that time, start with upgradeAfterMs: 0 (--upgrade-after 0); in a cluster, deploy that option with the unedited machine first. Or keep the old definition as previous`;
    return new ViewstampError("InvalidOptions", text, { data: { option: "upgradeAfterMs" } });
  }
  const isOld = ({ name, version }: MachineVersion): boolean =>
    levelOrVersionOf(stored, name) < version && (isSystemName(name) || versionOf(stored, name) > 0);
  if (!upgradeAfterMs || !floorVersions.some(isOld)) return undefined;
  const release = `viewstamp ${ROLLBACK_FLOOR.name}`;
  const text = `upgradeAfterMs cannot hold this data, which has not switched to the versions of ${release} and must do so at once. Let ${release} switch first; or save a backup, which is then your only way back, and start once without upgradeAfterMs`;
  return new ViewstampError("InvalidOptions", text, { data: { option: "upgradeAfterMs" } });
}

/**
 * Raises each promised version to at least the oldest that this build supports: a node that missed an upgrade may run
 * newer versions than it promised. This is safe because the stored log or snapshot is still checked against the build.
 */
function stillBinding(promised: readonly MachineVersion[], supported: readonly SupportedVersions[]): MachineVersion[] {
  const oldest = oldestOf(supported);
  return promised.map(({ name, version }) => ({ name, version: Math.max(version, versionOf(oldest, name)) }));
}
