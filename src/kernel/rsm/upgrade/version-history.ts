/**
 * Tells which machine versions are in effect at any log index, even if that entry is not executed yet. The versions
 * also determine which features of the protocol are on.
 * @module
 */
import type { MachineVersion } from "../../protocol/machine.ts";
import { type Feature, hasFeature } from "../../protocol/machine-versions.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { ReplicatedState } from "../state/state.ts";
import type { MachinesRecord } from "./machines-record.ts";

export class VersionHistory {
  readonly #log: ReplicatedLog;
  readonly #state: ReplicatedState;
  readonly #record: MachinesRecord;

  constructor(log: ReplicatedLog, state: ReplicatedState, record: MachinesRecord) {
    this.#log = log;
    this.#state = state;
    this.#record = record;
  }

  /** The versions after the entry at `seqno`. An upgrade that is not executed yet is assumed to succeed. */
  after(seqno: number): readonly MachineVersion[] {
    return this.#log.upgrades.versionsAfter(seqno, this.#state.appliedSeqno, this.#state.versions);
  }

  /** Whether the log has switched the feature on at or before `seqno`. */
  hasFeatureAt(seqno: number, feature: Feature): boolean {
    return hasFeature(this.after(seqno), feature);
  }

  /** Whether an upgrade after `seqno` has ever failed on this node. */
  hasFailedUpgradeAfter(seqno: number): boolean {
    const { appliedSeqno, versions } = this.#state;
    return this.#record.hasFailedAfter(seqno) || this.#log.upgrades.hasFailedAfter(seqno, appliedSeqno, versions);
  }
}
