/**
 * Repairs replicas whose state has diverged from the primary's, by sending them the primary's snapshot. Such a replica
 * keeps receiving log entries meanwhile, so each repair has a transfer of its own.
 * @module
 */
import type { SnapshotWant } from "../../protocol/messages.ts";
import type { NodeId, View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";
import { SnapshotTransfer } from "./transfer.ts";

type Dependencies = Uses<"log" | "state" | "snapshots">;

export interface Repair {
  readonly transfer: SnapshotTransfer;
  /** The commit index when the repair began. After an older snapshot the replica might diverge again at once. */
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

  get all(): Iterable<Repair> {
    return this.#byId.values();
  }

  transferTo(id: NodeId): SnapshotTransfer | undefined {
    return this.#byId.get(id)?.transfer;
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
      repair.transfer.start(now);
    }
  }

  /** Starts a repair without waiting for the follower's request. Returns true if the transfer is making progress. */
  urge(follower: Progress, needs: number, now: number): boolean {
    const { snapshots, options } = this.#node;
    const { transfer } = this.#repairOf(follower);
    const isCurrent = (snapshots.newest?.at.seqno ?? -1) >= needs;
    if (!isCurrent || !transfer.isAlive(now)) this.onAsked(follower, needs, now);
    return now - transfer.advancedAt < options.suspectMs;
  }

  onWant(follower: Progress, want: SnapshotWant, now: number): void {
    this.#repairOf(follower).transfer.onWant(want, now);
  }

  end(id: NodeId): void {
    this.#byId.delete(id);
  }

  #repairOf({ peer }: Progress): Repair {
    return this.#byId.getOrInsertComputed(peer.id, (id) => ({
      transfer: new SnapshotTransfer(this.#node, this.#view, id),
      through: this.#node.log.commit,
    }));
  }
}
