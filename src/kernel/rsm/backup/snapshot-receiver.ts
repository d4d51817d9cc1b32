/**
 * Receives a snapshot from the primary, chunk by chunk (docs/internals/view-change.md#recovery-and-catch-up). The
 * transfer can resume on a new connection. The snapshot is installed in one atomic step, and the old log and state stay
 * in use until then.
 * @module
 */

import { timeout } from "../../config/timeouts.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { CheckedRestoration } from "../../protocol/machine.ts";
import type { SnapshotChunk, SnapshotOffer } from "../../protocol/messages.ts";
import type { SnapshotInfo } from "../../protocol/storage.ts";
import { type NodeId, sameViewstamp, type View, type Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"log" | "state" | "applier" | "snapshots" | "results">;

/** The wait after a failed transfer doubles at most this many times. */
const MAX_DOUBLINGS = 5;

interface Receiving {
  readonly info: SnapshotInfo;
  readonly restoration: CheckedRestoration;
  /**
   * Chunks that have arrived and are not yet restored. A step restores only one, so that a burst does not block the
   * event loop.
   */
  readonly waiting: Uint8Array[];
  /** The chunk to be restored next. */
  next: number;
  /** The storage has the chunks before this one. */
  stored: number;
  /**
   * When a chunk last arrived or was stored. Duplicates count, because they show that the connection is slow, not
   * lossy.
   */
  progressAt: number;
  /**
   * After this much silence, the chunks are requested again. It doubles each time, because repeats clog a slow
   * connection.
   */
  timeoutMs: number;
  /** The last chunk is restored, and stays in `waiting` until the indexes are rebuilt. */
  isRebuilding: boolean;
  /** The storage is committing the complete snapshot, which can no longer be abandoned. */
  installing: boolean;
  /**
   * Set if the log contains the snapshot's last entry. Only the state is then replaced, and entries keep arriving
   * meanwhile.
   */
  readonly isRepair: boolean;
}

export class SnapshotReceiver {
  /** Why the last snapshot could not be restored. Cleared once a snapshot is installed or none is needed. */
  failure = "";
  /** The transfers that were started since this node last caught up. */
  transfersStarted = 0;
  readonly #node: Dependencies;
  #vid = 0;
  #primary: NodeId = "";
  /**
   * This learner has promised to store the log through this seqno, so it must not install a snapshot that ends earlier.
   */
  #promisedSeqno = 0;
  #receiving: Receiving | undefined;
  /** The transfers that failed since the last install, because of a full disk or invalid chunks. */
  #failures = 0;
  /** Offers are ignored before this time. */
  #notBefore = Number.NEGATIVE_INFINITY;
  /** The number of recent repairs, which sets the back-off before the next repair. */
  #repairs = 0;
  #nextRepairAt = Number.NEGATIVE_INFINITY;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** Enters a newer view, whose primary may continue the transfer. `promisedSeqno` is as in `#promisedSeqno`. */
  follow(view: View, promisedSeqno: number): void {
    // The old primary took the repair's snapshot on request. The new primary lacks it, and must be asked again.
    if (view.primary !== this.#primary && this.#receiving?.isRepair === true) this.giveUp();
    // The new primary may run the same code as this node, so a repair may now last. Skip the back-off.
    if (view.primary !== this.#primary && this.#node.results.isOfEdit) this.#nextRepairAt = Number.NEGATIVE_INFINITY;
    this.#vid = view.vid;
    this.#primary = view.primary;
    this.#promisedSeqno = promisedSeqno;
    if (this.#receiving !== undefined) this.#receiving.timeoutMs = this.#node.options.suspectMs;
  }

  /** The point from which the primary can resume the transfer. */
  get position(): { readonly at: Viewstamp; readonly next: number } | undefined {
    const receiving = this.#receiving;
    return receiving === undefined ? undefined : { at: receiving.info.at, next: receiving.stored };
  }

  /** Whether a snapshot is on its way that will replace the log. Executing that log would only slow the transfer. */
  get isReplacingLog(): boolean {
    return this.#receiving?.isRepair === false;
  }

  /** Whether a replica that has diverged should ask for a snapshot now. */
  isRepairDue(now: number): boolean {
    return this.#receiving === undefined && now >= Math.max(this.#notBefore, this.#nextRepairAt);
  }

  /** Abandons the transfer, unless the snapshot is already being installed. */
  giveUp(): void {
    if (this.#receiving?.installing === false) this.#drop();
  }

  promisedThrough(seqno: number): void {
    this.#promisedSeqno = Math.max(this.#promisedSeqno, seqno);
  }

  onOffer({ at, chunks }: SnapshotOffer, now: number): void {
    if (at.seqno < this.#promisedSeqno || chunks < 1 || this.#receiving?.installing === true) return;
    // Ignore offers during an index rebuild. Restarting it for each newer snapshot might never finish.
    if (now < this.#notBefore || this.#receiving?.isRebuilding === true) return;
    const { info: begun } = this.#receiving ?? {};
    // A different chunk count means that the state was split differently, so the chunks of the two cannot be mixed.
    if (begun === undefined || !sameViewstamp(begun.at, at) || begun.chunks !== chunks) {
      const restoration = this.#node.state.restore(at);
      const { suspectMs: timeoutMs } = this.#node.options;
      const info = { at, chunks };
      const progress = {
        waiting: [],
        next: 0,
        stored: 0,
        progressAt: now,
        timeoutMs,
        isRebuilding: false,
        installing: false,
      };
      this.#receiving = { info, restoration, isRepair: this.#node.log.contains(at), ...progress };
      // The storage abandons any snapshot that this node is saving.
      this.#node.snapshots.policy.abandoned();
      this.#node.output.push({ type: "receiveSnapshot", at });
      this.transfersStarted++;
    }
    if (this.#receiving !== undefined) this.#want(this.#receiving);
  }

  onChunk({ at, index, bytes }: SnapshotChunk, now: number): void {
    const receiving = this.#receiving;
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at)) return;
    receiving.progressAt = now;
    if (index !== nextExpected(receiving) || index >= receiving.info.chunks) return;
    receiving.waiting.push(bytes);
    this.#node.scheduler.requestContinue();
  }

  /** Restores the next chunk that has arrived. */
  continued(now: number): void {
    const receiving = this.#receiving;
    const bytes = receiving?.waiting[0];
    if (receiving === undefined || bytes === undefined) return;
    const { output } = this.#node;
    try {
      const { restoration } = receiving;
      const isLast = receiving.next + 1 === receiving.info.chunks;
      if (!receiving.isRebuilding) restoration.chunk(bytes);
      receiving.isRebuilding = isLast && restoration.rebuild?.() === true;
      if (receiving.isRebuilding) return this.#node.scheduler.requestContinue();
      // Validate before installing, so that an invalid snapshot never replaces a valid state.
      if (isLast) restoration.check();
    } catch (error) {
      if (error instanceof ViewstampError && error.code === "WrongMachine") throw error;
      output.path("badSnapshotChunk");
      this.#drop();
      // The first failure may come from mixing two primaries' snapshots, so the next attempt starts at once.
      if (this.#failures === 0) this.#failures = 1;
      else this.#postpone(now);
      this.failure = error instanceof Error ? error.message : String(error);
      return;
    }
    output.push({ type: "measure", work: "restore" });
    output.push({ type: "storeChunk", at: receiving.info.at, index: receiving.next, bytes });
    receiving.waiting.shift();
    receiving.next++;
    if (receiving.waiting.length > 0) this.#node.scheduler.requestContinue();
  }

  onStored(at: Viewstamp, index: number, now: number): void {
    const receiving = this.#receiving;
    // Ignore a completion that belongs to an abandoned transfer.
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at) || index >= receiving.next) return;
    receiving.progressAt = now;
    receiving.stored = Math.max(receiving.stored, index + 1);
    if (receiving.stored < receiving.info.chunks) {
      this.#want(receiving);
    } else if (!receiving.installing) {
      receiving.installing = true;
      this.#node.output.push({ type: "installSnapshot", at });
    }
  }

  /**
   * The storage could not store the snapshot. The node keeps its log and its vote, and an operator must free disk
   * space.
   */
  onFailed(at: Viewstamp, reason: string, now: number): void {
    const receiving = this.#receiving;
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at)) return;
    this.#receiving = undefined;
    this.failure = reason;
    this.#postpone(now);
  }

  #postpone(now: number): void {
    this.#notBefore =
      now + backoffMs(timeout(this.#node.options, "snapshotRetry"), this.#failures, { maxDoublings: MAX_DOUBLINGS });
    this.#failures++;
  }

  /**
   * Called when entries arrive, which makes a catch-up snapshot unnecessary. Returns `false` if a snapshot is already
   * being installed, in which case the caller must drop the entries.
   */
  yieldToLog(): boolean {
    if (this.#receiving?.isRepair === true) return true;
    if (this.#receiving?.installing === true) return false;
    if (this.#receiving !== undefined) {
      this.#node.output.path("receptionGivenUp");
      this.#drop();
    }
    // A replica that has diverged still needs a snapshot, so the reason for the last failure is not cleared.
    if (this.#node.results.isDiverged) return true;
    this.failure = "";
    this.transfersStarted = 0;
    return true;
  }

  /** The partial snapshot may be as large as the state, so the storage must delete it. */
  #drop(): void {
    this.#receiving = undefined;
    this.#node.output.push({ type: "dropReception" });
  }

  /** Replaces the state with the durable snapshot at `at`. Returns `undefined` if it is not the expected snapshot. */
  finish(at: Viewstamp, now: number): { readonly isRepair: boolean } | undefined {
    const receiving = this.#receiving;
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at)) return undefined;
    if (receiving.isRepair) this.#paceRepairs(now);
    this.#receiving = undefined;
    this.#failures = 0;
    receiving.restoration.finish();
    this.failure = "";
    this.transfersStarted = 0;
    this.#node.output.push({ type: "measure", work: "restore" });
    this.#node.output.path("snapshotInstalled");
    this.#node.applier.installed(receiving.info);
    return receiving;
  }

  /** Backs off between repairs. Each costs the primary a snapshot, and the cause of the divergence may persist. */
  #paceRepairs(now: number): void {
    const { options } = this.#node;
    if (now - this.#nextRepairAt > timeout(options, "forgetRepairs")) this.#repairs = 0;
    this.#nextRepairAt =
      now + backoffMs(options.suspectMs, this.#repairs++, { maxMs: timeout(options, "longestRepairGap") });
  }

  tick(now: number): void {
    const receiving = this.#receiving;
    if (receiving === undefined || now - receiving.progressAt < receiving.timeoutMs) return;
    // The transfer waits for this node's own disk, so more chunks would only fill the memory.
    if (receiving.stored < nextExpected(receiving) || receiving.installing) return;
    receiving.progressAt = now;
    receiving.timeoutMs = backoffMs(receiving.timeoutMs, 1, {
      maxMs: timeout(this.#node.options, "longestChunkWait"),
    });
    this.#want(receiving);
  }

  /**
   * Requests the chunks after the last chunk stored, not the last received. Otherwise a slow disk would leave the whole
   * snapshot queued in memory.
   */
  #want(receiving: Receiving): void {
    const { output, config } = this.#node;
    const { at } = receiving.info;
    const want = { type: "snapshotWant", vid: this.#vid, at, next: receiving.stored } as const;
    output.send(this.#primary, want, config.viewWrite);
  }
}

function nextExpected({ next, waiting }: Receiving): number {
  return next + waiting.length;
}
