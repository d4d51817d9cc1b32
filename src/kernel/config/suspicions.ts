/**
 * Detects failures (docs/internals/view-change.md). It decides which members of the view this node suspects, and why,
 * and whether a new view could do without them. A suspicion is what starts most view changes.
 * @module
 */
import type { CoreOptions } from "../protocol/options.ts";
import {
  findById,
  type Identity,
  includesIdentity,
  type Member,
  type NodeId,
  primaryOf,
  sameIdentity,
  type View,
} from "../protocol/view.ts";
import type { SeededRandom } from "../util/random.ts";
import { Liveness } from "./liveness.ts";
import type { NewestView } from "./newest-view.ts";
import { forget, minMembers } from "./next-view.ts";
import type { ConfigOutput } from "./output.ts";

/**
 * Why a member that still answers should leave the view, and when that mark is cleared. `leaving`: it is shutting down;
 * cleared when it restarts. `unreachable`: cleared when a connection opens. `idle`: cleared when it logs entries.
 */
export type WhyUnfit = "leaving" | "unreachable" | "idle";

interface Unfit {
  readonly why: WhyUnfit;
  readonly reason: string;
}

export class Suspicions {
  readonly liveness: Liveness;
  readonly #newest: NewestView;
  readonly #options: CoreOptions;
  readonly #output: ConfigOutput;
  readonly #random: SeededRandom;
  /** Members that should leave the view although they still answer. */
  readonly #unfit: Map<NodeId, Unfit> = new Map();
  readonly #suspected: Set<NodeId> = new Set();
  #primarySuspectedSince: number | undefined;
  #takeoverJitter = 0;

  constructor(newest: NewestView, options: CoreOptions, output: ConfigOutput, random: SeededRandom, now: number) {
    this.#newest = newest;
    this.#options = options;
    this.#output = output;
    this.#random = random;
    this.liveness = new Liveness(now, options.suspectMs);
  }

