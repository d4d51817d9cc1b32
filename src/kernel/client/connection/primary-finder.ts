/**
 * Finds the primary and stays connected to it. The client uses one connection at a time. If no primary serves it there,
 * the client asks other nodes. It moves to a node that is the primary or knows a newer view. `Candidates` tracks the
 * extra connections, `nextDial` chooses the addresses, and `DialTimer` paces the dials.
 * @module
 */
import { FIND_THE_DATA } from "../../protocol/advice.ts";
import type { ClusterInfo, ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Hello, Welcome } from "../../protocol/hello.ts";
import type { Transport } from "../../protocol/transport.ts";
import { type ClusterId, sameIdentity } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { ClientOptions } from "../options.ts";
import type { Addresses } from "./addresses.ts";
import type { Authentication } from "./authentication.ts";
import { Candidates } from "./candidates.ts";
import { canonicalUrl } from "./cluster-list.ts";
import { DialTimer } from "./dial-timer.ts";
import { ioTimer } from "./io-timer.ts";
import { ClientLink, type LinkEnd, type LinkOwner } from "./link.ts";
import { type DialHistory, type DialState, nextDial, REDIAL_MS, type Route, wayToPrimary } from "./next-dial.ts";
import { OwnCluster } from "./own-cluster.ts";
import type { SilenceLimit } from "./silence-limit.ts";

export interface PrimaryFinderOwner {
  /** There is a new current connection. Nothing has been sent on it yet. */
  connectionGained(): void;
  /** The current connection is gone, so unanswered messages must be sent again. */
  connectionLost(): void;
  /** A dial or the current connection has failed. */
  linkEnded(): void;
  /** The client is about to leave a connection that is still open. Returns whether the owner has taken it over. */
  retire(link: ClientLink): boolean;
  /** The current node is the primary and worth another try, even if it refused a moment ago. */
  primaryConfirmed(): void;
  /** Receives the messages of the current connection, except cluster info. */
  received(message: ServerMessage): void;
  frameDone(): void;
  /** Every known address refuses this client permanently. */
  refusedEverywhere(error: ViewstampError): void;
  /** Whether a message on the current connection has no answer yet. */
  isWaiting(): boolean;
  /** The TTL of the open session, if there is one. */
  readonly sessionTtlMs: number | undefined;
}

export interface PrimaryFinderOptions {
  readonly transport: Transport;
  readonly environment: Environment;
  readonly addresses: Addresses;
  readonly authentication: Authentication;
  readonly machines: NonNullable<ClientOptions["requiredMachines"]>;
  /** As in `Hello`. */
  readonly edited?: Hello["edited"];
  readonly silence: SilenceLimit;
  /** The cluster of this process's node. */
  readonly clusterId?: ClusterId | undefined;
}

/** The time limit from the dial to the first cluster info. It allows for TLS over a long distance. */
const HELLO_MS = 4000;
/**
 * The extended time limit that one dial to each address gets. After a failover, a dial may wait in the listen queue
 * behind all other clients, and a new dial would start at the back. Further dials have the normal limit.
 */
const LONG_DIAL_MS = 30_000;
/** If a probe has no answer after this long, another address is dialed as well. */
const SLOW_PROBE_MS = 500;
/** The wait before the next dial after every address has refused this client. */
const REFUSED_PAUSE_MS = 1000;
/**
 * The pause between `failover` candidates. It doubles, so that the clients of an overloaded primary do not flood the
 * backups.
 */
const FAILOVER_PAUSE_MS = 10_000;
/**
 * The pause between `direct` candidates. Most relayed clients never reach the primary, and browsers throttle failing
 * dials.
 */
const DIRECT_PAUSE_MS = 5000;
const MAX_PAUSE_MS = 300_000;
const NEVER: number = Number.NEGATIVE_INFINITY;

