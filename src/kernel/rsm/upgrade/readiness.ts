/**
 * Whether this node may take part in a machine upgrade. A replica that cannot migrate would diverge from those that
 * can, so each node first runs the migration on a copy of its state (a dry run).
 * @module
 */
import type { MachineBuild, MachineVersion, SupportedVersions } from "../../protocol/machine.ts";
import { canRun, versionsOf } from "../../protocol/machine-versions.ts";
import type { Output } from "../output.ts";
import type { SliceScheduler } from "../scheduler.ts";
import type { ReplicatedState } from "../state/state.ts";
import type { UpgradeHold } from "./hold.ts";

export interface ReadinessSetup {
  readonly state: ReplicatedState;
  readonly output: Output;
  readonly scheduler: SliceScheduler;
  readonly hold: UpgradeHold;
  /** The end of the log when the process started. */
  readonly endAtStart: number;
}

export class UpgradeReadiness {
  readonly #setup: ReadinessSetup;
  #hasFailed = false;
  #hasBegun = false;
  #dryRun: ReturnType<MachineBuild["dryRunMigration"]> | undefined;
  /** A dry run begins once the log is executed through this seqno. */
  #dueAt: number | undefined;

  constructor(setup: ReadinessSetup) {
    this.#setup = setup;
  }

  get hold(): UpgradeHold {
    return this.#setup.hold;
  }

  /** Whether this build has failed to migrate the state. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  get isRunning(): boolean {
    return this.#dryRun !== undefined;
  }

  get withholdsVersions(): boolean {
    return this.#hasFailed || this.isRunning;
  }

  /**
   * The versions that this node offers to run. It offers nothing newer during a dry run or after a failure: the
   * migration would fail again here, while nodes with a fixed build succeed.
   */
  get offered(): readonly SupportedVersions[] {
    const { versions: running, machine } = this.#setup.state;
    if (!this.withholdsVersions) return this.hold.allowed;
    return running.map(({ name, version: newest }) => ({
      name,
      versions: versionsOf(machine.supported, name).filter((version) => version <= newest),
    }));
  }

  /** Whether this node may promise to run these versions, which it never does before a dry run. */
  canPromise(versions: readonly MachineVersion[], commit: number): boolean {
    if (this.#dueAt !== undefined || (!this.#hasBegun && this.#applied < commit)) return false;
    if (!this.#hasBegun) this.#begin();
    this.#advanceMeasured();
    return this.#dryRun === undefined && canRun(this.offered, versions);
  }

  /** The state was restored from a snapshot, which another build may have written. */
  restored(): void {
    this.#begin();
    this.#advance();
  }

  /** The process starts without a snapshot, so the dry run must wait until the log is replayed. */
  replaying(): void {
    if (this.#setup.endAtStart > 0) this.#dueAt = this.#setup.endAtStart;
  }

  truncated(seqno: number): void {
    if (this.#dueAt !== undefined) this.#dueAt = Math.min(this.#dueAt, seqno);
  }

  /**
   * An upgrade entry was executed. A replayed failure may be an earlier build's, so this build gets its own dry run.
   */
  upgraded(isMigrated: boolean, isReplayed: boolean): void {
    this.#end();
    this.#hasFailed = !isMigrated;
    if (isReplayed && !isMigrated) this.#begin();
  }

  /** Called after each slice of execution. */
  executed(mayRunSlice: boolean): void {
    if (this.#dueAt !== undefined && this.#applied >= this.#dueAt) this.#begin();
    if (mayRunSlice) this.#advanceMeasured();
  }

  get #applied(): number {
    return this.#setup.state.applied.seqno;
  }

  #begin(): void {
    this.#end();
    this.#hasBegun = true;
    this.#dueAt = undefined;
    this.#dryRun = this.#setup.state.machine.dryRunMigration();
  }

  #advance(): void {
    if (this.#dryRun === undefined) return;
    const { scheduler, endAtStart } = this.#setup;
    for (const slice = scheduler.newSlice(); !slice.isFull;) {
      const step = this.#dryRun.next();
      if (step.done === true) {
        this.#dryRun = undefined;
        this.#hasFailed = !step.value;
        // The state at the end of the log may migrate successfully even if the snapshot's state does not.
        if (this.#hasFailed && this.#applied < endAtStart) this.#dueAt = endAtStart;
        return;
      }
      slice.add(step.value);
    }
  }

  /** A state without its own `snapshot` is copied in one step, and `status` reports that pause. */
  #advanceMeasured(): void {
    if (this.#dryRun === undefined) return;
    this.#setup.output.push({ type: "measure", work: "restore" });
    this.#advance();
  }

  #end(): void {
    this.#dryRun?.return?.();
    this.#dryRun = undefined;
  }
}
