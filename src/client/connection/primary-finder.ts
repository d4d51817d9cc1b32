/**
 * Finds the primary and stays connected to it. `home` is the connection in use. While it does not lead to a primary that
 * serves, a `scout` connection probes another address. A slow scout is kept, the next address is dialed beside it, and the
 * first to answer counts. A client that cannot reach the primary asks another node to relay its connection.
 * While the primary is slow to answer, a `Lookout` listens for its replacement.
 * @module
 */
import type { News, ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Welcome } from "../../protocol/hello.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import type { Transport } from "../../protocol/transport.ts";
import type { ClusterId } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Addresses } from "./addresses.ts";
import type { Authentication } from "./authentication.ts";
import { Backoff, redialMs } from "./backoff.ts";
import { canonicalUrl } from "./cluster-list.ts";
import { DirectRoute } from "./direct-route.ts";
import { Lookout } from "./failover-watch.ts";
import { patientTimer } from "./io-timer.ts";
import { Link, type LinkEnd, type LinkOwner } from "./link.ts";

export interface PrimaryFinderOwner {
  /** There is a new home: nothing has been sent on it yet. */
  arrived(): void;
  /** Home is gone: what was sent and not answered is to be sent again. */
  left(): void;
  /** Home is the primary, and it is worth a try even if it refused a moment ago. */
  woken(): void;
  /** From home only; news are not among it. */
  received(message: ServerMessage): void;
  frameDone(): void;
  /** Every known address refuses this client for good. */
  refusedEverywhere(error: ViewstampError): void;
  /** Whether something sent to home has no answer yet. */
  isWaiting(): boolean;
  /** The TTL of the open session, if there is one. */
  readonly sessionTtlMs: number | undefined;
}

export interface PrimaryFinderOptions {
  readonly transport: Transport;
  readonly environment: Environment;
  readonly addresses: Addresses;
  readonly authentication: Authentication;
  readonly machines: readonly MachineVersion[];
  readonly silenceMs: number;
  /** What was learned of slow answers must not have the session end before a dead home is noticed. */
  readonly mostSilenceMs: number;
}

/** From the dial to the first news, over TLS from far away. */
const HELLO_MS = 4000;
/** After this long another address is tried beside it. */
const PATIENCE_MS = 500;
/** After this long more the same address is dialed once more: its way may have been broken only then. */
const AGAIN_MS = 1000;
/** A primary that answers BUSY for this long may be cut off from the others: ask them. */
const DOUBT_MS = 200;
/** So often in a row, then ever more rarely: thousands of clients would keep the others from getting it to work again. */
const DOUBTS_IN_A_ROW = 5;
const MAX_DOUBLINGS = 4;
/** Every address refuses this client: how long until all are asked anew. */
const REFUSED_PAUSE_MS = 1000;

/** How long a client waits that a full node has sent away; doubled each time, up to the second. */
const FULL_PAUSE_MS = 1000;
const MAX_FULL_PAUSE_MS = 16_000;

/** The least time between two requests for a relay to the same primary. */
const RELAY_AGAIN_MS = 250;
/** The most dials to one address that the transport has not completed, as during a slow DNS look-up. */
const MAX_DIALING = 2;

/** The pause between lookouts for one primary. It doubles, so that the clients of an overloaded primary do not flood the backups. */
const LOOKOUT_PAUSE_MS = 10_000;
const MAX_LOOKOUT_PAUSE_MS = 300_000;

/**
 * How the client last reached a primary. `direct`: at the address that the primary advertises. `relayed`: through another
 * node. `unknown`: neither so far, so the given addresses may be those of a load balancer.
 */
type Route = "unknown" | "direct" | "relayed";

