/**
 * The primary's side of one view: it brings every backup's log to equal its own, activates the view, sends on what is
 * stamped, and commits what every member has durably (docs/internals/replication.md). A view is led by one life only.
 * @module
 */
import type { NodeStatus } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import { canRun } from "../../protocol/machine-versions.ts";
import type {
  Invoke,
  Invoked,
  Join,
  Leveled,
  Located,
  Readied,
  Results,
  SnapshotWant,
} from "../../protocol/messages.ts";
import {
  findById,
  type Identity,
  type NodeId,
  ORIGIN,
  sameIdentity,
  sameViewstamp,
  type View,
} from "../../protocol/view.ts";
import type { Components } from "../components.ts";
import { noLeaderText } from "../results/texts.ts";
import { Upgrade } from "../upgrade/upgrade.ts";
import { Admission } from "./admission.ts";
import { PausedBackups } from "./paused-backups.ts";
import { Progress } from "./progress.ts";
import { Repairs } from "./repairs.ts";
import { continueTransfer, resumeTransfer, startTransfer } from "./transfer.ts";

/**
 * On its way to one learner: what brings it up to date must not delay what the members wait for. But whoever is written more than
 * that in a round trip would never be level: each `suspectMs` it is twice as much.
 */
const LEARNER_WINDOW_BYTES = 512 * 1024;

/** In `suspectMs`: so long the log is kept for a learner that does not get on. */
const KEPT_FOR = 10;

/** The same for one that was cut off with a part of the snapshot: when it is back it goes on there. */
const KEPT_FOR_BROKEN = 120;

/** In `suspectMs`: a learner that says nothing for so long is none any more. */
const FORGOTTEN_AFTER = 20;

/** In `snapshotEveryBytes`: so much of the log is kept for any learner that gets on. */
const KEPT_SNAPSHOTS = 4;

/** And so many times what it has been sent of its snapshot, and what was written while that was saved. */
const KEPT_LOADS = 2;

/** In `suspectMs`: a backup that logs answers within this, however far away it is. */
const MOST_ROUND_TRIP = 0.8;

export class Leadership {
  readonly view: View;
  /** Where the log ended when the view began. */
  readonly start: number;
  readonly admission: Admission;
  readonly upgrade: Upgrade;
  readonly #node: Components;
  readonly #progress: Map<NodeId, Progress> = new Map();
  readonly #repairs: Repairs;
  readonly #pausedBackups: PausedBackups;
  /** Since when this primary has diverged and knows no member to lead instead. */
  #withoutSuccessorSince: number | undefined;
  #deadlock = "";
  /** Every member has durably the log through the view's start: it is committed, and the view active once it is executed. */
  #isLevel = false;
  #active = false;
  /** Since when something stamped waits to be committed, without progress. */
  #waitingSince: number | undefined;
  readonly #acceptorBeatAt: Map<NodeId, number> = new Map();

