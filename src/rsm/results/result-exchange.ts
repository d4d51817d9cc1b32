/**
 * Sends `results` messages, which divergence repair depends on. The first release does not know them, so they wait for
 * the `resultChecks` feature.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/view.ts";
import type { Context } from "../context.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { VersionHistory } from "../upgrade/version-history.ts";
import type { ResultCheck } from "./result-check.ts";
import { beyondRepairText } from "./texts.ts";

interface Dependencies extends Context {
  readonly log: ReplicatedLog;
  readonly results: ResultCheck;
  readonly versions: VersionHistory;
}

export class ResultExchange {
  readonly #node: Dependencies;
  #hasReceived = false;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /**
   * The upgrade entry counts as soon as it is appended, because a diverged replica cannot execute it. That is safe:
   * every member has durably promised to support the feature before the entry is appended.
   */
  get canRepair(): boolean {
    return this.#hasReceived || this.isEnabledAt(this.#node.log.end);
  }

  isEnabledAt(seqno: number): boolean {
    return this.#node.versions.hasFeatureAt(seqno, "resultChecks");
  }

  /** A primary has sent `results`. So the feature is on, even if this learner's log has not reached the upgrade. */
  received(): void {
    this.#hasReceived = true;
  }

  /** The caller must know that the receiver supports the feature. */
  send(to: NodeId, vid: number, needs?: number): void {
    const { output, results, config } = this.#node;
    output.send(to, results.message(vid, needs), config.viewWrite);
  }

  /** @throws {ViewstampError} `Diverged` if this replica has diverged while the cluster cannot repair replicas yet */
  stopIfBeyondRepair(): void {
    const { divergence } = this.#node.results;
    if (divergence?.repaired !== false || this.canRepair) return;
    throw new ViewstampError("Diverged", beyondRepairText(divergence), { data: { ...divergence } });
  }
}
