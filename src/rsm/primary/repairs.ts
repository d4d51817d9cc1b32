/**
 * An active primary sends its snapshot to replicas that have diverged. Entries keep flowing to them meanwhile, so each
 * repair has a `Progress` of its own.
 * @module
 */
import type { SnapshotWant } from "../../protocol/messages.ts";
import type { NodeId, View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { Progress } from "./progress.ts";
import { continueTransfer, startTransfer } from "./transfer.ts";

type Dependencies = Uses<"log" | "state" | "snapshots">;

interface Repair {
  readonly progress: Progress;
  /**
   * The commit index when the repair began. With a snapshot older than this, the replica might diverge again at once.
   */
  readonly through: number;
}

export class Repairs {
  readonly #node: Dependencies;
  readonly #view: View;
  readonly #byId: Map<NodeId, Repair> = new Map();

  constructor(node: Dependencies, view: View) {
    this.#node = node;
    this.#view = view;
  }

  /**
   * The followers' progress plus that of the repairs. This runs after every step, so the usual case allocates nothing.
   */
  withTransfers(followers: Iterable<Progress>): Iterable<Progress> {
    if (this.#byId.size === 0) return followers;
    return [...followers, ...[...this.#byId.values()].map(({ progress }) => progress)];
  }

  transferTo(id: NodeId): Progress | undefined {
    return this.#byId.get(id)?.progress;
  }

  /** The follower needs a snapshot that covers `needs`. It asks again after each heartbeat. */
  onAsked(follower: Progress, needs: number, now: number): void {
    const { snapshots, state } = this.#node;
    const snapshot = snapshots.newest;
    const repair = this.#repairOf(follower);
    const through = Math.max(repair.through, needs);
    if (snapshot === undefined || snapshot.at.seqno < through) {
      if (state.appliedSeqno >= through) snapshots.policy.neededForRepair(through, now);
    } else if (follower.acked >= snapshot.at.seqno) {
      startTransfer(this.#node, this.#view, repair.progress, now);
    }
  }

  onWant(follower: Progress, want: SnapshotWant, now: number): void {
    continueTransfer(this.#node, this.#view, this.#repairOf(follower).progress, want, now);
  }

  end(id: NodeId): void {
    this.#byId.delete(id);
  }

  #repairOf({ peer }: Progress): Repair {
    const repair = this.#byId.get(peer.id) ?? { progress: new Progress(peer, true), through: this.#node.log.commit };
    this.#byId.set(peer.id, repair);
    return repair;
  }
}
