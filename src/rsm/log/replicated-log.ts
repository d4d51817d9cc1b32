/**
 * This node's log, how much of it is durable and committed, the state executed from it, and the snapshots that let it
 * be cut short.
 * @module
 */
import type { Config } from "../../config/config.ts";
import { decodeUpgrade } from "../../protocol/codec/upgrade-body.ts";
import type { Entry } from "../../protocol/entry.ts";
import { assert, ViewstampError } from "../../protocol/errors.ts";
import type { MachineAbility, MachineVersion } from "../../protocol/machine.ts";
import { featureLevel, sameVersions, withoutSystem } from "../../protocol/machine-versions.ts";
import type { CoreOptions } from "../../protocol/options.ts";
import type { ServedResult } from "../../protocol/results.ts";
import type { DurableState, SnapshotInfo } from "../../protocol/storage.ts";
import { type NodeId, ORIGIN, type Viewstamp } from "../../protocol/view.ts";
import type { AwakeClock } from "../awake-clock.ts";
import type { CoreEvent } from "../events.ts";
import type { Output } from "../output.ts";
import { AdmissionBackoff } from "../primary/admission-backoff.ts";
import { ResultCheck } from "../results/result-check.ts";
import { beyondRepairText } from "../results/texts.ts";
import { Slice } from "../slice.ts";
import { SnapshotPolicy } from "../snapshots/policy.ts";
import { ReplicatedTime } from "../state/replicated-time.ts";
import type { AppliedEntry, ReplicatedState } from "../state/state.ts";
import { StateMeter } from "../state/state-meter.ts";
import { MachinesRecord } from "../upgrade/machines-record.ts";
import { UpgradeReadiness } from "../upgrade/readiness.ts";
import { LogDurability } from "./durability.ts";
import { Log } from "./log.ts";
import { UpgradeEntries } from "./upgrade-entries.ts";

/** How it begins, and goes on in slices. */
export interface LogStart {
  /** Those of the durable entries that change machine versions, if somebody has looked: there may be very many entries. */
  readonly upgrades?: readonly Entry[];
  /**
   * One step executes so many entries at most, so that a long log is no long pause: few, for the hands know the time and may
   * ask for more within the turn.
   */
  readonly sliceEntries: number;
  /** And of sessions that may have fallen silent it looks at so many in one go. */
  readonly sliceSessions: number;
  /** What restoring the newest snapshot has cost at the start. */
  readonly restorePauseMs?: number;
}

export interface ReplicatedLogSetup extends LogStart {
  readonly options: CoreOptions;
  readonly config: Config;
  readonly output: Output;
  readonly clock: AwakeClock;
  readonly runtime: string;
  readonly durable: DurableState;
  /** Restored from the newest snapshot, if there is one. */
  readonly state: ReplicatedState;
}

/** How it went with a snapshot, or with work on the state that was to be measured. */
type StateEvent = Extract<CoreEvent, { type: "snapshotSaved" | "snapshotFailed" | "measured" }>;

export class ReplicatedLog {
  readonly options: CoreOptions;
  readonly config: Config;
  readonly output: Output;
  readonly log: Log;
  readonly durability: LogDurability;
  readonly state: ReplicatedState;
  readonly switches: UpgradeEntries;
  readonly machinesRecord: MachinesRecord;
  readonly time: ReplicatedTime;
  readonly results: ResultCheck;
  #snapshot: SnapshotInfo | undefined;
  readonly #sliceEntries: number;
  readonly sliceSessions: number;
  #commit: number;
  /** `continue` has been asked for and not come yet. */
  #continues = false;
  readonly snapshots: SnapshotPolicy;
  readonly meter: StateMeter;
  readonly readiness: UpgradeReadiness;
  readonly admissionPace: AdmissionBackoff;
  /** Why the state that others have sent could not be restored; empty once it could, or is not needed. */
  whyUnrestored = "";
  /** How many snapshots of others have been begun since one was here. */
  loadsBegun = 0;
  #snapshotPauseMs = 0;
  #restorePauseMs: number;
  /** The log through this place has been given to the disk, durable or not. */
  #handedThrough: number;
  /** The empty state is that of the versions in which the cluster began. */
  #hasBegun = false;
  #hasHeardResults = false;

