/**
 * One node, without hands: `step(event, now)` gives effects. It puts the layers together: decisions rise from config as
 * returned values; the newest view says whether this node leads, follows, or asks to join.
 * @module
 */
import { Config, type ConfigMessage } from "../config/config.ts";
import type { ClientMessage, News, NodeStatus } from "../protocol/client-messages.ts";
import type { Entry } from "../protocol/entry.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { PeerMessage } from "../protocol/messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { DurableState, SnapshotInfo } from "../protocol/storage.ts";
import {
  type ClusterId,
  type Identity,
  type Invitation,
  type Member,
  primaryOf,
  sameIdentity,
  type View,
} from "../protocol/view.ts";
import { SeededRandom } from "../util/random.ts";
import { AwakeClock } from "./awake-clock.ts";
import { Following } from "./backup/following.ts";
import { SnapshotReceiver } from "./backup/snapshot-receiver.ts";
import { type Components, createComponents, type StoredNode } from "./components.ts";
import type { CoreEvent, Effect } from "./events.ts";
import type { LogDurability } from "./log/durability.ts";
import type { Log } from "./log/log.ts";
import { MembershipChanges } from "./membership/changes.ts";
import { JoinAndLeave } from "./membership/join-and-leave.ts";
import { Output } from "./output.ts";
import { Leadership } from "./primary/leadership.ts";
import { Serving } from "./primary/serving.ts";
import { LocalReads } from "./reads/local-reads.ts";
import { Digests } from "./results/digests.ts";
import { ResultRecord } from "./results/result-record.ts";
import { Scheduler, type SliceLimits } from "./scheduler.ts";
import { StateExports } from "./snapshots/exports.ts";
import type { AppliedEntry, ReplicatedState } from "./state/state.ts";
import { newsOf, statusOf } from "./status.ts";

export interface CoreSetup extends StoredNode, SliceLimits {
  readonly self: Member;
  /** Every node named in the `cluster` option, this one included. */
  readonly cluster: readonly Invitation[];
  readonly options: CoreOptions;

  readonly seed: number;
  readonly now: number;

  /** Whether this node's data was never anything but empty. */
  readonly mayFound: boolean;
}

export class Core {
  readonly options: CoreOptions;
  readonly config: Config;
  readonly output: Output = new Output();
  readonly #setup: CoreSetup;
  readonly #node: Components;
  readonly #reception: SnapshotReceiver;
  readonly #changes: MembershipChanges;
  readonly #attendance: JoinAndLeave;
  readonly #clock: AwakeClock;
  readonly #copies: StateExports;
  readonly #localReads: LocalReads;
  readonly #resultRecord: ResultRecord;
  readonly #digests: Digests;
  #following: Following | undefined;
  #leadership: Leadership | undefined;
  #serving: Serving | undefined;
  #announced: { readonly view: View | undefined; readonly active: boolean } | undefined;
  #followingTold = 0;
  /** As of the last tick. */
  #impaired = false;
  /** When the last step was taken. */
  #now = 0;
  #isHalted = false;

  constructor(setup: CoreSetup) {
    const { durable, now, state, seed } = setup;
    this.#setup = setup;
    this.options = setup.options;
    this.config = new Config({ ...setup, able: state.machine.able, random: new SeededRandom(seed) }, this.output);
    this.#clock = new AwakeClock(now, this.tickMs, 2 * setup.options.heartbeatMs);
    const context = {
      options: this.options,
      config: this.config,
      output: this.output,
      scheduler: new Scheduler(setup, this.output),
    };
    this.#node = createComponents(context, setup, this.#clock);
    this.#reception = new SnapshotReceiver(this.#node);
    this.#changes = new MembershipChanges(this.#node);
    this.#attendance = new JoinAndLeave(this.#node);
    this.#copies = new StateExports(this.#node);
    this.#localReads = new LocalReads(this.#node);
    this.#digests = new Digests(this.#node);
    this.#resultRecord = new ResultRecord(this.#node);
    const { view } = this.config;
    if (view !== undefined) this.#followFromDisk(view, durable);
    this.#tellPeers();
  }

  /** Say `tick` this often, in milliseconds. */
  get tickMs(): number {
    return this.options.heartbeatMs / 5;
  }

