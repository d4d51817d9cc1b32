/**
 * A learner takes a snapshot: chunk by chunk, in order, resumable over connections, and into effect in one atomic step
 * (docs/internals/view-change.md); the old log stays until then.
 * @module
 */

import { ViewstampError } from "../../protocol/errors.ts";
import type { CheckedRestoration } from "../../protocol/machine.ts";
import type { SnapshotChunk, SnapshotOffer } from "../../protocol/messages.ts";
import type { SnapshotInfo } from "../../protocol/storage.ts";
import { type NodeId, sameViewstamp, type View, type Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"log" | "state" | "applier" | "snapshots" | "results">;

/** In `suspectMs`: it is asked again after this at the latest. */
const LONGEST_PATIENCE = 8;
/** In `suspectMs`: the first wait after a snapshot that could not be taken. Each attempt may cost a whole transfer. */
const FIRST_WAIT = 10;
/** That wait doubles this often at most. */
const MAX_DOUBLINGS = 5;
/** The wait between two repairs begins at `suspectMs` and doubles this often at most. */
const MAX_REPAIR_DOUBLINGS = 6;
/** In `suspectMs`: after this long without a repair, the wait is short again. */
const REPAIRS_FORGIVEN_AFTER = 128;

interface Receiving {
  readonly info: SnapshotInfo;
  readonly restoration: CheckedRestoration;
  /** Chunks that have come and are not restored yet: one step restores one, so that many at once are no pause. */
  readonly waiting: Uint8Array[];
  /** The chunk to be restored next. */
  next: number;
  /** The storage has the chunks before this one. */
  stored: number;
  /** When it last got on, or at least heard of this snapshot: what comes twice shows a slow connection, not a lossy one. */
  heardAt: number;
  /** Silence for so long means that something is lost. It doubles each time: to ask a slow connection again chokes it. */
  patienceMs: number;
  /** All chunks are there and becoming durable: the state is as good as replaced. */
  installing: boolean;
  /** The log holds the snapshot's entry: only the state is replaced, and entries keep coming meanwhile. */
  readonly isRepair: boolean;
}

export class SnapshotReceiver {
  /** Why the last snapshot could not be restored. Empty once one is installed or none is needed. */
  failure = "";
  /** The transfers that were started since this node last caught up. */
  transfersStarted = 0;
  readonly #node: Dependencies;
  #vid = 0;
  #primary: NodeId = "";
  /** The learner has promised to hold the log through this place. */
  #boundTo = 0;
  #receiving: Receiving | undefined;
  /** How often there was no room, or what came was no state, since the last one that was installed. */
  #failures = 0;
  /** No snapshot is taken before this moment. */
  #notBefore = Number.NEGATIVE_INFINITY;
  /** How many repairs have followed each other closely. */
  #repairs = 0;
  #nextRepairAt = Number.NEGATIVE_INFINITY;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** A newer view: its primary may go on with the same snapshot. `boundTo` is this view's promise, if any. */
  follow(view: View, boundTo: number): void {
    // The snapshot of a repair was taken on request. Another primary has none that is as new, and must be asked for one.
    if (view.primary !== this.#primary && this.#receiving?.isRepair === true) this.giveUp();
    this.#vid = view.vid;
    this.#primary = view.primary;
    this.#boundTo = boundTo;
    if (this.#receiving !== undefined) this.#receiving.patienceMs = this.#node.options.suspectMs;
  }

  /** Where to resume, for the primary. */
  get position(): { readonly at: Viewstamp; readonly next: number } | undefined {
    const receiving = this.#receiving;
    return receiving === undefined ? undefined : { at: receiving.info.at, next: receiving.stored };
  }

  /** Whether a replica that has diverged should ask for a snapshot now. */
  isRepairDue(now: number): boolean {
    return this.#receiving === undefined && now >= Math.max(this.#notBefore, this.#nextRepairAt);
  }

  /** Nobody will send the rest. A snapshot that is being installed is whole. */
  giveUp(): void {
    if (this.#receiving?.installing === false) this.#drop();
  }

  promisedThrough(seqno: number): void {
    this.#boundTo = Math.max(this.#boundTo, seqno);
  }

  onOffer({ at, chunks }: SnapshotOffer, now: number): void {
    if (at.seqno < this.#boundTo || chunks < 1 || this.#receiving?.installing === true) return;
    if (now < this.#notBefore) return;
    const { info: begun } = this.#receiving ?? {};
    // In another number of chunks it is cut otherwise: no part of the one fits into the other.
    if (begun === undefined || !sameViewstamp(begun.at, at) || begun.chunks !== chunks) {
      const restoration = this.#node.state.restore(at);
      const { suspectMs: patienceMs } = this.#node.options;
      const info = { at, chunks };
      const progress = { waiting: [], next: 0, stored: 0, heardAt: now, patienceMs, installing: false };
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
    receiving.heardAt = now;
    if (index !== nextToCome(receiving) || index >= receiving.info.chunks) return;
    receiving.waiting.push(bytes);
    this.#node.scheduler.requestContinue();
  }

  /** Restores one of the chunks that have come. */
  continued(now: number): void {
    const receiving = this.#receiving;
    const bytes = receiving?.waiting.shift();
    if (receiving === undefined || bytes === undefined) return;
    const { output } = this.#node;
    try {
      receiving.restoration.chunk(bytes);
      // Before it is durable: what is no state must not take the place of one.
      if (receiving.next + 1 === receiving.info.chunks) receiving.restoration.check();
    } catch (error) {
      if (error instanceof ViewstampError && error.code === "WrongMachine") throw error;
      output.path("badSnapshotChunk");
      this.#drop();
      // The first time it may be that parts of two snapshots have met: the next one is whole.
      if (this.#failures === 0) this.#failures = 1;
      else this.#postpone(now);
      this.failure = error instanceof Error ? error.message : String(error);
      return;
    }
    output.push({ type: "measure", work: "restore" });
    output.push({ type: "storeChunk", at: receiving.info.at, index: receiving.next, bytes });
    receiving.next++;
    if (receiving.waiting.length > 0) this.#node.scheduler.requestContinue();
  }

  onStored(at: Viewstamp, index: number, now: number): void {
    const receiving = this.#receiving;
    // A completion of a reception that was given up says nothing of this one.
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at) || index >= receiving.next) return;
    receiving.heardAt = now;
    receiving.stored = Math.max(receiving.stored, index + 1);
    if (receiving.stored < receiving.info.chunks) {
      this.#want(receiving);
    } else if (!receiving.installing) {
      receiving.installing = true;
      this.#node.output.push({ type: "installSnapshot", at });
    }
  }

  /** The node goes on with the log that it has, and votes; an operator has to make room. */
  onFailed(at: Viewstamp, reason: string, now: number): void {
    const receiving = this.#receiving;
    if (receiving === undefined || !sameViewstamp(receiving.info.at, at)) return;
    this.#receiving = undefined;
    this.failure = reason;
    this.#postpone(now);
  }

  #postpone(now: number): void {
    this.#notBefore =
      now + backoffMs(FIRST_WAIT * this.#node.options.suspectMs, this.#failures, { maxDoublings: MAX_DOUBLINGS });
    this.#failures++;
  }

  /** A primary can serve this log from entries alone; `false` while a snapshot is taking its place. */
  yieldToLog(): boolean {
    if (this.#receiving?.isRepair === true) return true;
    if (this.#receiving?.installing === true) return false;
    if (this.#receiving !== undefined) {
      this.#node.output.path("receptionGivenUp");
      this.#drop();
    }
    // A replica that has diverged still needs a snapshot, so the reason why it has none stays.
    if (this.#node.results.differs) return true;
    this.failure = "";
    this.transfersStarted = 0;
    return true;
  }

  /** What has come of it may be as large as the state: it must not stay on the disk. */
  #drop(): void {
    this.#receiving = undefined;
    this.#node.output.push({ type: "dropReception" });
  }

  /** The snapshot is durable and replaces the state. Returns `undefined` if it was not the one being received. */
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

  /** Each repair costs the primary a snapshot, and the cause of the divergence may still be there. */
  #paceRepairs(now: number): void {
    const { suspectMs } = this.#node.options;
    if (now - this.#nextRepairAt > REPAIRS_FORGIVEN_AFTER * suspectMs) this.#repairs = 0;
    this.#nextRepairAt = now + backoffMs(suspectMs, this.#repairs++, { maxDoublings: MAX_REPAIR_DOUBLINGS });
  }

  tick(now: number): void {
    const receiving = this.#receiving;
    if (receiving === undefined || now - receiving.heardAt < receiving.patienceMs) return;
    // What it waits for is its own disk: more chunks would only fill the memory.
    if (receiving.stored < nextToCome(receiving) || receiving.installing) return;
    receiving.heardAt = now;
    receiving.patienceMs = backoffMs(receiving.patienceMs, 1, {
      maxMs: LONGEST_PATIENCE * this.#node.options.suspectMs,
    });
    this.#want(receiving);
  }

  /** From what is stored, not from what has come: else a slow disk would leave the whole snapshot waiting in memory. */
  #want(receiving: Receiving): void {
    const { output, config } = this.#node;
    const { at } = receiving.info;
    const want = { type: "snapshotWant", vid: this.#vid, at, next: receiving.stored } as const;
    output.send(this.#primary, want, config.viewWrite);
  }
}

function nextToCome({ next, waiting }: Receiving): number {
  return next + waiting.length;
}
