/**
 * Makes each follower's log equal to the primary's (docs/internals/replication.md). A probe finds where the two logs
 * agree. The primary then streams the entries from there on, after a snapshot if they are compacted.
 * @module
 */
import { timeout } from "../../config/timeouts.ts";
import type { Invoked, Located, SnapshotWant } from "../../protocol/messages.ts";
import type { Identity, NodeId, Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Heartbeats } from "./heartbeats.ts";
import type { Learners } from "./learners.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";
import type { Repairs } from "./repairs.ts";
import type { Verdicts } from "./verdicts.ts";

type Dependencies = Uses<"log" | "state" | "snapshots">;

interface Parts {
  readonly heartbeats: Heartbeats;
  readonly learners: Learners;
  readonly repairs: Repairs;
  readonly verdicts: Verdicts;
}

/** An entry this large is sent in its own frame, so that the backup can keep the frame instead of copying it. */
const LONE_ENTRY_BYTES = 32 * 1024;

/**
 * The bytes in flight to one learner. The window starts small, so that catch-up does not delay the members. It doubles
 * every `suspectMs`, because a learner could never catch up if the cluster wrote more than one window per round trip.
 */
const LEARNER_WINDOW_BYTES = 512 * 1024;

export class Replication {
  readonly #node: Dependencies;
  readonly #led: LedView;
  readonly #heartbeats: Heartbeats;
  readonly #learners: Learners;
  readonly #repairs: Repairs;
  readonly #verdicts: Verdicts;

  constructor(node: Dependencies, led: LedView, { heartbeats, learners, repairs, verdicts }: Parts) {
    this.#node = node;
    this.#led = led;
    this.#heartbeats = heartbeats;
    this.#learners = learners;
    this.#repairs = repairs;
    this.#verdicts = verdicts;
  }