  /** Whether something waits for the end of the turn: to be written, sent, asked or acknowledged with what else came in it. */
  get awaitsTurn(): boolean {
    return (this.#leadership?.needsFlush || this.#serving?.awaitsTurn || this.#following?.awaitsTurn) === true;
  }

  get log(): Log {
    return this.#node.log;
  }

  get durability(): LogDurability {
    return this.#node.durability;
  }

  get state(): ReplicatedState {
    return this.#node.state;
  }

  get commit(): number {
    return this.#node.log.commit;
  }

  get snapshot(): SnapshotInfo | undefined {
    return this.#node.snapshots.newest;
  }

  get view(): View | undefined {
    return this.config.view;
  }

  /** The view this node leads and has activated. */
  get activeVid(): number | undefined {
    return this.#leadership?.isActive === true ? this.#leadership.view.vid : undefined;
  }

  get applied(): number {
    return this.#node.state.appliedSeqno;
  }

  get role(): NodeStatus["role"] {
    if (this.config.view === undefined) return "none";
    if (this.config.isPrimary()) return "primary";
    return this.config.isMember() ? "backup" : "learner";
  }

  /** Whether this replica has diverged and is not repaired yet. */
  get differs(): boolean {
    return this.#node.results.differs;
  }

  /** The index of the newest served result that this node knows. */
  get servedThrough(): number | undefined {
    return this.#node.results.newest?.seqno;
  }

  get isTaking(): boolean {
    return this.#serving?.isTaking === true;
  }

  /** The entries that are appended and not executed, while this node accepts commands; otherwise 0. */
  get backlog(): number {
    return this.isTaking ? this.log.end - this.applied : 0;
  }

  clusterId(mustBeDurable: boolean): ClusterId | undefined {
    return mustBeDurable && this.durability.write < this.config.clusterIdWrite ? undefined : this.config.clusterId;
  }

  news(): News {
    return newsOf(this.config, this.#knowsActive);
  }

  /** Whether the primary takes requests, as far as this node knows. */
  get #knowsActive(): boolean {
    return this.#serving?.isTaking ?? this.#following?.activeKnown ?? false;
  }

  status(): NodeStatus {
    const active = !this.differs && (this.#serving?.isTaking ?? this.#following?.isLevel ?? false);
    const status = statusOf(
      this.#node,
      this.#setup,
      this.role,
      active,
      this.durability.waitedMs(this.#now),
      this.#reception,
    );
    if (this.#leadership === undefined || this.#serving === undefined) return status;
    return {
      ...status,
      trouble: this.#leadership.deadlock || status.trouble,
      gauges: [...(status.gauges ?? []), this.#serving.subscriptionGauge],
      lag: this.#leadership.lag,
    };
  }

  /** Handles one event. A broken invariant stops the node: it neither votes nor replies any more. */
  step(event: CoreEvent, at: number): readonly Effect[] {
    if (this.#isHalted) return [];
    const now = this.#clock.at(at);
    this.#now = now;
    // While the hands are asked for time, what comes meanwhile lets nothing long go on: it would be one long turn.
    const mayGoOn = event.type === "continue" || !this.#node.scheduler.isContinuePending;
    try {
      this.#dispatch(event, now);
      if (this.#hasOnlyQueued(event)) return this.output.drain();
      this.#advance(now, mayGoOn);
      // A tick is a turn of its own: what it stamps waits for nothing.
      if (event.type === "turn" || event.type === "tick") this.#flush(now);
      this.#maybeSaveSnapshot(now);
      if (mayGoOn) this.#measureState(at);
      this.#announce();
    } catch (error) {
      this.#isHalted = true;
      this.output.drain();
      return [{ type: "halt", error: haltError(error) }];
    }
    const effects = this.output.drain();
    const first = effects[0];
    if (first?.type === "write") this.durability.issued(first.write, now);
    return effects;
  }

  /** A command that was appended, or a query that waits for its round, lets nothing else advance before the turn ends. */
  #hasOnlyQueued(event: CoreEvent): boolean {
    if (event.type !== "client" || !this.output.isEmpty) return false;
    return event.message.type === "request" || event.message.type === "query";
  }

  #dispatch(event: CoreEvent, now: number): void {
    switch (event.type) {
      case "linkUp":
        return this.#onLinkUp(event.peer, now);
      case "linkDown":
        this.#leadership?.linkDown(event.id, now);
        return this.config.linkDown(event.id, event.refused, now);
      case "heardUp":
        this.config.suspicions.heardUp(event.peer);
        this.#node.meter.setPeerQuota(event.peer.id, event.maxStateBytes);
        return this.#learnUrl(event.peer);
      case "heardDown":
        this.config.heardDown(event.id);
        return this.config.addresses.forgetCaller(event.id) ? this.#tellPeers() : undefined;
      case "message":
        return this.#onMessage(event.from, event.message, now);
      case "client":
        return this.#onClient(event.client, event.message, now);
      case "clientGone":
        this.#changes.clientGone(event.client);
        this.#copies.clientGone(event.client);
        this.#localReads.clientGone(event.client);
        this.#digests.forget(event.client);
        return this.#serving?.clientGone(event.client);
      case "durable":
        return this.#onDurable(event.write, now);
      case "chunkRead":
        return this.#leadership?.onChunkRead(event.to, event.at, event.index, event.bytes, now);
      case "chunkStored":
        return this.#following?.onChunkStored(event.at, event.index, now);
      case "receptionFailed":
        return this.#reception.onFailed(event.at, event.reason, now);
      case "snapshotInstalled":
        return this.#onInstalled(event.snapshot, now);
      case "snapshotSaved":
        return this.#node.snapshots.saved(event.snapshot, event.pauseMs);
      case "snapshotFailed":
        return this.#node.snapshots.policy.failed(event.reason);
      case "measured":
        return this.#node.snapshots.measured(event.work, event.ms);
      case "continue":
        this.#node.scheduler.continued();
        this.#following?.continued();
        this.#serving?.continued(now);
        this.#localReads.continued(now);
        this.#digests.continued();
        return this.#reception.continued(now);
      case "tick":
        return this.#onTick(now);
      case "stop":
        this.#leadership?.announceResults(now);
        this.#recordResult(now, true);
        return this.#attendance.stop(now);
      case "turn":
        return undefined;
    }
  }

  #onMessage(from: Identity, message: PeerMessage, now: number): void {
    const { config } = this;
    config.heard(from, message, now);
    switch (message.type) {
      case "prepare":
      case "promise":
      case "accept":
      case "accepted":
      case "refused":
      case "decided":
      case "fetch":
      case "fresh":
      case "genesis":
        return this.#onConfigMessage(from, message, now);
      case "confirm":
        return this.#onConfirm(from, message, now);
      case "joinRefused":
        return this.#attendance.joinRefused(from, message, now);
      default:
        if (this.#isOfThisView(from, message.vid, now)) this.#onViewMessage(from, message, now);
        return undefined;
    }
  }

  #onConfigMessage(from: Identity, message: ConfigMessage, now: number): void {
    const adopted = this.config.onMessage(from, message, now);
    if (adopted !== undefined) this.#enterView(adopted, now);
  }

  /** A newer view is fetched before its messages mean anything; a node that is behind is told. */
  #isOfThisView(from: Identity, vid: number, now: number): boolean {
    const own = this.config.view?.vid ?? 0;
    if (vid > own) this.output.send(from.id, { type: "fetch", vid: own }, this.config.viewWrite);
    else if (vid < own) this.config.tellView(from.id, now);
    return vid === own;
  }

  #learnUrl(peer: Member): void {
    if (this.config.addresses.learn(peer)) this.#tellPeers();
  }

  #tellPeers(): void {
    this.output.push({ type: "peers", peers: this.config.addresses.peers() });
  }

  #onViewMessage(
    from: Identity,
    message: Exclude<PeerMessage, ConfigMessage | { type: "confirm" | "joinRefused" }>,
    now: number,
  ): void {
    const leadership = this.#leadership;
    const following = this.config.isPrimary(from) ? this.#following : undefined;
    switch (message.type) {
      case "join":
        this.#learnUrl({ ...from, url: message.url });
        return leadership?.onJoin(from, message, now);
      case "leaving":
        return leadership?.onLeaving(from);
      case "located":
        return leadership?.onLocated(from, message, now);
      case "invoked":
        return leadership?.onInvoked(from, message, now);
      case "leveled":
        return leadership?.admission.onLeveled(from, message, now);
      case "readied":
        return leadership?.onReadied(from, message);
      case "snapshotWant":
        return leadership?.onSnapshotWant(from, message, now);
      case "confirmed":
        return this.#serving?.onConfirmed(from, message);
      case "alive":
        return undefined;
      case "locate":
        return following?.sendLocated();
      case "invoke":
        return following?.onInvoke(message);
      case "heartbeat":
        return following?.onHeartbeat(message, now);
      case "results":
        return leadership === undefined ? following?.onResults(message) : leadership.onResults(from, message, now);
      case "level":
        return following?.onLevel(message);
      case "ready":
        return following?.onReady(message);
      case "snapshotOffer":
        return following?.onOffer(message, now);
      case "snapshotChunk":
        return following?.onChunk(message, now);
    }
  }