  constructor(setup: ReplicatedLogSetup) {
    const { options, config, output, durable, upgrades, state, restorePauseMs = 0 } = setup;
    this.options = options;
    this.config = config;
    this.output = output;
    this.state = state;
    this.time = new ReplicatedTime(setup.clock);
    this.admissionPace = new AdmissionBackoff(options.suspectMs);
    this.log = new Log(durable.base, durable.entries);
    this.durability = new LogDurability(this.log.end);
    this.switches = new UpgradeEntries(upgrades ?? durable.entries);
    this.machinesRecord = new MachinesRecord(durable.machines, config, output);
    this.#snapshot = durable.snapshot;
    this.#sliceEntries = setup.sliceEntries;
    this.sliceSessions = setup.sliceSessions;
    this.#restorePauseMs = restorePauseMs;
    // What was executed was committed. A learner may need the snapshot after an upgrade, and the view that learner to commit at all.
    this.#commit = Math.max(state.applied.seqno, this.machinesRecord.lastExecuted(this.log.end));
    const recorded = this.#recordedResult(durable);
    if (recorded !== undefined) this.commitThrough(recorded.seqno);
    this.results = new ResultCheck({ state, options, output, runtime: setup.runtime, recorded });
    this.#handedThrough = this.log.end;
    this.#hasBegun = durable.snapshot !== undefined;
    this.meter = new StateMeter(state, options);
    this.snapshots = new SnapshotPolicy(options, output);
    this.readiness = new UpgradeReadiness({ state, output, newSlice: () => this.newSlice(), endAtStart: this.log.end });
    if (durable.view !== undefined) this.begin();
    if (durable.snapshot === undefined) this.readiness.replaying();
    else this.readiness.restored();
  }