  constructor(node: Components, view: View, now: number) {
    this.#node = node;
    this.view = view;
    this.start = node.log.end;
    this.#waitingSince = now;
    this.#repairs = new Repairs(node, view);
    this.#pausedBackups = new PausedBackups(node, view, this.#progress);
    this.admission = new Admission(node, view.vid);
    this.upgrade = new Upgrade(node, view.vid, this.#progress);
    for (const member of view.members) {
      if (sameIdentity(member, node.config.self)) continue;
      const progress = new Progress(member, false);
      if (!node.config.liveness.isLinked(member.id)) progress.unlinkedSince = now;
      this.#progress.set(member.id, progress);
    }
  }

  get isActive(): boolean {
    return this.#active;
  }

  /** Why this view will not serve until an operator acts; empty unless every member that is up has diverged. */
  get deadlock(): string {
    return this.#deadlock;
  }

  /** Nothing could be committed for `suspectMs`, though something waits. */
  isStalled(now: number): boolean {
    return this.#waitingSince !== undefined && now - this.#waitingSince > this.#node.options.suspectMs;
  }

  /**
   * Whether the log is kept for a learner that gets on, or will once its broken connection is back: a new snapshot would make
   * it begin again, or take the entries away that it needs next. Not for one that takes less than is written: it would never
   * be level, and the log grow without end.
   */
  keepsLog(now: number): boolean {
    const { log, options, snapshots } = this.#node;
    const { grown, grownWhileSaved } = snapshots.policy;
    const { suspectMs, snapshotEveryBytes } = options;
    for (const progress of this.#repairs.withTransfers(this.#progress.values())) {
      if (!progress.isLearner || !progress.isBehind(log.end)) continue;
      const keptFor = this.#hasPart(progress) ? KEPT_FOR_BROKEN : KEPT_FOR;
      if (now - progress.gotOnAt > keptFor * suspectMs) continue;
      const load = progress.loadedBytes + grownWhileSaved;
      if (grown - grownWhileSaved > KEPT_SNAPSHOTS * snapshotEveryBytes + KEPT_LOADS * load) continue;
      snapshots.policy.keptUntil = now + suspectMs;
      return true;
    }
    // A new view of the same primary has still to be found by the learners of the one before.
    return now < snapshots.policy.keptUntil;
  }

  /** Whether its connection broke with a part of the newest snapshot there. */
  #hasPart({ transfer }: Progress): boolean {
    const snapshot = this.#node.snapshots.newest;
    const isThere = snapshot !== undefined && transfer !== undefined && sameViewstamp(transfer.at, snapshot.at);
    return isThere && transfer.broken && transfer.furthest > 0;
  }

