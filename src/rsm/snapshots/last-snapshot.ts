/**
 * The snapshot that a single node saves when it stops gracefully, so that its next start replays nothing. A replay by
 * an edited handler could rewrite the state, and no other replica would show the difference.
 * @module
 */
import type { Uses } from "../components.ts";

type Dependencies = Uses<"log" | "state" | "snapshots" | "results">;

export class LastSnapshot {
  readonly #node: Dependencies;
  #phase: "executing" | "saving" | "over" = "executing";

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** Whether this node is the whole cluster. */
  get isWanted(): boolean {
    const { config } = this.#node;
    return config.view?.acceptors.length === 1 && config.isMember();
  }

  /**
   * Returns whether the node may stop now. With `isLate`, it no longer waits for the log to be executed. The driver
   * bounds the wait for the disk.
   */
  advance(isLate: boolean): boolean {
    const { log, state, snapshots, results } = this.#node;
    const saved = snapshots.newest?.at.seqno ?? 0;
    if (this.#phase === "over" || !this.isWanted || saved >= log.end || results.differs) return true;
    if (snapshots.policy.isSaving) return false;
    if (this.#phase === "saving") return this.#failed();
    if (state.appliedSeqno < log.end || !results.maySave) return isLate;
    this.#phase = "saving";
    snapshots.policy.stopping(state.appliedSeqno);
    snapshots.save();
    return this.advance(isLate);
  }

  #failed(): true {
    const { snapshots, output } = this.#node;
    this.#phase = "over";
    const text =
      `the state could not be saved before stopping (${snapshots.policy.failure}). Nothing is lost, but the next ` +
      "start replays the log, so start it with unchanged handlers";
    output.happened({ event: "warning", text });
    return true;
  }
}