  /** The record may be left over from data that was quarantined or replaced, or from before a run of an older release. */
  #recordedResult({ result, view }: DurableState): ServedResult | undefined {
    if (result === undefined || view === undefined || result.incarnation !== this.config.self.incarnation)
      return undefined;
    return this.log.contains({ vid: result.entryVid, seqno: result.served.seqno }) ? result.served : undefined;
  }

  /** A view is known: if it is the first, genesis has said in which versions the cluster's log begins. */
  begin(): void {
    const { origin } = this.config;
    if (this.#hasBegun || origin === undefined) return;
    this.#hasBegun = true;
    this.state.begin(origin);
    this.meter.stateReplaced();
  }

  /** What this program can run. */
  get able(): readonly MachineAbility[] {
    return this.state.machine.able;
  }

  /** Whether this node may promise to run these versions. */
  canPromise(versions: readonly MachineVersion[]): boolean {
    return this.readiness.canPromise(versions, this.#commit);
  }

  /** The versions that the log has after this place. */
  versionsAfter(seqno: number): readonly MachineVersion[] {
    return this.switches.versionsAfter(seqno, this.applied, this.state.versions);
  }

  /** Whether the log has an upgrade after this place that failed here, though it may not have been executed again yet. */
  hasFailedToMigrateAfter(seqno: number): boolean {
    const { machinesRecord, switches } = this;
    return machinesRecord.hasFailedAfter(seqno) || switches.hasFailedAfter(seqno, this.applied, this.state.versions);
  }

  /** Known to be committed through this place, executed or not. */
  get commit(): number {
    return this.#commit;
  }

  /** Executed through this place; never beyond `commit`. */
  get applied(): number {
    return this.state.applied.seqno;
  }

  get snapshot(): SnapshotInfo | undefined {
    return this.#snapshot;
  }

  /** The longest pause that taking a snapshot has cost, for this node or as an operator's copy. */
  get snapshotPauseMs(): number {
    return this.#snapshotPauseMs;
  }

  /** The longest pause that it has cost to restore from one, at the start or as a learner, or to try a migration. */
  get restorePauseMs(): number {
    return this.#restorePauseMs;
  }

  toldOfState(event: StateEvent): void {
    if (event.type === "snapshotSaved") this.#saved(event.snapshot, event.pauseMs);
    else if (event.type === "snapshotFailed") this.snapshots.failed(event.reason);
    else if (event.work === "restore") this.#restorePauseMs = Math.max(this.#restorePauseMs, event.ms);
    else this.#snapshotPauseMs = Math.max(this.#snapshotPauseMs, event.ms);
  }

  /** The primary's next entry: in the log at once, given to the disk with all others of its turn. */
  stamp(entry: Entry): void {
    this.log.append([entry]);
    this.switches.append([entry]);
  }

  /** Whether something was stamped that the disk has not been given. */
  get hasStamped(): boolean {
    return this.log.end > this.#handedThrough;
  }

  /**
   * Gives the disk what was stamped since the last time: at the end of a turn, and before a newer view is entered, for
   * whatever is in the log then is part of that view's start.
   */
  persistStamped(): void {
    if (!this.hasStamped) return;
    this.#persist(this.log.slice(this.#handedThrough + 1, Number.POSITIVE_INFINITY));
  }

  /** A backup's or learner's next entries. */
  append(entries: readonly Entry[]): void {
    this.log.append(entries);
    this.switches.append(entries);
    this.#persist(entries);
  }

  /** @throws {ViewstampError} `Diverged` if what is dropped is known to be committed */
  truncate(seqno: number): void {
    if (seqno < this.commit) {
      const text = `entries through ${this.commit} are committed here, but the primary's log differs after ${seqno}`;
      throw new ViewstampError("Diverged", text);
    }
    this.log.truncate(seqno);
    this.switches.truncate(seqno);
    this.#handedThrough = Math.min(this.#handedThrough, seqno);
    this.readiness.truncated(seqno);
    this.durability.truncated(this.output.persist({ kind: "truncate", seqno }), seqno);
  }

  commitThrough(seqno: number): void {
    assert(seqno <= this.log.end, "only what is in the log is committed");
    this.#commit = Math.max(this.#commit, seqno);
  }

  /** Executes the next slice of what is committed; asks to go on if that is not all. `mayGoOn`: with a migration's trial as well. */
  execute(mayGoOn: boolean, each: ((entry: Entry, applied: AppliedEntry) => void) | undefined): void {
    const slice = this.newSlice();
    while (!slice.isFull && this.#hasMoreToExecute) {
      const entry = this.log.entry(this.applied + 1);
      const applied = this.state.apply(entry, this.machinesRecord.outcomes);
      slice.add(entry.bytes.length);
      this.snapshots.executed(entry);
      this.meter.executed(entry);
      this.results.executed();
      if (entry.kind === "upgrade") this.#upgraded(entry);
      each?.(entry, applied);
      this.log.packThrough(entry.seqno);
    }
    this.readiness.executed(mayGoOn);
    if (this.#hasMoreToExecute || this.readiness.isRunning) this.goOn();
  }

  /** A replica that has diverged executes nothing, so that the snapshot that repairs it never takes it back. */
  get #hasMoreToExecute(): boolean {
    return this.applied < this.#commit && !this.results.differs;
  }

  /** What one step may do. */
  newSlice(): Slice {
    return new Slice(this.#sliceEntries);
  }

  /** There is more to do than belongs in one step: `continue` will come. */
  goOn(when?: "afterSending"): void {
    if (this.#continues) return;
    this.#continues = true;
    this.output.push(when === undefined ? { type: "continue" } : { type: "continue", when });
  }

  get isGoingOn(): boolean {
    return this.#continues;
  }

  /** The hands have time for the next slice. */
  continued(): void {
    this.#continues = false;
  }

  #upgraded({ seqno, body }: Entry): void {
    const { from, to } = decodeUpgrade(body);
    const isMigrated = sameVersions(to, this.state.versions);
    const isNew = this.machinesRecord.note(seqno, isMigrated);
    this.readiness.upgraded(isMigrated, !isNew);
    if (!sameVersions(withoutSystem(from), withoutSystem(to)))
      this.output.happened({ event: "upgraded", machines: withoutSystem(this.state.versions) });
    this.output.path("machineUpgraded");
  }

  /** Receiving a snapshot ends any of its own that is being taken. */
  beginReception(at: Viewstamp): void {
    this.snapshots.abandoned();
    this.output.push({ type: "receiveSnapshot", at });
  }

  /** The received snapshot is durable and the state restored from it: the log goes on from there. */
  installed(snapshot: SnapshotInfo): void {
    const { at } = snapshot;
    this.#snapshot = snapshot;
    this.snapshots.installed();
    this.meter.stateReplaced();
    this.readiness.restored();
    this.durability.restarted(at.seqno, this.log.contains(at));
    this.log.startAfter(at);
    this.#commit = Math.max(this.#commit, at.seqno);
    this.switches.startAfter(at.seqno);
    this.switches.truncate(this.log.end);
    this.#handedThrough = this.log.end;
    this.results.stateReplaced();
    this.output.persist({ kind: "base", at });
  }

  /**
   * Whether the cluster has switched to `results` messages. An upgrade is appended only after every member's durable
   * promise, so the entry counts before it is executed, which a replica that has diverged cannot do.
   */
  get canRepair(): boolean {
    return this.#hasHeardResults || this.hasSwitchedBy(this.log.end);
  }

  /** Whether the log has that switch at or before `seqno`. */
  hasSwitchedBy(seqno: number): boolean {
    return featureLevel(this.versionsAfter(seqno)) >= 1;
  }

  /** A primary knows of the switch, which a learner's log may not have reached. */
  heardResults(): void {
    this.#hasHeardResults = true;
  }

  /** Only to a node that is known to have made the switch. */
  sendResults(to: NodeId, vid: number, needs?: number): void {
    this.output.send(to, this.results.message(vid, needs), this.config.viewWrite);
  }

  /** @throws {ViewstampError} `Diverged` if this replica differs before the switch, when nothing can repair it */
  stopIfBeyondRepair(): void {
    const { divergence } = this.results;
    if (divergence?.repaired !== false || this.canRepair) return;
    throw new ViewstampError("Diverged", beyondRepairText(divergence), { data: { ...divergence } });
  }

  maybeSaveSnapshot(): void {
    if (!this.results.maySave) return;
    const { at } = this.#snapshot ?? { at: ORIGIN };
    if (!this.snapshots.isDue(at.seqno)) return;
    this.snapshots.compacting();
    // Nothing was executed since the snapshot, so the log is full of view records.
    if (this.applied === at.seqno) return this.#compact(at);
    this.snapshots.saving();
    try {
      this.output.push({ type: "saveSnapshot", at: this.state.applied, chunks: this.state.snapshot() });
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "MachineFailed") throw error;
      this.snapshots.failed(error.message);
    }
  }

  /** The log retains the entries since the previous snapshot, so a node that was briefly away needs no snapshot. */
  #saved(snapshot: SnapshotInfo, pauseMs: number): void {
    this.#snapshotPauseMs = Math.max(this.#snapshotPauseMs, pauseMs);
    const before: Viewstamp = this.#snapshot?.at ?? ORIGIN;
    const isNewest = snapshot.at.seqno > before.seqno;
    this.snapshots.saved(isNewest);
    if (!isNewest) return;
    this.#snapshot = snapshot;
    this.#compact(before);
  }

  /** Lets the log begin after a place that a snapshot covers. */
  #compact(at: Viewstamp): void {
    if (at.seqno <= this.log.base.seqno) return;
    this.log.startAfter(at);
    this.switches.startAfter(at.seqno);
    this.output.persist({ kind: "base", at });
    this.output.path("logCompacted");
  }

  #persist(entries: readonly Entry[]): void {
    this.#handedThrough = this.log.end;
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
    this.durability.appended(this.output.persist({ kind: "append", entries }), this.log.end, bytes);
  }
}
