/**
 * The side of a backup or learner in one view: its log is made equal to the primary's (docs/internals/replication.md).
 * @module
 */

import { decodeUpgrade } from "../../protocol/codec/upgrade-body.ts";
import type { Entry } from "../../protocol/entry.ts";
import { cannotRun, canRun } from "../../protocol/machine-versions.ts";
import type {
  Heartbeat,
  Invoke,
  Level,
  Located,
  PeerMessage,
  Ready,
  Results,
  SnapshotChunk,
  SnapshotOffer,
} from "../../protocol/messages.ts";
import { primaryOf, type View, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { SnapshotReceiver } from "./snapshot-receiver.ts";

type Dependencies = Uses<
  "log" | "durability" | "state" | "time" | "readiness" | "machinesRecord" | "results" | "resultExchange"
>;

export class Following {
  readonly view: View;
  readonly #node: Dependencies;
  readonly #reception: SnapshotReceiver;
  /** The last place compared equal with this primary's log. */
  #matched = 0;
  /** Where the primary's log ended when the view began; unknown until it speaks. */
  #start: number | undefined;
  #acked = 0;
  /** The commit point of the last invoke. It takes effect after the acknowledgement, so that no client waits for execution here. */
  #deferredCommit = 0;
  #ackDue = false;
  #levelAsked: Viewstamp | undefined;
  #activeKnown = false;
  /** The last invoke did not fit this log, and the primary was told. */
  #isLost = false;
  /** The primary was told that this node cannot migrate. */
  #isUnwilling = false;
  /** Known once the primary has sent `results`. */
  #primaryRuntime: string | undefined;

  constructor(node: Dependencies, view: View, reception: SnapshotReceiver) {
    this.#node = node;
    this.view = view;
    this.#reception = reception;
  }

  /** Whether this node knows that the view is active and its own log is level with the view's start. */
  get isLevel(): boolean {
    return this.#activeKnown && this.#start !== undefined && this.#matched >= this.#start;
  }

  /** Whether the primary is known to have activated the view. */
  get activeKnown(): boolean {
    return this.#activeKnown;
  }

  /** Tells the primary where this log is: asked, or unasked when the view begins. */
  sendLocated(): void {
    const { log, readiness } = this.#node;
    this.#isUnwilling = readiness.isUnwilling;
    const located: Located = {
      type: "located",
      vid: this.view.vid,
      base: log.base,
      runs: log.runs,
      snapshot: this.#reception.position,
      able: this.#node.readiness.willing,
    };
    // The primary needs this to activate the view.
    this.#sendResults();
    this.#toPrimary(located);
  }

  onResults({ served, runtime }: Results): void {
    this.#primaryRuntime = runtime;
    this.#node.resultExchange.received();
    if (served !== undefined) this.#node.results.learn(served, false);
  }

  onInvoke(message: Invoke): void {
    if ((message.entries.at(-1)?.vid ?? 0) > this.view.vid || !this.#reception.yieldToLog()) return;
    this.#learnStart(message.start);
    const { log, durability, options } = this.#node;
    // A learner whose disk hangs would take in the log of a view that goes on without it: it is sent again later.
    if (durability.pendingBytes > 2 * options.maxPendingBytes) return;
    if (message.previous.seqno >= log.base.seqno && !log.contains(message.previous)) {
      this.#node.output.path("previousMissing");
      // Whatever else is on its way misses it too: one answer is enough, the primary asks again if that is lost.
      if (!this.#isLost) this.sendLocated();
      this.#isLost = true;
      return;
    }
    this.#isLost = false;
    this.#appendMissing(message);
    const through = message.entries.at(-1)?.seqno ?? message.previous.seqno;
    this.#matched = Math.max(this.#matched, Math.min(through, log.end));
    this.#ackDue = true;
    this.#deferredCommit = message.commit;
    this.#answerLevel();
  }

  onHeartbeat(message: Heartbeat, now: number): void {
    const { results, state } = this.#node;
    this.#learnStart(message.start);
    if (message.active) {
      this.#activeKnown = true;
      this.#node.time.heard(message.vid, message.time);
      results.learn(
        { vid: message.vid, seqno: message.applied, hash: message.hash, runtime: this.#primaryRuntime ?? "" },
        true,
      );
    }
    this.#follow(message.commit);
    this.#toPrimary({ type: "alive", vid: this.view.vid });
    if (results.differs) this.#sendResults(this.#reception.isRepairDue(now) ? state.appliedSeqno : undefined);
    else if (!message.active) this.#sendResults();
  }

  /** The learner's promise: nothing of this log is dropped until a newer view is known. */
  onLevel(message: Level): void {
    this.#levelAsked = message.through;
    this.#answerLevel();
  }

  /** The member's promise: durable before it is said. */
  onReady({ versions }: Ready): void {
    const { config } = this.#node;
    if (!config.isMember()) return;
    if (!this.#node.readiness.canPromise(versions, this.#node.log.commit)) {
      if (this.#node.readiness.hasFailed && !this.#isUnwilling) this.sendLocated();
      return;
    }
    const after = Math.max(this.#node.machinesRecord.promise(versions), config.viewWrite);
    this.#node.output.send(this.view.primary, { type: "readied", vid: this.view.vid, versions }, after);
  }

  onOffer(message: SnapshotOffer, now: number): void {
    const { log, config, output, results, state } = this.#node;
    if (results.differs && this.#activeKnown && log.contains(message.at)) {
      if (message.at.seqno >= state.appliedSeqno) this.#reception.onOffer(message, now);
    } else if (message.at.seqno <= log.commit || log.contains(message.at)) {
      this.sendLocated();
    } else if (config.isMember()) {
      // A member holds everything committed; this one was offered what it must already have.
      output.push({ type: "setAside", reason: `entries through ${message.at.seqno} are missing from a member's log` });
    } else {
      this.#reception.onOffer(message, now);
    }
  }

  onChunk(message: SnapshotChunk, now: number): void {
    this.#reception.onChunk(message, now);
  }

  onChunkStored(at: Viewstamp, index: number, now: number): void {
    this.#reception.onStored(at, index, now);
  }

  /** A received snapshot has replaced the state, and the log too unless it was a repair. */
  onInstalled(isRepair: boolean): void {
    if (isRepair) return this.#sendResults();
    this.#matched = 0;
    this.#acked = 0;
    this.sendLocated();
  }

  tick(now: number): void {
    this.#reception.tick(now);
    if (this.#isUnwilling && !this.#node.readiness.isUnwilling) this.sendLocated();
  }

  /** After each event: a completed write may have made more of the log durable. */
  acknowledgeIfMoved(): void {
    if (Math.min(this.#matched, this.#node.durability.seqno) > this.#acked) this.acknowledge();
  }

  /** Whether `acknowledge` may have something to say. */
  get awaitsTurn(): boolean {
    return this.#ackDue || Math.min(this.#matched, this.#node.durability.seqno) > this.#acked;
  }

  /**
   * At the end of a turn: acknowledges what is durable and compared equal, also if nothing moved, lest the primary wait for an
   * answer that was lost. What is on its way to the disk is acknowledged when it is there.
   */
  acknowledge(): void {
    const { durability, config } = this.#node;
    const seqno = Math.min(this.#matched, durability.seqno);
    const isAnswerDue = this.#ackDue && this.#matched <= durability.seqno;
    if (seqno <= this.#acked && !isAnswerDue) return;
    if (this.#isOverrun()) return;
    // Older entries beyond the view's start are dropped for good before anything is promised in this view.
    if (!durability.isTruncated || durability.write < config.viewWrite) return;
    this.#ackDue = false;
    this.#acked = seqno;
    this.#toPrimary({ type: "invoked", vid: this.view.vid, seqno });
    if (this.#deferredCommit > this.#node.log.commit) this.#node.scheduler.requestContinue("afterSending");
  }

  continued(): void {
    this.#follow(this.#deferredCommit);
  }

  #learnStart(start: number): void {
    this.#start = start;
    const { log } = this.#node;
    if (log.end <= start || start < log.base.seqno) return;
    // Views never fall along a log: if the first place beyond the start is of this view, all beyond it are.
    const vid = log.vidAt(start + 1);
    if (vid !== undefined && vid < this.view.vid) {
      this.#node.output.path("staleTailDropped");
      this.#truncate(start);
    }
  }

  #appendMissing(message: Invoke): void {
    const { log, output } = this.#node;
    const missing = message.entries.findIndex(
      (entry) => entry.seqno > log.base.seqno && log.vidAt(entry.seqno) !== entry.vid,
    );
    if (missing === -1) return;
    const entries = message.entries.slice(missing);
    this.#refuseUnknownVersions(entries);
    const first = entries[0]?.seqno ?? 0;
    if (first <= log.end) {
      output.path("conflictDropped");
      this.#truncate(first - 1);
    }
    log.append(entries);
    log.write();
  }

  /**
   * It executes more slowly than the view commits, and holds its acknowledgements back until it has caught up. What the
   * view began with does not count: it has to be executed anyway, and waiting for that would only cost its membership.
   */
  #isOverrun(): boolean {
    const { log, state, options, results } = this.#node;
    if (results.differs) return false;
    return log.commit - Math.max(state.appliedSeqno, this.#start ?? 0) > options.maxPendingEntries;
  }

  /**
   * A log with an upgrade that this program cannot follow must not become its own: it would count as a copy. The primary
   * knows what programs can do and sends none such; this is the second lock on that door.
   */
  #refuseUnknownVersions(entries: readonly Entry[]): void {
    const { state } = this.#node;
    for (const { kind, body } of entries) {
      if (kind !== "upgrade") continue;
      const { to } = decodeUpgrade(body);
      if (!canRun(state.machine.able, to)) throw cannotRun(state.machine.able, to, "the cluster's log upgrades to");
    }
  }

  #truncate(seqno: number): void {
    this.#node.log.truncate(seqno);
    this.#node.readiness.truncated(seqno);
  }

  #follow(commit: number): void {
    this.#node.log.commitThrough(Math.min(commit, this.#matched));
  }

  #answerLevel(): void {
    const through = this.#levelAsked;
    const { log, output, config } = this.#node;
    if (through === undefined || config.isMember() || this.#matched < through.seqno || !log.contains(through)) return;
    this.#levelAsked = undefined;
    this.#reception.bindTo(through.seqno);
    const after = output.persist({ kind: "level", vid: this.view.vid, through });
    output.send(primaryOf(this.view).id, { type: "leveled", vid: this.view.vid, through }, after);
  }

  #sendResults(needs?: number): void {
    // A switch that is not committed may be missing from this primary's log, and the primary may be of an older release.
    if (this.#primaryRuntime === undefined && !this.#node.resultExchange.isEnabledAt(this.#node.log.commit)) return;
    this.#node.resultExchange.send(this.view.primary, this.view.vid, needs);
  }

  #toPrimary(message: PeerMessage): void {
    const { output, config } = this.#node;
    output.send(this.view.primary, message, config.viewWrite);
  }
}