/** The connection in use, and the state that is discarded with it. */
interface Current {
  readonly link: ClientLink;
  readonly welcome: Welcome;
  /** The newest cluster info that this node has sent, and when. */
  info: ClusterInfo;
  infoAt: number;
  /** `busy` and `deposed`: the newest view names this node as the primary, but it has answered BUSY or NOTPRIMARY. */
  standing: "good" | "busy" | "deposed";
  readonly failover: { attempts: number; nextAt: number };
  /** `urls` are the primary's own addresses, if this connection is relayed. */
  readonly direct: { urls: readonly string[]; failures: number; timer: Timer | undefined };
}

export class PrimaryFinder implements LinkOwner {
  readonly #options: PrimaryFinderOptions;
  readonly #owner: PrimaryFinderOwner;
  readonly #candidates: Candidates = new Candidates();
  readonly #timer: DialTimer;
  readonly #cluster: OwnCluster;
  /** `starting`: no node has accepted this client yet. `resting`: no connection is wanted for now. */
  #phase: "starting" | "running" | "resting" | "closed" = "starting";
  #current: Current | undefined;
  /** The connection that the client last moved away from. It may still be closing. */
  #former: ClientLink | undefined;
  /** The newest cluster info from any node. */
  #info: ClusterInfo | undefined;
  /** The primary's address, if it has failed since that info arrived. */
  #failedPrimary: string | undefined;
  #route: Route = "unknown";
  #history: DialHistory;

  constructor(options: PrimaryFinderOptions, owner: PrimaryFinderOwner) {
    const { addresses, environment } = options;
    this.#options = options;
    this.#owner = owner;
    this.#cluster = new OwnCluster(addresses.given, options.clusterId);
    this.#timer = new DialTimer(environment, () => this.#probe === undefined && this.#dial());
    // Clients start at random addresses, which spreads them over the nodes.
    const nextKnown = Math.floor(environment.random() * addresses.given.length);
    this.#history = { nextKnown, nextGiven: 0, lastUrl: undefined, lostUrl: undefined, relayAskedAt: NEVER };
  }

  /** The current connection, which may lead to any node. */
  get link(): ClientLink | undefined {
    return this.#current?.link;
  }

  get clusterId(): ClusterId | undefined {
    return this.#cluster.id ?? (this.#current?.info.clusterId || undefined);
  }

  /** Whether the current node is the primary, as far as the client knows. */
  get isAtPrimary(): boolean {
    const current = this.#current;
    return current !== undefined && current.standing !== "deposed" && this.#info?.primary === current.welcome.node.id;
  }

  /** Whether the primary reports that it takes requests. */
  get isPrimaryActive(): boolean {
    return this.#info?.active ?? false;
  }

  /** Whether any node has ever accepted this client. */
  get hasConnected(): boolean {
    return this.#phase !== "starting";
  }

  /**
   * Whether a direct connection is about to replace a relayed one. Nothing new is sent meanwhile: a command that was in
   * flight during the move would have an unknown outcome.
   */
  get isMoving(): boolean {
    return this.#candidates.find("ready") !== undefined;
  }