  probeAll(now: number): void {
    for (const progress of this.#led.followers.values()) this.#probe(progress, now);
  }

  linkUp(peer: Identity, now: number): void {
    const progress = this.#led.progressOf(peer);
    if (progress === undefined) return;
    progress.resetConnection();
    progress.disconnectedSince = undefined;
    this.#probe(progress, now);
  }

  linkDown(id: NodeId, now: number): void {
    const progress = this.#led.followers.get(id);
    if (progress === undefined) return;
    progress.resetConnection();
    progress.disconnectedSince ??= now;
    this.#repairs.end(id);
  }

  /** Handles a follower's description of its log, and chooses between sending entries and sending a snapshot. */
  onProbeAnswer(from: Identity, message: Located, now: number): void {
    const progress = this.#led.progressOf(from);
    if (progress === undefined) return;
    // Even a stale answer counts here, because it may be the only answer that reports new versions.
    progress.connection.supported = message.able;
    if (!progress.probeAnswered(now)) return;
    const { log, output, snapshots, state } = this.#node;
    if (!progress.isLearner && this.#hasLostEntries(message)) {
      output.push({ type: "quarantine", reason: `entries after ${log.end} are missing from the primary's log` });
      return;
    }
    if (!this.#learners.canFollow(progress, log.end)) return this.#learners.refuseOldBuild(progress, log.end);
    const common = log.lastCommon(message.base, message.spans);
    if (common !== undefined && common.seqno >= log.base.seqno && this.#learners.canFollow(progress, common.seqno)) {
      progress.becomeReplicating(common.seqno + 1);
    } else if (!this.#learners.canFollow(progress, snapshots.newest?.at.seqno ?? 0)) {
      // The learner's build might execute the entries after this snapshot differently, so it must wait for a later
      // snapshot.
      progress.abandonTransfer();
      snapshots.policy.needsNewer(state.appliedSeqno, now);
    } else if (progress.isLearner && message.snapshot !== undefined) {
      progress.transfer.resume(message.snapshot, now);
    } else {
      progress.offerSnapshot(now);
    }
    // A learner needs the primary's result hash before it executes any entry.
    if (progress.isLearner) this.#heartbeats.sendResultsIfDue(progress);
  }

  /**
   * Whether a member has entries that this primary must once have had: compacted entries, which are always committed,
   * or entries of this view. Then the primary's disk has rolled back, and replicating its log would spread the loss.
   */
  #hasLostEntries({ base, spans }: Located): boolean {
    const { end } = this.#node.log;
    const last = spans.at(-1);
    return base.seqno > end || (last?.vid === this.#led.view.vid && last.lastSeqno > end);
  }

  onInvoked(from: Identity, message: Invoked, now: number): void {
    const progress = this.#led.progressOf(from);
    if (progress === undefined || message.seqno > this.#node.log.end) return;
    this.#verdicts.measure(progress, message.seqno, now);
    progress.acknowledged(message.seqno, now);
    if (progress.connection.waitingSince === undefined) this.#node.config.suspicions.markFit(from.id);
  }

  onSnapshotWant(from: Identity, message: SnapshotWant, now: number): void {
    const progress = this.#led.progressOf(from);
    if (progress?.isDiverged === true && progress.isReplicating) {
      if (this.#led.isActive) this.#repairs.onWant(progress, message, now);
    } else if (progress?.isLearner === true) {
      progress.transfer.onWant(message, now);
    }
  }

  onChunkRead(to: NodeId, at: Viewstamp, index: number, bytes: Uint8Array | undefined, now: number): void {
    const follower = this.#led.followers.get(to);
    const transfer = follower?.isReplicating === true ? this.#repairs.transferTo(to) : follower?.transfer;
    transfer?.onChunkRead(at, index, bytes, now);
  }

  /** Called when a corrupt snapshot was replaced. The new chunks may differ even at the same viewstamp. */
  restartTransfers(now: number): void {
    for (const { state, transfer } of this.#led.followers.values()) if (state === "snapshotting") transfer.start(now);
    for (const { transfer } of this.#repairs.all) if (transfer.isRunning) transfer.start(now);
  }

  get needsFlush(): boolean {
    const { log } = this.#node;
    if (log.hasUnwritten) return true;
    for (const progress of this.#led.followers.values()) if (progress.needsInvoke(log.end)) return true;
    return false;
  }

  /** Writes and sends the entries of this event-loop iteration as one batch. */
  flush(now: number): void {
    this.#node.log.write();
    for (const progress of this.#led.followers.values()) this.#sendEntries(progress, now);
  }

  #sendEntries(progress: Progress, now: number): void {
    const { log, options } = this.#node;
    const { connection } = progress;
    const doublings = Math.floor((now - (connection.replicatingSince ?? now)) / options.suspectMs);
    const learnerWindow = progress.isLearner ? LEARNER_WINDOW_BYTES * 2 ** doublings : Number.POSITIVE_INFINITY;
    const window = Math.min(options.maxInFlightBytes, learnerWindow);
    while (progress.needsInvoke(log.end) && progress.inFlight.bytes < window) {
      // The next entry was compacted since the probe.
      if (connection.next <= log.base.seqno) return progress.offerSnapshot(now);
      const entries = log.slice(connection.next, options.maxInvokeBytes, LONE_ENTRY_BYTES);
      const previous = log.viewstampAt(connection.next - 1);
      const { commit } = log;
      this.#led.send(progress.peer.id, {
        type: "invoke",
        vid: this.#led.view.vid,
        start: this.#led.start,
        commit,
        previous,
        entries,
      });
      progress.commitSent = commit;
      const bytes = entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
      progress.invokeSent(entries.at(-1)?.seqno ?? previous.seqno, bytes, now);
    }
  }

  #probe(progress: Progress, now: number): void {
    progress.probeSent(now, this.#node.options.heartbeatMs);
    this.#led.send(progress.peer.id, { type: "locate", vid: this.#led.view.vid });
  }

  probeIfDue(progress: Progress, now: number): void {
    if (progress.isReplicating || now < progress.connection.nextProbeAt || progress.transfer.isAlive(now)) return;
    this.#probe(progress, now);
  }

  /** Messages can be lost, so a follower that stops acknowledging is probed again. */
  reprobeIfStalled(progress: Progress, now: number): void {
    const { waitingSince = now } = progress.connection;
    const timeoutMs = timeout(this.#node.options, "reprobe");
    if (progress.isReplicating && now - Math.max(waitingSince, progress.reprobedAt) > timeoutMs) {
      this.#node.output.path("relocated");
      progress.reprobe(now);
    }
    this.probeIfDue(progress, now);
  }
}
