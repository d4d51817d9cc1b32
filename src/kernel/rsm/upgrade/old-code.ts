/**
 * Remembers across views whether this node is the last one with the old code of an edited machine. Such a node must
 * hand over its state before it stops, even if a stall has just cost it its role, or its members are suspected.
 * @module
 */
import type { EditedVersions } from "../../protocol/machine.ts";
import { standingIn } from "../../protocol/machine-versions.ts";
import type { Context } from "../context.ts";
import type { ResultCheck } from "../results/result-check.ts";
import type { ReplicatedState } from "../state/state.ts";

type Dependencies = Context & { readonly state: ReplicatedState; readonly results: ResultCheck };

export class OldCode {
  /** The edits of each backup in the view that this node has led last, or of the primary that it has followed since. */
  others: readonly (readonly EditedVersions[])[] = [];
  readonly #node: Dependencies;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** Whether a member that may still be up needs this node's state. */
  get isNeeded(): boolean {
    const { state, results, config } = this.#node;
    if (this.others.length === 0 || state.standingIn.length > 0 || results.isDiverged) return false;
    const isUp = config.view?.members.some((one) => one.id !== config.self.id && !config.liveness.isGone(one));
    return isUp === true && this.others.every((edits) => standingIn(edits, state.versions).length > 0);
  }
}
