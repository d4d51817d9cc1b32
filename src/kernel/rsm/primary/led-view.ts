/**
 * Stores the primary's state for one view: the view's phase, and the progress of each follower. All parts of the
 * primary share this object.
 * @module
 */
import type { PeerMessage } from "../../protocol/messages.ts";
import { type Identity, type NodeId, sameIdentity, type View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "snapshots">;

/**
 * A view passes through these phases in order:
 * - `syncing`: some member has not yet acknowledged the log that the view started with.
 * - `executing`: the primary executes that log and compares its results with the members'.
 * - `active`: the primary may append entries.
 */
type Phase = "syncing" | "executing" | "active";

export class LedView {
  readonly view: View;
  /** The end of the log when the view began. */
  readonly start: number;
  /** The backups, and then the learners in the order in which they joined. */
  readonly followers: Map<NodeId, Progress> = new Map();
  /** Only `Leadership` advances the phase. */
  phase: Phase = "syncing";
  readonly #node: Dependencies;

  constructor(node: Dependencies, view: View, now: number) {
    this.#node = node;
    this.view = view;
    this.start = node.log.end;
    for (const member of view.members) {
      if (sameIdentity(member, node.config.self)) continue;
      const progress = new Progress(node, view, member, false);
      if (!node.config.liveness.isLinked(member.id)) progress.disconnectedSince = now;
      this.followers.set(member.id, progress);
    }
  }

  get isActive(): boolean {
    return this.phase === "active";
  }

  get backups(): Progress[] {
    return [...this.followers.values()].filter(({ isLearner }) => !isLearner);
  }

  /** Returns `undefined` if `peer` is not a follower, or is a different incarnation of a follower. */
  progressOf(peer: Identity): Progress | undefined {
    const progress = this.followers.get(peer.id);
    return progress !== undefined && sameIdentity(progress.peer, peer) ? progress : undefined;
  }

  /** Sends the message once the view is durable. */
  send(to: NodeId, message: PeerMessage): void {
    this.#node.output.send(to, message, this.#node.config.viewWrite);
  }
}
