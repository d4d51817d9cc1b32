/**
 * Manages the cluster's sequence of views, each of which names a primary and its backups. `Config` tracks the newest
 * view, detects failures, and proposes the next view to Paxos when one is needed. The replication core (`rsm/core.ts`)
 * passes messages and ticks to it, and a method that learns of a newer view returns that view.
 * @module
 */
import type { Acceptor } from "../paxos/acceptor.ts";
import { assert } from "../protocol/errors.ts";
import type { MachineVersion, SupportedVersions } from "../protocol/machine.ts";
import {
  type Build,
  cannotRun,
  canRun,
  KERNEL_MACHINE,
  lacksServices,
  oldestOf,
  withoutPassive,
} from "../protocol/machine-versions.ts";
import type { Accept, Confirm, Confirmed, Decided, Genesis, PeerMessage, Prepare } from "../protocol/messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { DurableState } from "../protocol/storage.ts";
import {
  type ClusterId,
  type Identity,
  type Invitation,
  includesIdentity,
  type Member,
  type NodeId,
  primaryOf,
  type View,
} from "../protocol/view.ts";
import type { SeededRandom } from "../util/random.ts";
import { AddressBook } from "./address-book.ts";
import { Campaigns } from "./campaigns.ts";
import { Bootstrap } from "./genesis.ts";
import type { Liveness } from "./liveness.ts";
import { NewestView } from "./newest-view.ts";
import type { ConfigOutput } from "./output.ts";
import { Paces } from "./pace.ts";
import { Removals } from "./removals.ts";
import { Suspicions } from "./suspicions.ts";
import { Voting } from "./voting.ts";

export interface ConfigSetup extends Build {
  readonly self: Member;
  /** The nodes of the `cluster` option. They bootstrap the cluster together, and may always join it. */
  readonly cluster: readonly Invitation[];
  readonly options: CoreOptions;
  /** Machines that this build supports but does not add to a new cluster. */
  readonly passive?: readonly string[] | undefined;
  readonly durable: DurableState;
  /** False once this node's data has been quarantined. Such a node may only join a cluster. */
  readonly mayBootstrap: boolean;
  readonly random: SeededRandom;
  readonly now: number;
}

/** The messages that this layer handles. */
export type ConfigMessage = Extract<
  PeerMessage,
  { type: "prepare" | "promise" | "accept" | "accepted" | "refused" | "decided" | "fetch" | "fresh" | "genesis" }
>;

export class Config {
  readonly self: Member;
  readonly addresses: AddressBook;
  readonly suspicions: Suspicions;
  readonly paces: Paces;
  readonly removals: Removals;
  readonly campaigns: Campaigns;
  readonly #options: CoreOptions;
  readonly #output: ConfigOutput;
  readonly #newest: NewestView;
  readonly #voting: Voting;
  readonly #bootstrap: Bootstrap | undefined;
  /** The machines with which this node would begin a cluster. */
  readonly #build: Build;
  readonly #initial: readonly SupportedVersions[];
  /** The machine versions in which the cluster's log begins. */
  #origin: readonly MachineVersion[] | undefined;
  #clusterId: ClusterId | undefined;
  #recordedClusterId: ClusterId | undefined;
  #clusterIdWrite = 0;
  #freshSentAt = Number.NEGATIVE_INFINITY;
  #askedAt = Number.NEGATIVE_INFINITY;
  readonly #viewSentAt: Map<NodeId, number> = new Map();