export class PrimaryFinder implements LinkOwner {
  readonly #options: PrimaryFinderOptions;
  readonly #owner: PrimaryFinderOwner;
  readonly #backoff: Backoff;
  #home: Link | undefined;
  /** The newest news that home itself has sent. */
  #homeNews: News | undefined;
  #homeToldAt = 0;
  #scout: Link | undefined;
  #impatience: Timer | undefined;
  /** Scouts that take long, and since when: nothing has been heard of them yet. */
  readonly #late: Map<Link, number> = new Map();
  /** The newest of all news. */
  #news: News | undefined;
  #retry: Timer | undefined;
  #closed = false;
  /** `disowned`: it said NOTPRIMARY although the news say that it is. `doubted`: it is BUSY. */
  #trust: "trusted" | "doubted" | "disowned" = "trusted";
  /** The primary's address failed since the newest news: look elsewhere first. */
  #failedPrimary: string | undefined;
  /** Home was lost: the next address to try is another one. */
  #lostHome: string | undefined;
  /** How often nodes were full since one that leads has taken this client. */
  #full = 0;
  /** What the next home may take for an answer. */
  #silenceMs: number;
  /** The last home, if it fell silent. */
  #silentUrl: string | undefined;
  /** How often others were asked in vain whether home is right to be busy. */
  #doubts = 0;
  /**
   * Of the cluster that has done something for this client. What a node alone says before may come to nothing: a founder that
   * loses its disk founds another.
   */
  #clusterId: ClusterId | undefined;
  #route: Route = "unknown";
  /** Exists only while home is relayed. */
  #direct: DirectRoute | undefined;
  /** Exists only while home is overdue. */
  #lookout: Lookout | undefined;
  /** How many lookouts there have been for this home, and when the next may start. */
  #lookouts = 0;
  #nextLookoutAt = 0;
  /** When home's address was last dialed for a relay to the primary of the newest view. */
  #relayAskedAt: number = Number.NEGATIVE_INFINITY;
  /** Dials in a row that reached no node. */
  #failedDials = 0;
  #hasConnected = false;
  #lastDialed: string | undefined;

  constructor(options: PrimaryFinderOptions, owner: PrimaryFinderOwner) {
    this.#options = options;
    this.#owner = owner;
    this.#backoff = new Backoff(options.environment);
    this.#silenceMs = options.silenceMs;
  }

  /** The connection to talk over, to the primary or not; `undefined` while no node has accepted this client. */
  get home(): Link | undefined {
    return this.#home;
  }

  /** Whether home is the primary, as far as anyone has said. */
  get isAtPrimary(): boolean {
    const welcome = this.#home?.welcome;
    return welcome !== undefined && this.#trust !== "disowned" && this.#news?.primary === welcome.node.id;
  }

  /** Whether the primary says that it takes requests. */
  get isPrimaryActive(): boolean {
    return this.#news?.active ?? false;
  }

  /** Whether any node has ever accepted this client. */
  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /**
   * Whether a direct connection is about to replace a relayed home. Nothing new is sent meanwhile: a command that was in
   * flight during the move would have an unknown outcome.
   */
  get isMoving(): boolean {
    return this.#direct?.isReady ?? false;
  }