  /** The addresses that have not answered, and why. */
  missing(): { readonly url: string; readonly reason: string }[] {
    const reasons = new Map(this.#options.addresses.missing().map(({ url, reason }) => [url, reason]));
    for (const { link, purpose } of this.#candidates.all("slow", "probe")) {
      if (link.dialing === undefined || (purpose === "probe" && reasons.has(link.url))) continue;
      reasons.set(link.url, `still waiting for ${link.dialing}`);
    }
    return [...reasons].map(([url, reason]) => ({ url, reason }));
  }

  /** Starts the search, or resumes it once there is a credential. */
  start(): void {
    if (!this.#timer.isSet) this.#search();
  }

  close(reason: string): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#disconnect(reason);
  }

  /** Closes all connections until `resume`. Nothing may be in flight. */
  rest(): void {
    if (this.#phase !== "running") return;
    this.#phase = "resting";
    this.#disconnect("the client is idle");
  }

  resume(): void {
    if (this.#phase !== "resting") return;
    this.#phase = "running";
    this.#search();
  }

  #disconnect(reason: string): void {
    this.#stopSearch(reason);
    this.#former?.drop(reason, true);
    this.link?.drop(reason);
    this.#setCurrent(undefined);
  }

  /** The primary has served a request. */
  progress(): void {
    const current = this.#current;
    // The node may have had no cluster id at the handshake, so the id is taken from the cluster info.
    this.#cluster.id ??= current?.info.clusterId || undefined;
    this.#timer.reset();
    if (current?.standing !== "busy") return;
    current.standing = "good";
    this.#search();
  }

  /** The current node has answered BUSY. */
  busy(): void {
    const current = this.#current;
    if (current?.standing !== "good" || !this.isAtPrimary) return;
    current.standing = "busy";
    if (this.#probe === undefined) this.#timer.set(this.#timer.busyMs());
  }

  /** The current node has answered NOTPRIMARY. */
  deposed(): void {
    if (this.#current === undefined || !this.isAtPrimary) return;
    this.#current.standing = "deposed";
    this.#timer.cancel();
    this.#search();
  }

  welcomed(link: ClientLink, welcome: Welcome): void {
    const purpose = this.#candidates.get(link)?.purpose;
    if (purpose === "failover") return;
    if (purpose === "direct") {
      const current = this.#current as Current;
      if (!sameIdentity(welcome.node, current.welcome.node)) this.#retryDirect(current);
      return;
    }
    this.#timer.failedDials = 0;
    if (this.#dropIfForeign(link, welcome.clusterId)) return;
    this.#options.addresses.welcomed(link.url, welcome.relayedBy ?? welcome.node.id);
  }

  received(link: ClientLink, message: ServerMessage): void {
    if (message.type !== "news") {
      if (link === this.link) this.#owner.received(message);
      return;
    }
    const candidate = this.#candidates.get(link);
    switch (candidate?.purpose) {
      case "failover":
        return this.#onFailoverInfo(link, candidate.info, message);
      case "direct":
        link.settled();
        this.#candidates.set({ link, purpose: "ready" });
        return this.#moveIfDrained();
      case "ready":
        return;
      case "answered":
        candidate.info = message;
        return;
      default:
        return this.#onInfo(link, message);
    }
  }

  frameDone(link: ClientLink): void {
    if (link !== this.link) return;
    this.#candidates.drop("failover");
    this.#owner.frameDone();
    this.#moveIfDrained();
  }

  retire(link: ClientLink): boolean {
    return link === this.link && this.#owner.retire(link);
  }

  isWaiting(link: ClientLink): boolean {
    return link === this.link && this.#owner.isWaiting();
  }

  /**
   * Connects to a second node while the primary is slow to answer. Nodes push each new view to their clients, so the
   * client learns of a failover at once, without dropping its connection to a primary that is only slow.
   */
  overdue(link: ClientLink): void {
    const { addresses, environment } = this.#options;
    const info = this.#info;
    // A relay closes the connection by itself when the primary changes.
    if (info === undefined || !this.isAtPrimary || this.#route === "relayed") return;
    const { failover } = this.#current as Current;
    const now = environment.now();
    if (now < failover.nextAt || this.#candidates.find("failover") !== undefined) return;
    const pause = { maxMs: MAX_PAUSE_MS, jitter: environment.random() };
    failover.nextAt = now + backoffMs(FAILOVER_PAUSE_MS, failover.attempts++, pause);
    const toPrimary = [link.url, ...addresses.routesTo(info)];
    const urls = addresses.byPreference(this.#history.nextKnown).filter((url) => !toPrimary.includes(url));
    this.#dialFailover(info, urls);
  }

  ended(link: ClientLink, end: LinkEnd): void {
    if (this.#phase === "closed" || this.#phase === "resting") return;
    const candidate = this.#candidates.get(link);
    this.#candidates.remove(link);
    switch (candidate?.purpose) {
      case "failover":
        return this.#dialFailover(candidate.info, candidate.urls);
      case "direct":
      case "ready":
        return this.#retryDirect(this.#current as Current);
      default:
        return this.#onFailure(link, end);
    }
  }

  get #probe(): ClientLink | undefined {
    return this.#candidates.find("probe");
  }

  /** Unless the client is at a serving primary, makes sure that a probe is open or the timer is set. */
  #search(): void {
    if (this.#phase === "closed" || this.#phase === "resting") return;
    const standing = this.#current?.standing;
    if (this.isAtPrimary && standing === "good") return this.#stopSearch("not needed");
    if (this.#cluster.isSurveying) return;
    const probe = this.#probe;
    if (probe !== undefined && (wayToPrimary(this.#dialState()) ?? probe.url) === probe.url) return;
    this.#candidates.drop("probe", "the primary is elsewhere");
    const timer = this.#timer;
    const usualMs = standing === "busy" ? timer.busyMs() : timer.backoff.delay();
    const waitMs = Math.max(usualMs, timer.outageMs(this.#owner.sessionTtlMs));
    if (waitMs === 0) this.#dial();
    else if (!timer.isSet) timer.set(waitMs);
  }

  #stopSearch(reason: string): void {
    this.#timer.cancel();
    this.#candidates.drop("probe", reason);
    this.#candidates.drop("slow", reason);
    this.#candidates.drop("answered", reason);
    this.#cluster.close();
  }

  #dial(): void {
    const { authentication, environment } = this.#options;
    this.#timer.cancel();
    if (this.#cluster.isSurveying || !authentication.prepareDial()) return;
    this.#timer.backoff.tried();
    const { url, relay, history } = nextDial(this.#dialState());
    this.#history = history;
    if (url === undefined) {
      this.#retryDeposed();
      return this.#search();
    }
    if (this.#current?.standing === "busy") this.#timer.busyProbes++;
    const hasLongDial = this.#candidates.all("slow").some(({ link }) => link.url === url && link.dialTimeoutMs);
    const link = this.#connect(url, relay, hasLongDial ? undefined : LONG_DIAL_MS);
    const timer = ioTimer(environment, SLOW_PROBE_MS, () => this.#onSlowProbe(link));
    this.#candidates.set({ link, purpose: "probe", timer });
  }

  #dialState(): DialState {
    const { addresses, environment, silence } = this.#options;
    const current = this.#current;
    const now = environment.now();
    const url = this.#primaryUrl;
    const isNamed = this.#info?.primary === current?.welcome.node.id;
    return {
      now,
      route: this.#route,
      known: addresses.known,
      given: addresses.given,
      primary: this.#info?.primary ? { url: url === this.#failedPrimary ? undefined : url } : undefined,
      current: current && {
        url: current.link.url,
        role: !isNamed ? "other" : current.standing === "good" ? "primary" : current.standing,
        mayBeDead: !isNamed && now - current.infoAt >= silence.minMs,
      },
      slowDials: this.#candidates.all("slow").map(({ link, since }) => ({
        url: link.url,
        since,
        isDialing: link.dialing !== undefined,
        isLong: link.dialTimeoutMs !== undefined,
      })),
      hasDialFailed: this.#timer.failedDials > 0,
      history: this.#history,
    };
  }

  #connect(url: string, relay = false, dialTimeoutMs?: number): ClientLink {
    const { authentication, environment, machines, edited, silence, transport } = this.#options;
    const named = typeof machines === "function" ? machines() : { machines };
    const greeting = { credential: authentication.credential, ...named, edited, clusterId: this.#cluster.id, relay };
    const limits = { dialTimeoutMs, helloMs: dialTimeoutMs ?? HELLO_MS, silenceMs: silence.ms };
    return new ClientLink(transport, environment, { url, greeting, ...limits }, this);
  }

  get #primaryUrl(): string | undefined {
    return this.#info && this.#options.addresses.ofPrimary(this.#info);
  }

  /** Returns whether `url` is the primary's address. If so, other addresses are preferred until the next view. */
  #avoidIfPrimary(url: string): boolean {
    const isPrimary = url === this.#primaryUrl;
    if (isPrimary) this.#failedPrimary = url;
    return isPrimary;
  }

  #onSlowProbe(link: ClientLink): void {
    const { addresses, environment } = this.#options;
    this.#candidates.set({ link, purpose: "slow", since: environment.now() });
    this.#avoidIfPrimary(link.url);
    addresses.delayed(link.url, `no answer within ${SLOW_PROBE_MS} ms`);
    const rejection = this.#current === undefined ? addresses.rejection() : undefined;
    if (rejection?.code === "Unauthorized") this.#refusedEverywhere(rejection);
    else this.#search();
  }

  /** A probe or the current connection has ended. */
  #onFailure(link: ClientLink, end: LinkEnd): void {
    const { addresses, authentication, silence } = this.#options;
    const timer = this.#timer;
    const isUnauthorized = end.rejection?.code === "Unauthorized";
    if (isUnauthorized && authentication.replaceRejected(link)) {
      // Earlier refusals say nothing about the next credential.
      addresses.forgetRejections();
      return this.#search();
    }
    const isPrimary = this.#avoidIfPrimary(link.url);
    addresses.failed(link.url, end, end.rejection ?? this.#certificateError(link, end));
    if (link === this.link) {
      timer.failedDials = 0;
      this.#history = { ...this.#history, lostUrl: link.url };
      silence.learn(link, end);
      this.#setCurrent(undefined);
      // The timer may have been set far ahead for a busy primary.
      timer.cancel();
      this.#owner.connectionLost();
    } else if (!link.hasOpened) timer.dialFailed(end.kind === "refused" && this.hasConnected);
    this.#owner.linkEnded();
    // If the primary refuses the credential, it does not help that another node has accepted it.
    const isFinal = isUnauthorized && !this.isAtPrimary && (isPrimary || link.url === this.link?.url);
    const rejection = isFinal ? end.rejection : this.#current === undefined ? addresses.rejection() : this.#stranded();
    // After a full node has refused the client, another node may have capacity. That does not help a connected client,
    // which needs the primary itself.
    const isFull = end.kind === "full" && (++timer.fullRefusals >= addresses.known.length || this.link !== undefined);
    if (isFull) timer.set(timer.fullMs());
    else if (rejection === undefined) this.#search();
    else this.#refusedEverywhere(rejection);
  }

  /**
   * An untrusted certificate is a configuration error, unless a node has accepted this client before. Then it is
   * treated as an outage, so that waiting calls survive a botched certificate renewal.
   */
  #certificateError({ url }: ClientLink, { kind, reason }: LinkEnd): ViewstampError | undefined {
    if (kind !== "untrusted" || this.hasConnected) return undefined;
    return new ViewstampError("InvalidOptions", `${url}: ${reason}`, { data: { url } });
  }

  /** Returns an error if all peers of this process's node belong to another cluster, since it cannot serve alone. */
  #stranded(): ViewstampError | undefined {
    const { addresses, clusterId } = this.#options;
    if (clusterId === undefined || this.isPrimaryActive) return undefined;
    const foreign = addresses.foreignBesides((this.#current as Current).link.url);
    if (foreign.length === 0) return undefined;
    const text =
      `this process's data directory belongs to cluster ${clusterId}, but the other nodes (${foreign.join(", ")}) ` +
      `belong to another. If those addresses are right, ${FIND_THE_DATA}. See docs/operations/deploying.md`;
    return new ViewstampError("WrongCluster", text, { data: { url: foreign[0] } });
  }

  #refusedEverywhere(error: ViewstampError): void {
    this.#options.addresses.forgetRejections();
    this.#timer.backoff.reset();
    this.#timer.set(REFUSED_PAUSE_MS);
    this.#owner.refusedEverywhere(error);
  }

  /** Ends the link and returns true if it leads to another cluster than the one that has served this client. */
  #dropIfForeign(link: ClientLink, clusterId: ClusterId | undefined): boolean {
    const refusal = this.#cluster.refusal(link, clusterId);
    if (refusal !== undefined) this.#end(link, refusal);
    return refusal !== undefined;
  }

  #end(link: ClientLink, end: LinkEnd): void {
    link.drop(end.reason, true);
    this.ended(link, end);
  }

  /** Leaves the link unused until a survey shows that most of the addresses belong to this node's cluster. */
  #hold(link: ClientLink, info: ClusterInfo): void {
    const { authentication, environment, transport } = this.#options;
    // The current connection cannot wait unused, and only one survey runs at a time. So close it and dial again.
    if (link === this.link || this.#cluster.isSurveying)
      return this.#end(link, { kind: "closed", reason: "its cluster has to be checked", rejection: undefined });
    link.settled();
    this.#candidates.set({ link, purpose: "answered", info });
    this.#cluster.survey(link, info, { transport, environment, credential: authentication.credential }, (refusal) => {
      const answered = this.#candidates.get(link);
      if (answered?.purpose !== "answered") return this.#search();
      if (refusal === undefined) return this.#onInfo(link, answered.info);
      this.#end(link, refusal);
      if (refusal.isFinal) this.#refusedEverywhere(refusal.rejection as ViewstampError);
    });
  }

  /** Handles cluster info from a probe or from the current connection. */
  #onInfo(link: ClientLink, info: ClusterInfo): void {
    // The cluster may not have existed yet at the time of the handshake.
    if (this.#dropIfForeign(link, info.clusterId || undefined)) return;
    if (!this.#cluster.admits(link, info)) return this.#hold(link, info);
    const current = this.#current;
    const isPrimary = info.primary === link.welcome?.node.id;
    // Views of different clusters are not comparable. After a restore, a node that was left out may know a later view
    // of the old cluster, so a primary that answers for another cluster wins.
    const isNewCluster = isPrimary && Boolean(this.#info?.clusterId) && info.clusterId !== this.#info?.clusterId;
    const knownVid = isNewCluster ? -1 : (this.#info?.vid ?? -1);
    if (info.vid >= knownVid) this.#info = info;
    if (info.vid > knownVid) {
      this.#options.addresses.learn(info);
      this.#failedPrimary = undefined;
      if (current !== undefined) current.standing = "good";
      this.#timer.reset();
      this.#timer.failedDials = 0;
      this.#history = { ...this.#history, relayAskedAt: NEVER };
    }
    if (this.#candidates.remove(link)) this.#onProbeAnswer(link, info, isPrimary && info.vid === this.#info?.vid);
    else if (link === current?.link) {
      current.info = info;
      current.infoAt = this.#options.environment.now();
      if (isPrimary && (current.standing === "deposed" || info.active)) current.standing = "good";
      if (this.isAtPrimary) this.#owner.primaryConfirmed();
    }
    this.#search();
  }

  /** Moves to the probed node if it is the primary, or knows a newer view than the current node. */
  #onProbeAnswer(link: ClientLink, info: ClusterInfo, isPrimary: boolean): void {
    const current = this.#current;
    if (isPrimary) this.#timer.fullRefusals = 0;
    if (isPrimary || current === undefined || current.link.url === link.url || info.vid > current.info.vid)
      return this.#moveTo(link, info);
    link.drop("knows no more than another node");
    // The probed node is not the primary. If the newest known view says that it is, that view is stale.
    this.#avoidIfPrimary(link.url);
    if (info.primary === current.welcome.node.id) this.#retryDeposed();
    // While other addresses are slow, pause, so that the one responsive node does not receive all the probes.
    if (this.#candidates.find("slow") !== undefined && this.#timer.backoff.isLong) this.#timer.set(REDIAL_MS);
  }

  /** No node knows another primary, so a node that answered NOTPRIMARY is tried again. */
  #retryDeposed(): void {
    if (this.#current?.standing !== "deposed") return;
    this.#current.standing = "busy";
    this.#owner.primaryConfirmed();
  }

  #moveTo(link: ClientLink, info: ClusterInfo): void {
    const { addresses, environment } = this.#options;
    const former = this.link;
    const current: Current = {
      link,
      welcome: link.welcome as Welcome,
      info,
      infoAt: environment.now(),
      standing: "good",
      failover: { attempts: 0, nextAt: NEVER },
      direct: { urls: [], failures: 0, timer: undefined },
    };
    this.#failedPrimary = undefined;
    this.#phase = "running";
    link.settled();
    this.#setCurrent(current);
    if (current.welcome.relayedBy !== undefined) {
      this.#route = "relayed";
      current.direct.urls = addresses.routesTo(info).filter((url) => url !== link.url);
      if (current.direct.urls.length > 0) this.#dialDirect(current);
    } else if (this.isAtPrimary && canonicalUrl(link.url) === canonicalUrl(info.primaryUrl)) this.#route = "direct";
    if (former !== undefined) {
      this.#former = former;
      const isRetired = this.#owner.retire(former);
      this.#owner.connectionLost();
      if (!isRetired) former.drop("moving to another node");
    }
    this.#owner.connectionGained();
  }

  /** Also ends the candidates that exist only for the former connection. */
  #setCurrent(current: Current | undefined): void {
    this.#current?.direct.timer?.cancel();
    for (const purpose of ["direct", "ready", "failover"] as const) this.#candidates.drop(purpose);
    this.#current = current;
    this.#options.authentication.attach(current?.link);
  }

  #dialFailover(info: ClusterInfo, urls: string[]): void {
    const url = urls.shift();
    if (url === undefined || !this.#options.authentication.prepareDial()) return;
    this.#candidates.set({ link: this.#connect(url), purpose: "failover", info, urls });
  }

  /** If the new view replaces the primary, the link becomes a probe that has just answered. */
  #onFailoverInfo(link: ClientLink, known: ClusterInfo, info: ClusterInfo): void {
    link.settled();
    if (info.clusterId !== known.clusterId || info.vid <= known.vid || info.primary === known.primary) return;
    this.#candidates.drop("probe", "the primary is elsewhere");
    this.#candidates.set({ link, purpose: "probe", timer: undefined });
    this.welcomed(link, link.welcome as Welcome);
    if (this.#probe === link) this.#onInfo(link, info);
  }

  #dialDirect(current: Current): void {
    if (!this.#options.authentication.prepareDial()) return this.#retryDirect(current);
    const { urls, failures } = current.direct;
    this.#candidates.set({ link: this.#connect(urls[failures % urls.length] as string), purpose: "direct" });
  }

  #retryDirect(current: Current): void {
    const { environment } = this.#options;
    const { direct } = current;
    this.#candidates.drop("direct");
    const rounds = Math.floor(++direct.failures / direct.urls.length);
    const pause = { maxMs: MAX_PAUSE_MS, jitter: environment.random() };
    const waitMs = rounds === 0 ? 0 : backoffMs(DIRECT_PAUSE_MS, rounds - 1, pause);
    direct.timer = environment.setTimer(waitMs, () => this.#dialDirect(current));
  }

  /** Replaces a relayed connection with a direct one, once nothing is in flight. */
  #moveIfDrained(): void {
    const link = this.#candidates.find("ready");
    if (link === undefined || this.#owner.isWaiting()) return;
    this.#candidates.remove(link);
    this.#options.addresses.welcomed(link.url, (link.welcome as Welcome).node.id);
    this.#moveTo(link, (this.#current as Current).info);
    this.#search();
  }
}
