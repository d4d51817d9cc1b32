/**
 * Takes this node's snapshots when the policy calls for one, and drops the log entries that they cover.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import type { SnapshotInfo } from "../../protocol/storage.ts";
import { ORIGIN } from "../../protocol/view.ts";
import type { Context } from "../context.ts";
import type { SaveCost, StateWork } from "../events.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { ReplicatedState } from "../state/state.ts";
import { EarlySaves } from "./early-saves.ts";
import { PauseSaves } from "./pause-saves.ts";
import { type Need, SnapshotPolicy } from "./policy.ts";

interface Dependencies extends Context {
  readonly log: ReplicatedLog;
  readonly state: ReplicatedState;
}

export class SnapshotManager {
  readonly policy: SnapshotPolicy;
  /** The longest pause so far, for each kind of work on the whole state. */
  readonly longestPauseMs: Record<StateWork, number>;
  readonly #node: Dependencies;
  readonly #pauses: PauseSaves;
  /** Set if a file watcher restarts this process after each edit. Writes by hooks then trigger a snapshot too. */
  readonly #writePauses: PauseSaves | undefined;
  readonly #early: EarlySaves;
  #newest: SnapshotInfo | undefined;
  /** Why the newest snapshot cannot be read. Until it is replaced, the whole state exists only in memory. */
  #corruption: string | undefined;
  /** Why the last snapshot was begun. */
  #need: Need = "required";
  /** The log index of the last snapshot begun by `saveForEdits`. */
  #savedForEdits = 0;
  /** `policy.shrunkAt` when the storage last dropped its previous snapshot. */
  #droppedFor = 0;

  constructor(node: Dependencies, newest: SnapshotInfo | undefined, restorePauseMs: number) {
    const machineBytes = (): number => node.state.machine.memory.bytes();
    this.policy = new SnapshotPolicy(node.options, node.output, machineBytes);
    const isWatched = node.options.isWatched === true;
    this.#pauses = isWatched
      ? PauseSaves.unbounded()
      : new PauseSaves(
          () => machineBytes() + node.state.sessions.replyBytes,
          () => node.state.machine.memory.measure(),
        );
    this.#writePauses = isWatched ? PauseSaves.unbounded() : undefined;
    this.#early = new EarlySaves(node.options);
    this.longestPauseMs = { copy: 0, restore: restorePauseMs };
    this.#node = node;
    this.#newest = newest;
  }

  /** The newest durable snapshot. */
  get newest(): SnapshotInfo | undefined {
    return this.#newest;
  }

  get isCorrupt(): boolean {
    return this.#corruption !== undefined;
  }

  /** Marks the newest snapshot as corrupt. The next snapshot to finish replaces it, even at the same viewstamp. */
  foundCorrupt(reason: string): void {
    this.#corruption = reason;
    this.#node.output.path("corruptSnapshotFound");
    const text = `${reason}. This node saves a new snapshot from its memory, and sends that instead. Check its disk`;
    this.#node.output.happened({ event: "warning", text });
  }

  get guardsEdits(): boolean {
    return this.#node.options.guardsEdits === true && this.#node.state.machine.lastUserCommand !== undefined;
  }

  measured(work: StateWork, pauseMs: number): void {
    this.longestPauseMs[work] = Math.max(this.longestPauseMs[work], pauseMs);
  }

  saveIfDue(now: number): void {
    const { log, state } = this.#node;
    const { policy } = this;
    const at = this.#newest?.at ?? ORIGIN;
    // Do not compact while the snapshot is corrupt, because a forced recovery would need the entries.
    if (this.isCorrupt) return policy.isSaving ? undefined : this.save();
    policy.sampleState(state.appliedSeqno, now);
    policy.followUpgrade(this.#newest?.chunks ?? 0, now);
    if (policy.isLogTooLarge || log.base.seqno < policy.shrunkAt) log.compact(at);
    this.#dropDeleted(at.seqno);
    if (policy.isDue(at.seqno)) return this.save();
    if (policy.isSaving) return;
    if (this.#isEarlyDue(at.seqno, now)) return this.#saveEarly();
    if (!this.guardsEdits || state.appliedSeqno < log.commit) return;
    // Save once right away. The hash covers `init`'s result, so a replay would diverge after an edit that adds a field.
    if (this.#newest === undefined && this.#savedForEdits === 0 && state.appliedSeqno > 0)
      return this.saveForEdits("optional");
    // An early snapshot may leave its commands in the log, so it does not replace the snapshot at a pause in commands.
    const covered = this.#need === "early" || this.#need === "earlyKeepingLog" ? log.base : at;
    const lastCommand = state.machine.lastUserCommand ?? 0;
    const haveWritesPaused = this.#writePauses?.take(state.lastUserWrite, covered.seqno, now) === true;
    if (this.#pauses.take(lastCommand, covered.seqno, now) || haveWritesPaused) this.saveForEdits("optional");
  }

  #isEarlyDue(saved: number, now: number): boolean {
    const { appliedSeqno } = this.#node.state;
    const { replayBytes, stateBytes } = this.policy;
    const replay = { bytes: replayBytes, entries: appliedSeqno - saved };
    this.#early.executedThrough(appliedSeqno, now);
    if (this.#early.isDue(replay, stateBytes, now)) return true;
    return this.#mayWeighEntries && this.#early.isDueByEntries(replay, stateBytes, now);
  }

  /**
   * Whether a log with many entries but few bytes may trigger a snapshot. Not on a single node, which needs the log to
   * rebuild a corrupt snapshot, nor while an absent node needs it to catch up. With a user's machine, an earlier
   * snapshot must have shown that its hook does not block for long.
   */
  get #mayWeighEntries(): boolean {
    const { config, state } = this.#node;
    if (this.#isNodeAway || config.view?.members.length === 1) return false;
    return state.machine.lastUserCommand === undefined || !this.#early.isUntried;
  }

  /**
   * Keeps a short log while a node is absent: catching up from a snapshot would lose the history that watchers need.
   */
  #saveEarly(): void {
    const { log, output } = this.#node;
    output.path("savedEarly");
    this.save(this.#isNodeAway && this.policy.isLogShort(log.end - log.base.seqno) ? "earlyKeepingLog" : "early");
  }

  get #isNodeAway(): boolean {
    const { view } = this.#node.config;
    return view === undefined || view.members.length < view.acceptors.length;
  }

  /**
   * True if the log keeps the entries since the previous snapshot, although they slow every start. An absent node may
   * need them, and a single node rebuilds a corrupt snapshot from them. After an early snapshot, a single node keeps
   * them only as spare files, so that early snapshots do not make its disk fill sooner.
   */
  get #retainsInterval(): boolean {
    const { options, config } = this.#node;
    if (options.scalesSnapshots !== true || this.#isNodeAway) return true;
    return config.view?.members.length === 1 && this.#need !== "early";
  }

  /** Saves a snapshot and then drops the log before it, so that no edited handler replays it, here or on a learner. */
  saveForEdits(need?: Need): void {
    if (this.guardsEdits) this.#savedForEdits = this.#node.state.appliedSeqno;
    this.save(need);
  }

  #dropDeleted(saved: number): void {
    const { shrunkAt } = this.policy;
    if (shrunkAt === this.#droppedFor || saved < shrunkAt) return;
    this.#droppedFor = shrunkAt;
    this.#node.output.push({ type: "dropPrevious" });
  }

  save(need: Need = "required"): void {
    const { log, state, output } = this.#node;
    const at = this.#newest?.at ?? ORIGIN;
    this.policy.compacting();
    // Nothing was executed since the newest snapshot, so only view records have grown the log.
    if (state.appliedSeqno === at.seqno && !this.isCorrupt) return log.compact(at);
    this.#need = need;
    this.policy.saving(need);
    try {
      output.push({ type: "saveSnapshot", at: state.applied, chunks: state.snapshot() });
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "MachineFailed") throw error;
      this.failed(error.message);
    }
  }

  /** @throws {ViewstampError} `StorageFailed` if the snapshot was to replace a corrupt one */
  failed(reason: string): void {
    if (this.isCorrupt)
      throw new ViewstampError("StorageFailed", `${this.#corruption}, and no new snapshot could be saved: ${reason}`);
    this.policy.failed(reason);
    this.#early.failed();
  }

  saved(snapshot: SnapshotInfo, cost: SaveCost, now: number): void {
    this.measured("copy", cost.pauseMs);
    this.#early.saved(cost, now);
    const previous = this.#newest?.at ?? ORIGIN;
    const isNewest = snapshot.at.seqno > previous.seqno || this.isCorrupt;
    this.#corruption = undefined;
    this.policy.saved(isNewest);
    if (!isNewest) return;
    this.#newest = snapshot;
    if (snapshot.at.seqno === this.#savedForEdits || !this.#retainsInterval) this.#node.log.compact(snapshot.at);
    else if (this.#need !== "earlyKeepingLog") this.#node.log.compact(previous);
    this.#dropDeleted(snapshot.at.seqno);
  }

  /** A snapshot from a peer is durable. */
  installed(snapshot: SnapshotInfo): void {
    this.#newest = snapshot;
    this.#corruption = undefined;
    this.policy.installed();
  }
}