  get unfit(): ReadonlySet<NodeId> {
    return new Set(this.#unfit.keys());
  }

  /** Whether a watched member is suspected. The primary watches all members, and a backup watches the primary. */
  get isAny(): boolean {
    return this.#suspected.size > 0;
  }

  get suspected(): NodeId[] {
    return [...this.#suspected];
  }

  isSuspected(id: NodeId): boolean {
    return this.#suspected.has(id) || this.#unfit.has(id);
  }

  markUnfit(id: NodeId, why: WhyUnfit, reason: string): void {
    if (why === "leaving" || !this.#unfit.has(id)) this.#unfit.set(id, { why, reason });
  }

  /** A member that is reachable again may stay. Otherwise the next view might contain only failing members. */
  linkUp(peer: Identity): void {
    this.liveness.linkUp(peer);
    if (this.#unfit.get(peer.id)?.why === "unreachable") this.#unfit.delete(peer.id);
  }

  /** A new connection may be from a restarted process. A process that is still stopping will repeat `leaving`. */
  inboundUp(peer: Identity): void {
    this.liveness.inboundUp(peer);
    if (this.#unfit.get(peer.id)?.why === "leaving") this.#unfit.delete(peer.id);
  }

  markFit(id: NodeId): void {
    if (this.#unfit.get(id)?.why !== "leaving") this.#unfit.delete(id);
  }

  /** Clears all suspicions for a newer view, and gives new members and a new primary time to make contact. */
  onView(previous: View | undefined, view: View, now: number): void {
    const { suspected } = this;
    this.#primarySuspectedSince = undefined;
    this.#unfit.clear();
    this.#suspected.clear();
    this.liveness.newView(previous?.acceptors ?? [], view.acceptors);
    // Backups talk only to the primary, so silence from before a change of primary means nothing. The exception is a
    // node that was already suspected, such as the primary that this node has just replaced.
    if (view.primary !== previous?.primary) {
      this.liveness.grace(view.primary, now);
      if (this.#newest.isPrimary()) {
        for (const { id } of view.acceptors) if (!suspected.includes(id)) this.liveness.grace(id, now);
      }
    }
    for (const member of view.members) {
      if (previous === undefined || !includesIdentity(previous.members, member)) this.liveness.grace(member.id, now);
    }
  }

  /** Why a member is suspected now, if it is. */
  reason(member: Member, now: number): string | undefined {
    if (sameIdentity(member, this.#newest.self)) return undefined;
    if (this.liveness.hasReturned(member)) return "it has restarted with different data";
    if (this.liveness.isGone(member)) return "its address refuses connections";
    const unfit = this.#unfit.get(member.id);
    if (unfit !== undefined) return unfit.reason;
    const silence = this.liveness.silence(member, now);
    return silence > this.#options.suspectMs ? `silent for ${Math.floor(silence)} ms` : undefined;
  }

  /**
   * How much longer the peers may stay silent before this member suspects one of them or, as primary, loses its
   * majority.
   */
  slackMs(now: number): number {
    const view = this.#newest.view as View;
    const { self } = this.#newest;
    const isPrimary = this.#newest.isPrimary();
    let slackMs = this.#options.suspectMs;
    for (const member of isPrimary ? view.members : [primaryOf(view)]) {
      if (sameIdentity(member, self)) continue;
      if (this.reason(member, now) !== undefined || !this.liveness.isLinked(member.id)) return 0;
      slackMs = Math.min(slackMs, this.#options.suspectMs - this.liveness.silence(member, now));
    }
    const needsOthers = isPrimary && 2 * view.members.length <= view.acceptors.length;
    return needsOthers && !this.reachesMajority(now + slackMs) ? 0 : slackMs;
  }

  /** Logs new suspicions, and records since when the primary has been suspected. */
  watch(now: number): void {
    const view = this.#newest.view as View;
    for (const member of this.#newest.isPrimary() ? view.members : [primaryOf(view)]) {
      const reason = this.reason(member, now);
      if (reason === undefined) {
        this.#suspected.delete(member.id);
      } else if (!this.#suspected.has(member.id)) {
        this.#suspected.add(member.id);
        this.#output.suspected(member.id, reason);
      }
    }
    if (!this.#suspected.has(view.primary)) {
      this.#primarySuspectedSince = undefined;
    } else if (this.#primarySuspectedSince === undefined) {
      this.#primarySuspectedSince = now;
      this.#takeoverJitter = this.#random.next();
    }
  }

  /**
   * Whether this backup should now replace the primary. The next member in id order goes first; each later one waits a
   * step longer.
   */
  shouldReplacePrimary(now: number): boolean {
    const since = this.#primarySuspectedSince;
    return since !== undefined && now - since >= this.#takeoverDelayMs();
  }

  /** Whether this node is in touch with a majority of the acceptors. */
  reachesMajority(now: number): boolean {
    const { view } = this.#newest;
    return view !== undefined && this.reachesMajorityOf(view.acceptors, now);
  }

  reachesMajorityOf(acceptors: readonly Identity[], now: number): boolean {
    return acceptors.filter((acceptor) => this.isInContact(acceptor, now)).length * 2 > acceptors.length;
  }

  /** Whether the peer has sent a message within `suspectMs` and can be reached. True for this node itself. */
  isInContact(node: Identity, now: number): boolean {
    if (sameIdentity(node, this.#newest.self)) return true;
    return this.liveness.silence(node, now) <= this.#options.suspectMs && this.liveness.isReached(node.id, now);
  }

  /** The fewest members that a shrink of the newest view may leave. */
  get minMembers(): number {
    return minMembers(this.#options, this.#newest.view?.acceptors.length ?? 0);
  }

  /** Whether enough members would remain without the suspected ones. Otherwise a ballot would be wasted. */
  canShrink(now: number): boolean {
    const view = this.#newest.view as View;
    const fit = view.members.filter((member) => this.reason(member, now) === undefined);
    if (fit.length >= this.minMembers) return true;
    const survivors = view.members.filter((member) => !this.liveness.hasReturned(member));
    return survivors.length < view.members.length && survivors.every((member) => fit.includes(member));
  }

  /**
   * Whether the view could continue without this node. If not, a stopping node just exits and the others wait for it.
   * Only the primary considers silence, because backups do not talk to each other.
   */
  canSpareSelf(now: number): boolean {
    const { view, self } = this.#newest;
    const isPrimary = this.#newest.isPrimary();
    const left = view?.members.filter((member) => {
      if (sameIdentity(member, self)) return false;
      return isPrimary ? this.reason(member, now) === undefined : !this.liveness.isGone(member);
    });
    return left !== undefined && left.length >= this.minMembers;
  }

  /** Acceptors that are not members and have been silent for `forgetAfterMs`. */
  forgettable(now: number): NodeId[] {
    const { forgetAfterMs } = this.#options;
    const { view } = this.#newest;
    if (forgetAfterMs === undefined || view === undefined || !this.#newest.leads) return [];
    return view.acceptors.flatMap((acceptor) => {
      const { id } = acceptor;
      if (this.#newest.isMember(acceptor)) return [];
      // The node may have restarted without its data and died again, so use its latest incarnation.
      const incarnation = this.liveness.incarnationOf(id) ?? acceptor.incarnation;
      const isBack = this.liveness.hasReturned(acceptor) && this.liveness.unlinkedFor(id, now) <= forgetAfterMs;
      return !isBack && this.liveness.silence({ id, incarnation }, now) > forgetAfterMs ? [id] : [];
    });
  }

  /** Whether a silent acceptor can be dropped without leaving an even number or fewer than three. */
  canForget(now: number): boolean {
    const view = this.#newest.view as View;
    const forgettable = this.forgettable(now);
    if (forgettable.length === 0) return false;
    return forget(view.acceptors, view.members, forgettable).length < view.acceptors.length;
  }

  #takeoverDelayMs(): number {
    const view = this.#newest.view as View;
    const ids = view.members.map((member) => member.id);
    const primaryAt = ids.indexOf(view.primary);
    const order = [...ids.slice(primaryAt + 1), ...ids.slice(0, primaryAt)];
    const before = order.slice(0, order.indexOf(this.#newest.self.id)).filter((id) => {
      const member = findById(view.members, id);
      return member !== undefined && !this.liveness.isGone(member);
    });
    return before.length * this.#options.heartbeatMs * (1 + this.#takeoverJitter / 2);
  }
}