  #onConfirm(from: Identity, message: Extract<PeerMessage, { type: "confirm" }>, now: number): void {
    const reply = this.config.confirm(from, message, now);
    if (reply !== undefined) this.output.send(from.id, reply, this.config.viewWrite);
  }

  #onClient(client: number, message: ClientMessage, now: number): void {
    if (message.type === "askStatus") {
      // It promises nothing, and a node whose disk hangs has to answer too.
      this.output.answer(client, { type: "status", xid: message.xid, status: this.status() });
      return;
    }
    if (message.type === "query" && message.consistency === "local") return this.#localReads.asked(client, message);
    if (message.type === "askDigest") return this.#digests.asked(client, message);
    if (message.type === "copy" && message.next > 0) return this.#copies.next(client, message);
    const serving = this.#serving;
    if (serving === undefined || (this.differs && message.type !== "change")) return this.#redirect(client, message);
    switch (message.type) {
      case "request":
        return serving.onRequest(client, message, now);
      case "open":
        return serving.onOpen(client, message, now);
      case "end":
        return serving.onEnd(client, message, now);
      case "query":
        return serving.onQuery(client, message);
      case "copy":
        return serving.onCopy(client, message);
      case "keepAlive":
        return serving.onKeepAlive(client, message, now);
      case "subscribe":
      case "unsubscribe":
      case "ping":
        return serving.onSubscriber(client, message);
      case "change":
        return this.#changes.onChange(client, message, now);
    }
  }

  /** This node is not a primary that leads: in a view change BUSY, else NOTPRIMARY; at once, never hanging. */
  #redirect(client: number, message: ClientMessage): void {
    const busy = this.#following?.activeKnown !== true;
    const code = busy ? "BUSY" : "NOTPRIMARY";
    const text = busy
      ? this.#leadership?.deadlock || "a view change is in progress"
      : `the primary is ${this.config.view?.primary}`;
    // The refusal comes with the primary's address, in the form that clients know it from.
    if (!busy) this.output.answer(client, this.news(), this.config.viewWrite);
    if (message.type === "request") {
      const { session, number } = message;
      this.output.answer(client, { type: "requestRefused", session, number, code, outcomeUnknown: false, text });
    } else {
      this.output.answer(client, { type: "declined", xid: message.xid, code, outcomeUnknown: false, text });
    }
  }

  #onLinkUp(peer: Identity, now: number): void {
    this.config.linkUp(peer);
    this.#leadership?.linkUp(peer, now);
    const { view } = this.config;
    if (view === undefined || this.#following === undefined || !sameIdentity(primaryOf(view), peer)) return;
    this.#following.sendLocated();
    if (!this.config.isMember()) this.#attendance.joinSoon(now);
  }

  #onDurable(write: number, now: number): void {
    this.durability.durable(write);
    const adopted = this.config.onDurable(write, now);
    if (adopted !== undefined) this.#enterView(adopted, now);
  }

  #onTick(now: number): void {
    const adopted = this.config.tick(now);
    if (adopted !== undefined) this.#enterView(adopted, now);
    this.#impaired = this.#leadership !== undefined && this.#isImpaired(now);
    this.#leadership?.tick(now, this.#impaired);
    this.#serving?.tick(now);
    this.#following?.tick(now);
    this.#changes.tick(now);
    this.#digests.tick();
    this.#recordResult(now, this.#attendance.isStopping);
    this.#attendance.tick(now);
  }

  #onInstalled({ at }: SnapshotInfo, now: number): void {
    const installed = this.#reception.finish(at, now);
    if (installed !== undefined) this.#following?.onInstalled(installed.isRepair);
  }

  #noteServed(): void {
    const vid = this.activeVid;
    if (vid !== undefined) this.#node.results.serve(vid);
  }

  #recordResult(now: number, isStopping: boolean): void {
    this.#noteServed();
    this.#resultRecord.tick(now, isStopping);
  }

  /** After every event: what has become committed, executed, active or level is noticed here, and nowhere else. */
  #advance(now: number, mayGoOn: boolean): void {
    const leadership = this.#leadership;
    const serving = this.#serving;
    leadership?.advanceCommit(now);
    this.#node.applier.execute(mayGoOn, this.#executed);
    this.#node.resultExchange.stopIfBeyondRepair();
    this.#following?.acknowledgeIfMoved();
    if (leadership === undefined || serving === undefined) return this.#tellFollowing();
    if (leadership.tryActivate(now)) {
      serving.activate(now);
      this.#noteServed();
      this.output.happened({ event: "active", vid: leadership.view.vid });
    }
    if (mayGoOn) serving.answerReads(now);
    serving.refresh(now, this.#impaired);
  }

  readonly #executed = (entry: Entry, applied: AppliedEntry): void => {
    this.#serving?.onApplied(entry, applied, this.#now);
    this.#digests.executed(entry);
  };

  #flush(now: number): void {
    this.#leadership?.flush(now);
    this.#serving?.flush(now);
    this.#following?.acknowledge();
  }

  #tellFollowing(): void {
    const following = this.#following;
    if (following === undefined || !following.isLevel || !this.config.isMember()) return;
    if (this.#followingTold === following.view.vid) return;
    this.#followingTold = following.view.vid;
    this.output.happened({ event: "following", vid: following.view.vid });
  }

  /** A newer view is known and on its way to the disk: older ones are not acknowledged from now on. */
  #enterView(view: View, now: number): void {
    const { config } = this;
    this.#node.applier.initializeState();
    const wasMember =
      this.#following?.view.members.some((member) => sameIdentity(member, config.self)) ??
      this.#leadership !== undefined;
    if (this.#leadership?.isActive === false) this.output.path("activationInterrupted");
    this.#noteServed();
    const hasServed = this.activeVid !== undefined;
    this.#serving?.end();
    this.#node.log.write();
    this.#leadership = undefined;
    this.#serving = undefined;
    this.#following = undefined;
    this.output.happened({ event: "view", view });
    if (config.leads) {
      this.#impaired = false;
      this.#reception.giveUp();
      this.#leadership = new Leadership(this.#node, view, now);
      this.#serving = new Serving(this.#node, this.#leadership, this.#copies);
      this.#leadership.begin(now);
    } else {
      this.#reception.follow(view, 0);
      this.#following = new Following(this.#node, view, this.#reception);
      if (config.isMember()) this.#following.sendLocated();
      else this.#notMember(view, wasMember, now);
      // Nobody else may know this node's last results. A member has just sent them.
      if (hasServed && !config.isMember() && this.#node.resultExchange.isEnabledAt(this.commit))
        this.#node.resultExchange.send(view.primary, view.vid);
    }
    this.#changes.onView(view);
    this.#tellPeers();
  }

  #followFromDisk(view: View, durable: DurableState): void {
    this.output.happened({ event: "view", view });
    if (this.config.isPrimary()) return;
    this.#reception.follow(view, durable.level?.vid === view.vid ? durable.level.through.seqno : 0);
    this.#following = new Following(this.#node, view, this.#reception);
  }

  #notMember(view: View, wasMember: boolean, now: number): void {
    if (wasMember) this.output.happened({ event: "removed", vid: view.vid });
    this.#attendance.joinSoon(now);
  }

  /** A primary that has not heard a majority, or waits for its own disk, for `suspectMs` says so. */
  #isImpaired(now: number): boolean {
    return this.durability.waitedMs(now) > this.options.suspectMs || !this.config.suspicions.hearsMajority(now);
  }

  /** Not while one is being received, nor while the log is kept for a learner. */
  #maybeSaveSnapshot(now: number): void {
    if (this.#reception.position !== undefined || this.#leadership?.retainsLog(now) === true) return;
    if (this.#node.results.maySave) this.#node.snapshots.saveIfDue();
  }

  #measureState(at: number): void {
    const node = this.#node;
    const enforced = this.#serving && node.meter.quota(this.config.view);
    if (node.meter.advance(at, enforced, () => node.scheduler.newSlice())) node.scheduler.requestContinue();
  }

  #announce(): void {
    const { view } = this.config;
    const last = this.#announced;
    // Looked at after every event: nothing is made unless something has changed.
    if (last !== undefined && last.view === view && last.active === this.#knowsActive) return;
    this.#announced = { view, active: this.#knowsActive };
    this.output.push({ type: "announce", news: this.news(), after: this.config.viewWrite });
  }
}

function haltError(error: unknown): ViewstampError {
  return error instanceof ViewstampError
    ? error
    : new ViewstampError("Internal", "the replication core threw an unexpected error; please report this bug", {
        cause: error,
      });
}