  /** The addresses that have not answered, and why. */
  missing(): { readonly url: string; readonly reason: string }[] {
    const reasons = new Map(this.#options.addresses.missing().map(({ url, reason }) => [url, reason]));
    for (const scout of [...this.#late.keys(), this.#scout]) {
      const isNews = scout !== undefined && (scout !== this.#scout || !reasons.has(scout.url));
      if (isNews && scout.dialing !== undefined) reasons.set(scout.url, `still waiting for ${scout.dialing}`);
    }
    return [...reasons].map(([url, reason]) => ({ url, reason }));
  }

  /** Starts the search, or resumes it once there is a credential. */
  start(): void {
    if (this.#retry === undefined) this.#look();
  }

  close(reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#cancelRetry();
    this.#dropScouts(reason);
    this.#home?.drop(reason);
    this.#setHome(undefined);
  }

  /** The primary did what it was asked: there is no doubt, and the next trouble is met without delay. */
  progress(): void {
    // Not from its welcome, which may be older than the cluster.
    this.#clusterId ??= this.#homeNews?.clusterId || undefined;
    this.#backoff.reset();
    this.#doubts = 0;
    if (this.#trust !== "doubted") return;
    this.#trust = "trusted";
    this.#look();
  }

  /** Home answered BUSY as the primary. */
  doubt(): void {
    if (this.#closed || !this.isAtPrimary || this.#trust === "doubted") return;
    this.#trust = "doubted";
    if (this.#scout === undefined) this.#lookAfter(this.#doubtMs());
  }

  /** Home answered NOTPRIMARY. */
  disown(): void {
    if (this.#closed || !this.isAtPrimary) return;
    this.#trust = "disowned";
    this.#cancelRetry();
    this.#look();
  }

  welcomed(link: Link, welcome: Welcome): void {
    this.#failedDials = 0;
    if (this.#isForeign(link, welcome.clusterId)) return;
    this.#options.addresses.welcomed(link.url, welcome.relayedBy ?? welcome.node.id);
  }

  /** Whether it is of another cluster than the one this client began with: then it is left. */
  #isForeign(link: Link, clusterId: ClusterId | undefined): boolean {
    if (clusterId === undefined || this.#clusterId === undefined || clusterId === this.#clusterId) return false;
    const reason = `${link.url} belongs to cluster ${clusterId}, but this client first connected to cluster ${this.#clusterId}; correct the addresses, or connect a new client`;
    const rejection = new ViewstampError("WrongCluster", reason, { data: { url: link.url } });
    link.drop(reason, true);
    this.ended(link, { kind: "rejected", reason, rejection });
    return true;
  }

  received(link: Link, message: ServerMessage): void {
    if (message.type === "news") this.#told(link, message);
    else if (link === this.#home) this.#owner.received(message);
  }

  frameDone(link: Link): void {
    if (link !== this.#home) return;
    this.#stopLookout();
    this.#owner.frameDone();
    this.#moveIfDrained();
  }

  overdue(home: Link): void {
    const { addresses, authentication, environment } = this.#options;
    const news = this.#news;
    // A relay closes the connection by itself when the primary changes.
    if (news === undefined || !this.isAtPrimary || this.#route === "relayed" || this.#lookout !== undefined) return;
    const now = environment.now();
    if (this.#lookouts > 0 && now < this.#nextLookoutAt) return;
    const pause = { maxMs: MAX_LOOKOUT_PAUSE_MS, jitter: environment.random() };
    this.#nextLookoutAt = now + backoffMs(LOOKOUT_PAUSE_MS, this.#lookouts++, pause);
    const toPrimary = [home.url, ...addresses.routesTo(news)];
    const urls = addresses.byPreference().filter((url) => !toPrimary.includes(url));
    this.#lookout = new Lookout({
      news,
      dial: (owner) => {
        const url = urls.shift();
        return url !== undefined && authentication.prepareDial() ? this.#connect(url, false, owner) : undefined;
      },
      replaced: (link, newer) => {
        this.#dropScout("the primary is elsewhere");
        this.#scout = link;
        link.handOver(this);
        this.welcomed(link, link.welcome as Welcome);
        if (this.#scout === link) this.#told(link, newer);
      },
    });
  }

  #stopLookout(): void {
    this.#lookout?.stop();
    this.#lookout = undefined;
  }

  isWaiting(link: Link): boolean {
    return link === this.#home && this.#owner.isWaiting();
  }

  ended(link: Link, end: LinkEnd): void {
    if (this.#closed) return;
    const { addresses, authentication } = this.#options;
    const isUnauthorized = end.rejection?.code === "Unauthorized";
    if (isUnauthorized && authentication.replaceRejected(link)) {
      this.#recall(link);
      this.#look();
      return;
    }
    const isPrimary = this.#news !== undefined && addresses.ofPrimary(this.#news) === link.url;
    if (isPrimary) this.#failedPrimary = link.url;
    addresses.failed(link.url, end.reason, end.rejection);
    if (link === this.#home) this.#failedDials = 0;
    else if (!link.hasOpened) this.#failedDials++;
    this.#recall(link);
    if (link === this.#home) {
      this.#lostHome = link.url;
      this.#learnSilence(link, end);
      this.#setHome(undefined);
      this.#homeNews = undefined;
      this.#trust = "trusted";
      // What was planned for a busy home may be far off.
      this.#cancelRetry();
      this.#owner.left();
    }
    // If the primary refuses the credential, it does not help that another node has accepted it.
    const isFinal = isUnauthorized && !this.isAtPrimary && (isPrimary || link.url === this.#home?.url);
    const rejection = isFinal ? end.rejection : this.#home === undefined ? addresses.rejection() : undefined;
    if (end.kind === "full" && this.#isSentAway()) this.#lookAfter(this.#fullPauseMs());
    else if (rejection === undefined) this.#look();
    else this.#refusedEverywhere(rejection);
  }

  /** It is a scout no more; whether it was one. */
  #recall(link: Link): boolean {
    if (link !== this.#scout) return this.#late.delete(link);
    this.#scout = undefined;
    this.#impatience?.cancel();
    return true;
  }

  #becomeLate(scout: Link): void {
    const { addresses } = this.#options;
    this.#scout = undefined;
    this.#late.set(scout, this.#options.environment.now());
    if (this.#news !== undefined && addresses.ofPrimary(this.#news) === scout.url) this.#failedPrimary = scout.url;
    addresses.delayed(scout.url, `no answer within ${PATIENCE_MS} ms`);
    const rejection = this.#home === undefined ? addresses.rejection() : undefined;
    if (rejection?.code === "Unauthorized") this.#refusedEverywhere(rejection);
    else this.#look();
  }

  /**
   * A home that never answered was perhaps too far away for its time limit: the next has twice as much. So was one that has fallen
   * silent twice: what it was sent may take that long.
   */
  #learnSilence({ slowestMs, url }: Link, { kind }: LinkEnd): void {
    const isTooFar = kind === "silent" && (slowestMs === undefined || url === this.#silentUrl);
    this.#silentUrl = kind === "silent" ? url : undefined;
    const { silenceMs, mostSilenceMs } = this.#options;
    const learned = 2 * (isTooFar ? this.#silenceMs : (slowestMs ?? 0));
    this.#silenceMs = Math.max(silenceMs, Math.min(mostSilenceMs, learned));
  }

  /** Another node may have room, unless it is the one that leads that has not. */
  #isSentAway(): boolean {
    this.#full++;
    return this.#home !== undefined || this.#full >= this.#options.addresses.size;
  }

  #fullPauseMs(): number {
    const jitter = this.#options.environment.random();
    return backoffMs(FULL_PAUSE_MS, this.#full - 1, { maxMs: MAX_FULL_PAUSE_MS, jitter });
  }

  #refusedEverywhere(error: ViewstampError): void {
    this.#options.addresses.forgetRejections();
    this.#backoff.reset();
    this.#lookAfter(REFUSED_PAUSE_MS);
    this.#owner.refusedEverywhere(error);
  }

  #told(link: Link, news: News): void {
    // When it was greeted the cluster may not have been founded yet.
    if (this.#isForeign(link, news.clusterId || undefined)) return;
    const known = this.#isOfAnother(link, news) ? -1 : (this.#news?.vid ?? -1);
    if (news.vid >= known) this.#news = news;
    if (news.vid > known) {
      this.#options.addresses.learn(news);
      this.#failedPrimary = undefined;
      this.#trust = "trusted";
      this.#backoff.reset();
      this.#doubts = 0;
      this.#failedDials = 0;
      this.#relayAskedAt = Number.NEGATIVE_INFINITY;
    }
    if (this.#recall(link)) this.#judge(link, news);
    else if (link === this.#home) this.#toldAtHome(link, news);
    this.#look();
  }

  /**
   * The primary of another cluster than the news are of: a node that was forgotten when a backup was restored knows a later view of
   * the old one, and whoever leads the new one is there to be asked. Views of different clusters do not compare.
   */
  #isOfAnother(link: Link, { clusterId, primary }: News): boolean {
    const known = this.#news?.clusterId ?? "";
    return known !== "" && clusterId !== known && primary === link.welcome?.node.id;
  }

  #toldAtHome(home: Link, news: News): void {
    this.#homeNews = news;
    this.#homeToldAt = this.#options.environment.now();
    const isPrimary = news.primary === home.welcome?.node.id;
    if (isPrimary && (this.#trust === "disowned" || news.active)) this.#trust = "trusted";
    if (this.isAtPrimary) this.#owner.woken();
  }

  /** Moves to the scout if it is the primary or knows more than home does. */
  #judge(scout: Link, news: News): void {
    const isPrimary = news.primary === scout.welcome?.node.id && news.vid === this.#news?.vid;
    const former = this.#home;
    const isElsewhere = former !== undefined && former.url !== scout.url;
    if (isElsewhere && !isPrimary && news.vid <= (this.#homeNews?.vid ?? -1)) {
      scout.drop("knows no more than another node");
      // The news are old: whoever they call the primary is one no more, and home may be long dead without a word.
      if (this.#news !== undefined && this.#options.addresses.ofPrimary(this.#news) === scout.url)
        this.#failedPrimary = scout.url;
      if (news.primary === former.welcome?.node.id) this.#reown();
      // Who answers at once is not to be asked again and again for all that do not.
      if (this.#late.size > 0 && this.#backoff.isLong) this.#lookAfter(AGAIN_MS);
      return;
    }
    if (isPrimary) this.#full = 0;
    this.#moveTo(scout, news);
  }

  #moveTo(link: Link, news: News): void {
    const former = this.#home;
    this.#homeNews = news;
    this.#homeToldAt = this.#options.environment.now();
    this.#trust = "trusted";
    this.#failedPrimary = undefined;
    this.#hasConnected = true;
    link.settled();
    this.#setHome(link);
    if (link.welcome?.relayedBy !== undefined) this.#relayed(link, link.welcome, news);
    else if (this.isAtPrimary && canonicalUrl(link.url) === canonicalUrl(news.primaryUrl)) this.#route = "direct";
    if (former !== undefined) {
      this.#owner.left();
      former.drop("moving to another node");
    }
    this.#owner.arrived();
  }

  #setHome(link: Link | undefined): void {
    this.#direct?.stop();
    this.#direct = undefined;
    this.#stopLookout();
    this.#lookouts = 0;
    this.#home = link;
    this.#options.authentication.attach(link);
  }

  /** Home is relayed. The client uses it at once, and tries the primary's own address in the background. */
  #relayed(home: Link, { node: primary }: Welcome, news: News): void {
    const { addresses, authentication, environment } = this.#options;
    this.#route = "relayed";
    const urls = addresses.routesTo(news).filter((url) => url !== home.url);
    if (urls.length === 0) return;
    this.#direct = new DirectRoute({
      environment,
      primary,
      urls,
      dial: (url, owner) => (authentication.prepareDial() ? this.#connect(url, false, owner) : undefined),
      ready: () => this.#moveIfDrained(),
    });
  }

  #moveIfDrained(): void {
    if (!this.isMoving || this.#owner.isWaiting()) return;
    const link = this.#direct?.take(this) as Link;
    this.#options.addresses.welcomed(link.url, (link.welcome as Welcome).node.id);
    this.#moveTo(link, this.#homeNews as News);
    this.#look();
  }

  /** Nobody knows a better one: home is asked again. */
  #reown(): void {
    if (this.#trust !== "disowned") return;
    this.#trust = "doubted";
    this.#owner.woken();
  }

  /** Sees to it that home is a primary without doubt, or that something is on its way to find one. */
  #look(): void {
    if (this.#closed) return;
    if (this.isAtPrimary && this.#trust === "trusted") {
      this.#dropScouts("not needed");
      this.#cancelRetry();
      return;
    }
    const primary = this.#primaryToTry();
    if (this.#scout !== undefined && (primary === undefined || primary === this.#scout.url)) return;
    this.#dropScout("the primary is elsewhere");
    const usualMs = this.#trust === "doubted" ? this.#doubtMs() : this.#backoff.delay();
    const wait = Math.max(usualMs, redialMs(this.#failedDials, this.#owner.sessionTtlMs, this.#options.environment));
    if (wait === 0) this.#dial();
    else if (this.#retry === undefined) this.#lookAfter(wait);
  }

  #doubtMs(): number {
    const doublings = this.#doubts - DOUBTS_IN_A_ROW;
    if (doublings <= 0) return DOUBT_MS;
    return backoffMs(DOUBT_MS, doublings, { maxDoublings: MAX_DOUBLINGS, jitter: this.#options.environment.random() });
  }

  #lookAfter(ms: number): void {
    this.#cancelRetry();
    this.#retry = this.#options.environment.setTimer(ms, () => {
      this.#retry = undefined;
      if (this.#scout === undefined) this.#dial();
    });
  }

  #dial(): void {
    this.#cancelRetry();
    const { addresses, authentication, environment } = this.#options;
    if (!authentication.prepareDial()) return;
    this.#backoff.tried();
    const passed = this.#homeToPass() ?? this.#lostHome;
    const url =
      this.#primaryToTry() ??
      this.#gatewayToTry() ??
      addresses.next((one) => one === passed || this.#isUnderWay(one) || this.#isCrowded(one)) ??
      // Several nodes may be behind one address, and this one dead.
      addresses.next((one) => one === passed || this.#isCrowded(one));
    this.#lastDialed = url;
    this.#lostHome = undefined;
    if (url === undefined) {
      this.#reown();
      this.#look();
      return;
    }
    if (this.#trust === "doubted") this.#doubts++;
    if (url === this.#home?.url) this.#relayAskedAt = environment.now();
    const scout = this.#connect(url, this.#expectsRelay || this.#isPrimaryOutOfReach, this);
    this.#scout = scout;
    this.#impatience = patientTimer(environment, PATIENCE_MS, () => this.#becomeLate(scout));
  }

  #connect(url: string, relay: boolean, owner: LinkOwner): Link {
    const { authentication, environment, machines, transport } = this.#options;
    const greeting = { credential: authentication.credential, machines, clusterId: this.#clusterId, relay };
    return new Link(transport, environment, { url, greeting, helloMs: HELLO_MS, silenceMs: this.#silenceMs }, owner);
  }

  #isCrowded(url: string): boolean {
    return (
      [...this.#late.keys()].filter((scout) => scout.url === url && scout.dialing !== undefined).length >= MAX_DIALING
    );
  }

  /** Whether a scout was late there a moment ago. */
  #isUnderWay(url: string): boolean {
    const since = this.#options.environment.now() - AGAIN_MS;
    for (const [scout, at] of this.#late) if (scout.url === url && at > since) return true;
    return false;
  }

  /**
   * The home that need not be dialed anew. One that is not asked anything, because it is no primary, may have died without a
   * word: after a long silence a new connection tells.
   */
  #homeToPass(): string | undefined {
    const { environment, silenceMs } = this.#options;
    const home = this.#home;
    const isAsked = home !== undefined && this.#news?.primary === home.welcome?.node.id;
    return isAsked || environment.now() - this.#homeToldAt < silenceMs ? home?.url : undefined;
  }

  /** Whether the nodes' own addresses are likely to be unreachable. A single address is often that of a load balancer. */
  get #expectsRelay(): boolean {
    return this.#route === "relayed" || (this.#route === "unknown" && this.#options.addresses.givenCount === 1);
  }

  /** Whether home names a primary that this client has no working address for. */
  get #isPrimaryOutOfReach(): boolean {
    const home = this.#home;
    if (home === undefined || this.#news === undefined || this.#news.primary === "" || this.isAtPrimary) return false;
    const url = this.#options.addresses.ofPrimary(this.#news);
    return this.#route === "relayed" || url === undefined || url === this.#failedPrimary || url === home.url;
  }

  /** The address that leads to the primary, directly or by a relay, unless it is known to be of no use. */
  #primaryToTry(): string | undefined {
    if (this.#news === undefined || this.#trust !== "trusted") return undefined;
    const home = this.#home;
    if (home !== undefined && this.#isPrimaryOutOfReach) {
      // A primary that was reached directly before is more likely dead than out of reach.
      const againMs = this.#route === "direct" ? AGAIN_MS : RELAY_AGAIN_MS;
      const isDue = this.#options.environment.now() - this.#relayAskedAt >= againMs;
      // Home may have died without closing its connection, so another address is tried after each failed dial to it.
      const hasJustFailed = this.#failedDials > 0 && this.#lastDialed === home.url;
      return isDue && !hasJustFailed && home.speaks(2) && !this.#isUnderWay(home.url) ? home.url : undefined;
    }
    if (this.#route === "relayed") return undefined;
    const url = this.#options.addresses.ofPrimary(this.#news);
    const isOut = url === undefined || url === this.#failedPrimary || url === home?.url || this.#isUnderWay(url);
    return isOut ? undefined : url;
  }

  /** Without a connection, every second dial of a client that expects a relay goes to a given address. */
  #gatewayToTry(): string | undefined {
    if (this.#home !== undefined || !this.#expectsRelay) return undefined;
    const url = this.#options.addresses.nextGiven();
    const isRepeated = url === this.#lastDialed && this.#lostHome === undefined;
    return isRepeated || this.#isCrowded(url) ? undefined : url;
  }

  #dropScout(reason: string): void {
    this.#scout?.drop(reason, true);
    this.#scout = undefined;
    this.#impatience?.cancel();
  }

  #dropScouts(reason: string): void {
    this.#dropScout(reason);
    for (const scout of this.#late.keys()) scout.drop(reason, true);
    this.#late.clear();
  }

  #cancelRetry(): void {
    this.#retry?.cancel();
    this.#retry = undefined;
  }
}