  /** How many log entries each backup and learner has not yet acknowledged. */
  get lag(): NonNullable<NodeStatus["lag"]> {
    const { end } = this.#node.log;
    return [...this.#progress].map(([id, { acked }]) => ({ id, entries: end - Math.max(acked, 0) }));
  }

  progressOf(who: Identity): Progress | undefined {
    const progress = this.#progress.get(who.id);
    return progress !== undefined && sameIdentity(progress.who, who) ? progress : undefined;
  }

  begin(now: number): void {
    for (const progress of this.#progress.values()) this.#heartbeat(progress, now);
    for (const progress of this.#progress.values()) this.#locate(progress, now);
  }

  linkUp(peer: Identity, now: number): void {
    const progress = this.progressOf(peer);
    if (progress === undefined) return;
    progress.lose();
    progress.unlinkedSince = undefined;
    this.#locate(progress, now);
  }

  linkDown(id: NodeId, now: number): void {
    const progress = this.#progress.get(id);
    if (progress === undefined) return;
    progress.lose();
    progress.unlinkedSince ??= now;
    this.#repairs.end(id);
  }

  onJoin(from: Identity, message: Join, now: number): void {
    const { config, output } = this.#node;
    const answer = config.addresses.mayJoin(from.id);
    if (answer !== "yes") {
      const refusal = { type: "joinRefused", vid: this.view.vid, reason: answer, running: [] } as const;
      output.send(from.id, refusal, config.viewWrite);
      return;
    }
    // Another incarnation of a member proves that member dead; it is removed before this one is admitted.
    if (findById(this.view.members, from.id) !== undefined) return;
    let progress = this.progressOf(from);
    if (progress === undefined) {
      progress = new Progress(from, true);
      this.#progress.set(from.id, progress);
      output.path("learnerJoined");
    }
    progress.url = message.url;
    // A learner says join all the while: what is on its way to it need not be sent again.
    this.#maybeLocate(progress, now);
  }

  onLeaving({ id }: Identity): void {
    this.#node.config.suspicions.markUnfit(id, "leaving", "it is shutting down");
  }

  onLocated(from: Identity, message: Located, now: number): void {
    const progress = this.progressOf(from);
    if (progress === undefined) return;
    // Of this the last word counts, also in an answer that is late: it may be the only one that says so.
    progress.able = message.able;
    if (!progress.answered(now)) return;
    const { log, output } = this.#node;
    if (!progress.isLearner && this.#lacks(message)) {
      output.push({ type: "setAside", reason: `entries after ${log.end} are missing from the primary's log` });
      return;
    }
    if (!this.#canFollow(progress, log.end)) return this.#refuseOld(progress, log.end);
    const common = log.lastCommon(message.base, message.runs);
    const isInLog = common !== undefined && common.seqno >= log.base.seqno;
    if (isInLog && this.#canFollow(progress, common.seqno)) progress.locate(common.seqno + 1);
    // Entries that its program may not execute as the members did are not for it: it waits for a snapshot that is beyond them.
    else if (!this.#canFollow(progress, this.#node.snapshots.newest?.at.seqno ?? 0)) {
      progress.needsNewer();
      this.#node.snapshots.policy.needsNewer(this.#node.state.appliedSeqno, now);
    } else if (progress.isLearner && message.snapshot !== undefined)
      resumeTransfer(this.#node, this.view, progress, message.snapshot, now);
    else startTransfer(this.#node, this.view, progress, now);
    // A learner must know what was served before it executes any entry.
    if (progress.isLearner) this.#maybeSendResults(progress);
  }

  /**
   * Whether a member has what this primary must have had: committed entries, for nobody compacts others, or some that were
   * stamped in this view. So its own disk has gone back to an earlier state, and whoever is made equal to it would lose them, too.
   */
  #lacks({ base, runs }: Located): boolean {
    const { end } = this.#node.log;
    const last = runs.at(-1);
    return base.seqno > end || (last?.vid === this.view.vid && last.lastSeqno > end);
  }

  /** Whether a learner's program can go on from this place; a member's can, it is held to that by its promise. */
  #canFollow({ isLearner, able }: Progress, seqno: number): boolean {
    if (!isLearner) return true;
    if (able === undefined || !canRun(able, this.#node.versions.after(seqno))) return false;
    return !this.#node.versions.hasFailedUpgradeAfter(seqno);
  }

  #refuseOld({ who }: Progress, seqno: number): undefined {
    const { output, config } = this.#node;
    this.#progress.delete(who.id);
    output.path("oldNodeRefused");
    const running = this.#node.versions.after(seqno);
    output.send(who.id, { type: "joinRefused", vid: this.view.vid, reason: "version", running }, config.viewWrite);
  }

  onResults(from: Identity, { served, differs, needs }: Results, now: number): void {
    // Also from a node that is no member: the primary that has just handed over knows the newest result.
    if (served !== undefined && !this.#active) this.#node.results.learn(served, false);
    const progress = this.progressOf(from);
    if (progress === undefined) return;
    progress.differs = differs;
    if (!differs) this.#repairs.end(from.id);
    else if (needs !== undefined && this.#active && progress.located) this.#repairs.onAsked(progress, needs, now);
  }

  onReadied(from: Identity, message: Readied): void {
    const progress = this.progressOf(from);
    if (progress !== undefined) this.upgrade.onReadied(progress, message);
  }

  onInvoked(from: Identity, message: Invoked, now: number): void {
    const progress = this.progressOf(from);
    if (progress === undefined || message.seqno > this.#node.log.end) return;
    const { suspicions } = this.#node.config;
    // A learner acknowledges slowly while it catches up, which says nothing about its pace as a backup.
    if (!progress.isLearner) suspicions.paceOf(from.id).record(progress.lagMs(now), now);
    progress.acknowledge(message.seqno, now);
    if (progress.waitingSince === undefined) suspicions.markFit(from.id);
  }

  onLeveled(from: Identity, message: Leveled, now: number): void {
    this.admission.onLeveled(from, message, now);
  }

  onSnapshotWant(from: Identity, message: SnapshotWant, now: number): void {
    const progress = this.progressOf(from);
    if (progress?.differs === true && progress.located) {
      if (this.#active) this.#repairs.onWant(progress, message, now);
      return;
    }
    if (progress === undefined || !progress.isLearner) return;
    continueTransfer(this.#node, this.view, progress, message, now);
  }

  onChunkRead(to: NodeId, at: SnapshotWant["at"], index: number, bytes: Uint8Array | undefined, now: number): void {
    const follower = this.#progress.get(to);
    const progress = follower?.located === true ? this.#repairs.transferTo(to) : follower;
    if (progress?.transfer === undefined || !sameViewstamp(progress.transfer.at, at)) return;
    if (bytes === undefined) {
      // There may be a newer one, or soon: the learner asks again by itself.
      if (this.#node.snapshots.newest === undefined || !sameViewstamp(this.#node.snapshots.newest.at, at))
        startTransfer(this.#node, this.view, progress, now);
      return;
    }
    const { output, config } = this.#node;
    progress.loads(progress.transfer, index, bytes.length);
    output.send(to, { type: "snapshotChunk", vid: this.view.vid, at, index, bytes }, config.viewWrite);
  }

  /** A request was stamped: it is in the log, and leaves at the end of the turn. */
  stamped(entry: Entry, now: number): void {
    this.#node.log.append([entry]);
    this.#waitingSince ??= now;
    if (entry.kind !== "upgrade") return;
    // Learners that cannot go on are sent nothing of it.
    for (const progress of [...this.#progress.values()]) {
      if (progress.able !== undefined && !this.#canFollow(progress, entry.seqno))
        this.#refuseOld(progress, entry.seqno);
    }
  }

  /** Whether `flush` would do something. */
  get awaitsTurn(): boolean {
    if (this.#node.log.hasUnwritten) return true;
    const { end } = this.#node.log;
    for (const { located, owed, next } of this.#progress.values()) if (located && (owed || next <= end)) return true;
    return false;
  }

  /** The end of a turn: one write for what was stamped, and one invoke to each that can take it. */
  flush(now: number): void {
    this.#node.log.write();
    for (const progress of this.#progress.values()) this.#pump(progress, now);
  }

  /** Commits what all members have durably. */
  advanceCommit(now: number): void {
    const { durability, config, log } = this.#node;
    if (config.lacksCopies || durability.write < config.viewWrite) return;
    let through = durability.seqno;
    for (const progress of this.#progress.values()) {
      if (!progress.isLearner) through = Math.min(through, progress.acked);
    }
    if (through < this.start || (this.#isLevel && through <= log.commit)) return;
    this.#isLevel = true;
    this.#node.log.commitThrough(through);
    this.#waitingSince = through < this.#node.log.end ? now : undefined;
  }

  /** Once what the view began with is committed and executed; `true` if that is now. */
  activate(now: number): boolean {
    if (this.#active || !this.#isLevel || this.#node.state.appliedSeqno < this.start) return false;
    if (!this.#agreesWithMembers()) return false;
    this.#active = true;
    const { state, time } = this.#node;
    time.begin(this.view.vid, now, state.applied.vid, state.time);
    for (const progress of this.#progress.values()) this.#heartbeat(progress, now);
    return true;
  }

  tick(now: number, impaired: boolean): void {
    this.#dropSilentLearners(now);
    this.#watchBackups(now);
    this.#pausedBackups.tick(now);
    for (const progress of this.#progress.values()) {
      const due = now - progress.heartbeatAt >= this.#node.options.heartbeatMs;
      if (due || progress.commitSent < this.#node.log.commit) this.#heartbeat(progress, now, impaired);
      if (due) this.#askAgain(progress, now);
    }
    this.#heartbeatIdleAcceptors(now, impaired);
    this.admission.tick(now);
    this.#maybeAdmit(now);
    if (this.#active) this.upgrade.tick(now);
    else this.#passOnIfDiverged(now);
  }

  /** This node is about to stop: the others learn its last results at once. */
  announceResults(now: number): void {
    if (this.#active) for (const progress of this.#progress.values()) this.#heartbeat(progress, now);
  }

  #passOnIfDiverged(now: number): void {
    const { config, results, options, output, log } = this.#node;
    const { divergence } = results;
    const successor = results.differs ? this.#successor() : undefined;
    config.passOn(successor);
    if (divergence === undefined || divergence.repaired || successor !== undefined) {
      this.#withoutSuccessorSince = undefined;
      this.#deadlock = "";
      return;
    }
    this.#withoutSuccessorSince ??= now;
    if (this.#deadlock !== "" || now - this.#withoutSuccessorSince < options.suspectMs) return;
    this.#deadlock = noLeaderText(divergence, log.end);
    output.path("noMemberHasResults");
    output.happened({ event: "warning", text: this.#deadlock });
  }

  /** A member that has answered in this view and has not diverged, as far as it knows. */
  #successor(): NodeId | undefined {
    const { suspicions } = this.#node.config;
    for (const [id, { isLearner, located, differs }] of this.#progress) {
      if (!isLearner && located && differs === false && !suspicions.isSuspected(id)) return id;
    }
    return undefined;
  }

  #pump(progress: Progress, now: number): void {
    const { log, options, output, config } = this.#node;
    const doublings = Math.floor((now - (progress.followsSince ?? now)) / options.suspectMs);
    const most = progress.isLearner ? LEARNER_WINDOW_BYTES * 2 ** doublings : Number.POSITIVE_INFINITY;
    const window = Math.min(options.maxInFlightBytes, most);
    while (progress.located && (progress.owed || progress.next <= log.end)) {
      if (progress.inFlightBytes >= window) return;
      if (progress.next <= log.base.seqno) {
        // What it needs has been compacted away meanwhile.
        startTransfer(this.#node, this.view, progress, now);
        return;
      }
      const entries = log.slice(progress.next, options.maxInvokeBytes);
      const previous = log.viewstampAt(progress.next - 1);
      const invoke: Invoke = {
        type: "invoke",
        vid: this.view.vid,
        start: this.start,
        commit: log.commit,
        previous,
        entries,
      };
      output.send(progress.who.id, invoke, config.viewWrite);
      progress.commitSent = log.commit;
      const bytes = entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
      progress.sent(entries.at(-1)?.seqno ?? previous.seqno, bytes, now);
    }
  }

  #locate(progress: Progress, now: number): void {
    const { output, config } = this.#node;
    if (!progress.isLearner) progress.waitingSince ??= now;
    progress.asked(now, this.#node.options.heartbeatMs);
    output.send(progress.who.id, { type: "locate", vid: this.view.vid }, config.viewWrite);
  }

  #maybeLocate(progress: Progress, now: number): void {
    if (progress.located || now < progress.askAgainAt || this.#receives(progress, now)) return;
    this.#locate(progress, now);
  }

  /** A network may lose what it carried: whoever does not move on is asked where it is. */
  #askAgain(progress: Progress, now: number): void {
    const { waitingSince } = progress;
    // An answer from far away may take nearly `suspectMs`: to ask where it is then would only delay it.
    const patience = MOST_ROUND_TRIP * this.#node.options.suspectMs;
    if (
      progress.located &&
      waitingSince !== undefined &&
      now - Math.max(waitingSince, progress.relocatedAt) > patience
    ) {
      this.#node.output.path("relocated");
      progress.relocate(now);
    }
    this.#maybeLocate(progress, now);
  }

  /** Whether a snapshot is on its way to it and gets on, or it has just said where it is in it. */
  #receives({ transfer }: Progress, now: number): boolean {
    if (transfer === undefined) return false;
    const { progressAt, locatedAt = progressAt } = transfer;
    return now - Math.max(progressAt, locatedAt) <= 2 * this.#node.options.suspectMs;
  }

  #heartbeat(progress: Progress, now: number, impaired = false): void {
    progress.heartbeatAt = now;
    progress.commitSent = this.#node.log.commit;
    this.#maybeSendResults(progress);
    this.#sendHeartbeat(progress.who.id, now, impaired);
  }

  /** Until the view is active it is repeated, because a member that has not heard of the switch would not report. */
  #maybeSendResults(progress: Progress): void {
    if (this.#active && progress.hasResults) return;
    // A learner may be of an older release until it is located.
    if ((progress.isLearner && !progress.located) || !this.#node.resultExchange.isEnabledAt(this.#node.log.end)) return;
    progress.hasResults = true;
    this.#node.resultExchange.send(progress.who.id, this.view.vid);
  }

  /** Whether this primary has compared itself with the newest result that any member knows, and agrees. */
  #agreesWithMembers(): boolean {
    const { results, log } = this.#node;
    if (results.differs) return false;
    const isSilent = ({ isLearner, differs }: Progress): boolean => !isLearner && differs === undefined;
    return !this.#node.resultExchange.isEnabledAt(log.end) || ![...this.#progress.values()].some(isSilent);
  }

  #sendHeartbeat(to: NodeId, now: number, impaired: boolean): void {
    const { output, config, state, log, time } = this.#node;
    const { vid } = this.view;
    // Until the view is active, this primary may be the replica that differs.
    const { applied, hash } = this.#active ? state : { applied: ORIGIN, hash: 0 };
    output.send(
      to,
      {
        type: "heartbeat",
        vid,
        start: this.start,
        commit: log.commit,
        applied: applied.seqno,
        hash,
        time: time.at(now),
        active: this.#active,
        impaired,
      },
      config.viewWrite,
    );
  }

  /** Acceptors that are neither members nor learners hear the primary too. */
  #heartbeatIdleAcceptors(now: number, impaired: boolean): void {
    for (const { id } of this.view.acceptors) {
      if (id === this.#node.config.self.id || this.#progress.has(id)) continue;
      const last = this.#acceptorBeatAt.get(id) ?? Number.NEGATIVE_INFINITY;
      if (now - last < this.#node.options.heartbeatMs) continue;
      this.#acceptorBeatAt.set(id, now);
      this.#sendHeartbeat(id, now, impaired);
    }
  }

  /** A backup that answers but does not log, or that nothing reaches, is suspected too. */
  #watchBackups(now: number): void {
    const { config, options } = this.#node;
    for (const progress of this.#progress.values()) {
      if (progress.isLearner) continue;
      const isLinked = config.liveness.isLinked(progress.who.id);
      const since = isLinked ? progress.waitingSince : progress.unlinkedSince;
      const isLate = since !== undefined && now - since > options.suspectMs;
      // A new connection gives it time anew, but not without end.
      const isStuck = progress.owesSince !== undefined && now - progress.owesSince > 2 * options.suspectMs;
      if (!isLate && !isStuck) continue;
      const [why, what] =
        isLinked || isStuck
          ? (["idle", "has acknowledged no log entries"] as const)
          : (["unreachable", "has been unreachable"] as const);
      config.suspicions.markUnfit(progress.who.id, why, `${what} for ${options.suspectMs} ms`);
    }
  }

  #dropSilentLearners(now: number): void {
    const { config, options } = this.#node;
    for (const [id, progress] of this.#progress) {
      const patience = this.#hasPart(progress) ? KEPT_FOR_BROKEN : FORGOTTEN_AFTER;
      if (!progress.isLearner || config.liveness.silence(progress.who, now) < patience * options.suspectMs) continue;
      this.#progress.delete(id);
      this.#repairs.end(id);
    }
  }

  /** Admits one learner at a time: in a healthy active view, or where only one more copy can make a view active. */
  #maybeAdmit(now: number): void {
    const { config } = this.#node;
    if (this.admission.stopsStamping || config.campaign !== undefined) return;
    const suspected = this.view.members.some((member) => config.suspicions.reason(member, now) !== undefined);
    // If this primary has diverged, a learner may be the only replica that can lead.
    const waitsForLearner = config.lacksCopies || this.#node.results.differs;
    if (!this.#active && !waitsForLearner && !suspected) return;
    if (this.#active && suspected && config.suspicions.canShrink(now)) return;
    const isNeeded = !this.#active || suspected;
    for (const progress of this.#progress.values()) {
      if (!progress.isLearner || !this.admission.isReady(progress, now, isNeeded)) continue;
      this.admission.start(progress, now);
      return;
    }
  }
}
