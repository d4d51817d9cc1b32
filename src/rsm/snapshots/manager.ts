/**
 * Takes this node's snapshots when the policy calls for one, and drops the log entries that they cover.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import type { SnapshotInfo } from "../../protocol/storage.ts";
import { ORIGIN } from "../../protocol/view.ts";
import type { Context } from "../context.ts";
import type { StateWork } from "../events.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { ReplicatedState } from "../state/state.ts";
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
  #newest: SnapshotInfo | undefined;
  /** The index of the last snapshot that was begun to keep the log from edited handlers. */
  #savedForEdits = 0;
  /** `policy.shrunkAt` when the storage last dropped its previous snapshot. */
  #droppedFor = 0;

  constructor(node: Dependencies, newest: SnapshotInfo | undefined, restorePauseMs: number) {
    const machineBytes = (): number => node.state.machine.memory?.bytes() ?? 0;
    this.policy = new SnapshotPolicy(node.options, node.output, machineBytes);
    this.#pauses = new PauseSaves(
      () => machineBytes() + node.state.sessions.replyBytes,
      () => node.state.machine.memory?.measure() ?? [],
    );
    this.longestPauseMs = { copy: 0, restore: restorePauseMs };
    this.#node = node;
    this.#newest = newest;
  }

  /** The newest durable snapshot. */
  get newest(): SnapshotInfo | undefined {
    return this.#newest;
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
    policy.sampleState(state.appliedSeqno, now);
    if (policy.isLogTooLarge || log.base.seqno < policy.shrunkAt) log.compact(at);
    this.#dropDeleted(at.seqno);
    if (policy.isDue(at.seqno)) return this.save();
    if (!this.guardsEdits || policy.isSaving) return;
    const isCaughtUp = state.appliedSeqno === log.commit;
    if (isCaughtUp && this.#pauses.take(state.machine.lastUserCommand ?? 0, at.seqno, now))
      this.saveForEdits("optional");
  }

  /** Such a snapshot also replaces the log for learners, whose handlers may be edited. */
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

  save(need?: Need): void {
    const { log, state, output } = this.#node;
    const at = this.#newest?.at ?? ORIGIN;
    this.policy.compacting();
    // Nothing was executed since the newest snapshot, so only view records have grown the log.
    if (state.appliedSeqno === at.seqno) return log.compact(at);
    this.policy.saving(need);
    try {
      output.push({ type: "saveSnapshot", at: state.applied, chunks: state.snapshot() });
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "MachineFailed") throw error;
      this.policy.failed(error.message);
    }
  }

  /** The log retains the entries since the previous snapshot, so a node that was briefly away needs no snapshot. */
  saved(snapshot: SnapshotInfo, pauseMs: number): void {
    this.measured("copy", pauseMs);
    const previous = this.#newest?.at ?? ORIGIN;
    const isNewest = snapshot.at.seqno > previous.seqno;
    this.policy.saved(isNewest);
    if (!isNewest) return;
    this.#newest = snapshot;
    this.#node.log.compact(snapshot.at.seqno === this.#savedForEdits ? snapshot.at : previous);
    this.#dropDeleted(snapshot.at.seqno);
  }

  /** A snapshot from a peer is durable. */
  installed(snapshot: SnapshotInfo): void {
    this.#newest = snapshot;
    this.policy.installed();
  }
}
