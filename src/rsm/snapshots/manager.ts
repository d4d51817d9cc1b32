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
import { SnapshotPolicy } from "./policy.ts";

interface Dependencies extends Context {
  readonly log: ReplicatedLog;
  readonly state: ReplicatedState;
}

export class SnapshotManager {
  readonly policy: SnapshotPolicy;
  /** The longest pause so far, for each kind of work on the whole state. */
  readonly longestPauseMs: Record<StateWork, number>;
  readonly #node: Dependencies;
  #newest: SnapshotInfo | undefined;

  constructor(node: Dependencies, newest: SnapshotInfo | undefined, restorePauseMs: number) {
    this.policy = new SnapshotPolicy(node.options, node.output, () => node.state.machine.memory?.bytes() ?? 0);
    this.longestPauseMs = { copy: 0, restore: restorePauseMs };
    this.#node = node;
    this.#newest = newest;
  }

  /** The newest durable snapshot. */
  get newest(): SnapshotInfo | undefined {
    return this.#newest;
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
    if (policy.isDue(at.seqno)) this.save();
  }

  save(): void {
    const { log, state, output } = this.#node;
    const at = this.#newest?.at ?? ORIGIN;
    this.policy.compacting();
    // Nothing was executed since the newest snapshot, so only view records have grown the log.
    if (state.appliedSeqno === at.seqno) return log.compact(at);
    this.policy.saving();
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
    this.#node.log.compact(previous);
  }

  /** A snapshot from a peer is durable. */
  installed(snapshot: SnapshotInfo): void {
    this.#newest = snapshot;
    this.policy.installed();
  }
}