  constructor(
    { self, cluster, options, supported, releasedMachines, passive, durable, mayBootstrap, random, now }: ConfigSetup,
    output: ConfigOutput,
  ) {
    const newest = new NewestView(self, durable);
    const suspicions = new Suspicions(newest, options, output, random, now);
    const addresses = new AddressBook(newest, cluster);
    this.self = self;
    this.#options = options;
    this.#output = output;
    this.#newest = newest;
    this.suspicions = suspicions;
    this.removals = new Removals(options);
    this.paces = new Paces(options, this.removals);
    this.addresses = addresses;
    this.#voting = new Voting(newest, suspicions, options, output);
    this.campaigns = new Campaigns({ newest, suspicions, addresses, options, output, random });
    this.#build = { supported, releasedMachines };
    // Keep the kernel's system machine, so that a cluster can also be created with a node that lacks the services.
    this.#initial = withoutPassive(
      supported,
      passive?.filter((name) => name !== KERNEL_MACHINE),
    );
    // Data without a recorded origin predates machine upgrades, so its log begins with the oldest versions.
    this.#origin = durable.machines?.origin ?? (durable.view === undefined ? undefined : oldestOf(this.#initial));
    this.#recordedClusterId = durable.identity?.clusterId;
    this.#clusterId = this.#recordedClusterId ?? durable.setAside?.clusterId;
    this.#bootstrap = mayBootstrap && durable.view === undefined ? new Bootstrap(self, cluster) : undefined;
  }

  get view(): View | undefined {
    return this.#newest.view;
  }

  /** The write that stores the newest view. No message may mention the view before this write is durable. */
  get viewWrite(): number {
    return this.#newest.write;
  }

  get clusterId(): ClusterId | undefined {
    return this.#clusterId;
  }

  /** The write that stores the cluster id. No peer or client is sent the id before this write is durable. */
  get clusterIdWrite(): number {
    return this.#clusterIdWrite;
  }

  /** The machine versions with which the cluster's log begins; `undefined` before bootstrap. */
  get origin(): readonly MachineVersion[] | undefined {
    return this.#origin;
  }

  get acceptor(): Acceptor {
    return this.#newest.acceptor;
  }

  get liveness(): Liveness {
    return this.suspicions.liveness;
  }

  isMember(node?: Identity): boolean {
    return this.#newest.isMember(node);
  }

  isPrimary(node?: Identity): boolean {
    return this.#newest.isPrimary(node);
  }

  /** Whether this node is the primary and may append in the newest view. */
  get leads(): boolean {
    return this.#newest.leads;
  }

  /** Whether the view has fewer than `minCopies` members. Such a view commits nothing and can only admit learners. */
  get lacksReplicas(): boolean {
    return this.view !== undefined && this.view.members.length < this.#options.minCopies;
  }

  linkUp(peer: Identity): void {
    this.suspicions.linkUp(peer);
    this.#bootstrap?.linkUp(peer);
    this.#freshSentAt = Number.NEGATIVE_INFINITY;
    this.#output.send(peer.id, { type: "fetch", vid: this.#newest.vid }, this.viewWrite);
    this.campaigns.linkUp(peer.id);
  }

  linkDown(id: NodeId, refused: boolean, now: number): void {
    this.liveness.linkDown(id, refused, now);
    this.#bootstrap?.linkDown(id);
    if (refused) this.act(now);
  }

  inboundDown(id: NodeId): void {
    this.liveness.inboundDown(id);
    this.#bootstrap?.forget(id);
  }

  /** Counts a message as proof that its sender is alive, unless the sender is a primary that cannot do its work. */
  recordContact(from: Identity, message: PeerMessage, now: number): void {
    const isPrimary = this.isPrimary(from);
    if (message.type === "heartbeat" && isPrimary) this.liveness.setImpaired(from, message.impaired);
    // A primary that sends `fetch` is not leading, perhaps because its disk hangs. Messages from a primary that this
    // node cannot reach are ignored too: that primary would never get this node's promise, and would retry for ever.
    const mayLead = message.type !== "fetch" && this.liveness.isReached(from.id, now);
    if (!isPrimary || mayLead) this.liveness.recordContact(from, now);
  }

  onMessage(from: Identity, message: ConfigMessage, now: number): View | undefined {
    switch (message.type) {
      case "prepare":
        return this.#onPrepare(from, message, now);
      case "promise":
        this.campaigns.onPromise(from, message, now);
        return undefined;
      case "accept":
        return this.#onAccept(from, message, now);
      case "accepted":
        return this.#decide(this.campaigns.onAccepted(from, message), now);
      case "refused":
        this.campaigns.onRefused(message, now);
        return undefined;
      case "decided":
        return this.#onDecided(message, now);
      case "fetch":
        return this.#onFetch(from, message.vid);
      case "fresh":
        return this.#onFresh(from, message.able, now);
      case "genesis":
        return this.#onGenesis(from, message, now);
    }
  }

  onDurable(write: number, now: number, tookMs: number): View | undefined {
    return this.#decide(this.campaigns.onDurable(write, now, tookMs), now);
  }

  tick(now: number): View | undefined {
    this.#reportFresh(now);
    this.#askForView(now);
    const firstView = this.#tryToBootstrap(now);
    if (firstView !== undefined) return firstView;
    this.act(now);
    return undefined;
  }

  /**
   * Starts or advances a view change. Call it on evidence of a failure, so that clients do not wait for the next tick.
   */
  act(now: number): void {
    if (this.isMember()) this.suspicions.watch(now);
    this.campaigns.tick(now);
  }

  /**
   * Answers a primary's read confirmation. If this node knows a newer view, it sends that view and returns `undefined`.
   */
  confirm(from: Identity, message: Confirm, now: number): Confirmed | undefined {
    if (this.#newest.vid <= message.vid) return this.#voting.confirm(message);
    this.sendView(from.id, now);
    return undefined;
  }

  /** Sends the newest view to a node that is behind, at most four times per heartbeat interval. */
  sendView(id: NodeId, now: number): void {
    const { view } = this;
    const sentAt = this.#viewSentAt.get(id) ?? Number.NEGATIVE_INFINITY;
    if (view === undefined || now - sentAt < this.#options.heartbeatMs / 4) return;
    this.#viewSentAt.set(id, now);
    this.#output.send(id, { type: "decided", view }, this.viewWrite);
  }

  #onPrepare(from: Identity, message: Prepare, now: number): View | undefined {
    if (this.view === undefined) {
      // A node learns its first view only from `genesis`, which has extra checks, so request that message.
      this.#output.send(from.id, { type: "fetch", vid: 0 }, 0);
      return undefined;
    }
    const adopted = message.view.vid > this.#newest.vid ? this.#adopt(message.view, now) : undefined;
    if (message.view.vid < this.#newest.vid) this.sendView(from.id, now);
    else if (this.#voting.onPrepare(from, message, this.campaigns.isHandingOver, now)) this.campaigns.overtaken(now);
    return adopted;
  }

  #onAccept(from: Identity, message: Accept, now: number): undefined {
    const next = this.#newest.vid + 1;
    if (message.instance > next) this.#output.send(from.id, { type: "fetch", vid: next - 1 }, this.viewWrite);
    else if (message.instance < next) this.sendView(from.id, now);
    else if (this.#voting.onAccept(from, message)) this.campaigns.overtaken(now);
    return undefined;
  }

  /**
   * Adopts a view that was chosen in this node's campaign, and sends it to the old and new acceptors once it is on this
   * node's disk.
   */
  #decide(chosen: View | undefined, now: number): View | undefined {
    if (chosen === undefined) return undefined;
    assert(chosen.vid === this.#newest.vid + 1, "a proposer decides only the view after its newest");
    const concerned = new Set([...(this.view?.acceptors ?? []), ...chosen.acceptors].map((node) => node.id));
    concerned.delete(this.self.id);
    this.#adopt(chosen, now);
    for (const id of concerned) this.#output.send(id, { type: "decided", view: chosen }, this.viewWrite);
    return chosen;
  }

  #onDecided(message: Decided, now: number): View | undefined {
    if (this.view === undefined || message.view.vid <= this.#newest.vid) return undefined;
    return this.#adopt(message.view, now);
  }

  #onFetch(from: Identity, vid: number): undefined {
    if (this.view === undefined || this.#newest.vid <= vid) return undefined;
    if (vid === 0) return this.#sendGenesis(from);
    this.#output.send(from.id, { type: "decided", view: this.view }, this.viewWrite);
    return undefined;
  }

  #adopt(view: View, now: number): View {
    const previous = this.view;
    this.#newest.adopt(view, this.#output.persist({ kind: "view", view }));
    this.campaigns.onView(now);
    if (!this.leads) this.paces.stopLeading();
    this.suspicions.onView(previous, view, now);
    const bootstrapper = this.#bootstrap?.bootstrapper;
    // The bootstrapper may still count this node as fresh because of an earlier `fresh` message.
    if (previous === undefined && bootstrapper !== undefined && bootstrapper !== this.self.id)
      this.#sendGenesis({ id: bootstrapper });
    return view;
  }

  /**
   * True if this node has not joined a cluster. That includes a bootstrapper that crashed after storing the cluster id
   * but before storing view 1, because it has sent neither to any peer.
   */
  #isFresh(): boolean {
    if (this.#bootstrap === undefined || this.view !== undefined) return false;
    return this.#clusterId === undefined || (this.#bootstrap.isBootstrapper && this.#clusterId === this.#ownClusterId);
  }

  /** The bootstrapper's incarnation is random and used only once, so it identifies the cluster. */
  get #ownClusterId(): ClusterId {
    return `c${this.self.incarnation}`;
  }

  #reportFresh(now: number): void {
    const bootstrap = this.#bootstrap;
    if (bootstrap === undefined || bootstrap.isBootstrapper || !this.#isFresh()) return;
    if (!bootstrap.isLinked || now - this.#freshSentAt < this.#options.suspectMs) return;
    this.#freshSentAt = now;
    bootstrap.sentFresh();
    this.#output.send(bootstrap.bootstrapper, { type: "fresh", able: this.#build.supported }, 0);
  }

  /**
   * Asks all peers for a newer view, repeatedly. An answer can be lost, and no peer contacts a node that the newest
   * view omits.
   */
  #askForView(now: number): void {
    if (now - this.#askedAt < this.#options.suspectMs || !this.#mayBeBehind(now)) return;
    this.#askedAt = now;
    const question = { type: "fetch", vid: this.#newest.vid } as const;
    for (const { id } of this.addresses.peers()) {
      if (this.liveness.isLinked(id)) this.#output.send(id, question, this.viewWrite);
    }
  }

  /**
   * True if a newer view may exist. This node's own proposals may not reveal that view, because all the acceptors that
   * it knows may be gone.
   */
  #mayBeBehind(now: number): boolean {
    const { view } = this;
    if (view === undefined) return true;
    if (this.isPrimary()) return !this.suspicions.reachesMajority(now);
    return this.liveness.silence(primaryOf(view), now) > this.#options.suspectMs;
  }

  #onFresh(from: Identity, supported: readonly SupportedVersions[], now: number): View | undefined {
    if (this.view !== undefined) return this.#sendGenesis(from);
    this.#bootstrap?.onFresh(from, supported);
    return this.#tryToBootstrap(now);
  }

  #tryToBootstrap(now: number): View | undefined {
    if (!this.#isFresh() || this.#bootstrap?.isBootstrapper !== true) return undefined;
    const view = this.#bootstrap.firstView();
    if (view === undefined) return undefined;
    assert(this.acceptor.round === 0, "a node without a view has promised nothing");
    const origin = this.#bootstrap.origin(this.#initial);
    this.#takeClusterId(this.#ownClusterId, origin);
    this.#adopt(view, now);
    for (const member of view.members) if (member.id !== this.self.id) this.#sendGenesis(member);
    return view;
  }

  #sendGenesis(to: Pick<Identity, "id">): undefined {
    if (this.view === undefined || this.#clusterId === undefined || this.#origin === undefined) return undefined;
    const message: Genesis = { type: "genesis", clusterId: this.#clusterId, origin: this.#origin, view: this.view };
    this.#output.send(to.id, message, this.viewWrite);
    return undefined;
  }

  #onGenesis(from: Identity, message: Genesis, now: number): View | undefined {
    if (this.#clusterId !== undefined && this.#clusterId !== message.clusterId) return undefined;
    // A node that knows a view is no longer fresh, whatever it reported before, so we forget its report.
    this.#bootstrap?.forget(from.id);
    if (this.#isFresh() && this.#bootstrap?.mayTake(message, from) !== true) return undefined;
    if (message.view.vid <= this.#newest.vid) return undefined;
    // If this node has joined meanwhile, a late `genesis` is only a newer view and must not erase its promises.
    if (this.view === undefined) this.#joinCluster(message);
    return this.#adopt(message.view, now);
  }

  /**
   * A member counts as a replica of the whole log, so its build must be able to execute the log. That may not be true
   * if an earlier process with a different build sent this node's `fresh`. In that case the node throws before it
   * stores anything, so that the earlier build can still start on the data.
   */
  #joinCluster({ clusterId, origin, view }: Genesis): void {
    if (lacksServices(this.#build.supported, origin))
      throw cannotRun(this.#build, origin, "the other nodes belong to a cluster with");
    if (includesIdentity(view.members, this.self) && !canRun(this.#build.supported, origin)) {
      throw cannotRun(this.#build, origin, "this node is a member of a cluster whose log begins with");
    }
    this.#takeClusterId(clusterId, origin);
  }

  #takeClusterId(clusterId: ClusterId, origin: readonly MachineVersion[]): void {
    assert(this.view === undefined, "a node takes a cluster id only before its first view");
    assert((this.#clusterId ?? clusterId) === clusterId, "a node never changes its cluster");
    this.#origin = origin;
    this.#output.persist({ kind: "machines", origin, promised: [] });
    if (this.#recordedClusterId === clusterId) return;
    const isFirstId = this.#clusterId === undefined;
    this.#clusterId = clusterId;
    this.#recordedClusterId = clusterId;
    const write = this.#output.persist({ kind: "identity", incarnation: this.self.incarnation, clusterId });
    if (isFirstId) this.#clusterIdWrite = write;
  }
}
