/**
 * Acts as this node's Paxos proposer. It decides whether the cluster needs a new view, and then tries to have one
 * chosen. Each attempt, under one ballot, is a *campaign*, and a node has at most one at a time.
 *
 * If a ballot gets no answer, the node resends it instead of starting a higher ballot. Resending is just as safe, and
 * needs fewer disk writes.
 * @module
 */

import { Proposer } from "../paxos/proposer.ts";
import { assert } from "../protocol/errors.ts";
import type { Accepted, PeerMessage, Promised, Refused } from "../protocol/messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import { type Identity, type Member, type NodeId, primaryOf, sameIdentity, type View } from "../protocol/view.ts";
import { backoffMs } from "../util/backoff.ts";
import type { SeededRandom } from "../util/random.ts";
import type { AddressBook } from "./address-book.ts";
import type { NewestView } from "./newest-view.ts";
import { type Intent, nextView, type OperatorChange, type Situation } from "./next-view.ts";
import type { ConfigOutput } from "./output.ts";
import { Renewals } from "./renewals.ts";
import type { Suspicions } from "./suspicions.ts";
import { timeout } from "./timeouts.ts";

interface Campaign {
  readonly intent: Intent;
  readonly proposer: Proposer;
  /**
   * The number of the disk write that stores this node's own promise or acceptance. That vote counts only once the
   * write is durable, and this field is then reset to 0.
   */
  ownWrite: number;
  /** The `prepare` or `accept` that is resent to acceptors that have not answered. */
  message: PeerMessage;
  sentAt: number;
  /** The time at which a majority had promised. */
  quorumAt: number | undefined;
}

export interface CampaignsSetup {
  readonly newest: NewestView;
  readonly suspicions: Suspicions;
  readonly addresses: AddressBook;
  readonly options: CoreOptions;
  readonly output: ConfigOutput;
  readonly random: SeededRandom;
}

/**
 * The back-off after a failed ballot doubles at most this many times. With slow disks or distant nodes a ballot takes a
 * second or more.
 */
const MAX_DOUBLINGS = 7;

/** A ballot waits for about this many sequential disk writes before this node learns the decision. */
const WRITES_PER_BALLOT = 6;

export class Campaigns {
  readonly #newest: NewestView;
  readonly #suspicions: Suspicions;
  readonly #addresses: AddressBook;
  readonly #options: CoreOptions;
  readonly #output: ConfigOutput;
  readonly #random: SeededRandom;
  readonly #renewals: Renewals;
  #campaign: Campaign | undefined;
  /** The highest round that an acceptor has reported in a refusal. */
  #seenRound = 0;
  #failures = 0;
  #nextAttemptAt = 0;
  /** When this node first saw another proposer's ballot in this instance, or last lost to such a ballot. */
  #rivalAt: number | undefined;
  #lastWriteMs = 0;
  /**
   * An `accept` that adds a member has been sent. That view may be chosen at any time, so the primary must not append.
   */
  #isAdmissionSent = false;
  /** An acceptor may have accepted a value, so the primary must continue the Paxos instance until a view is decided. */
  #mustFinish = false;
  #learner: Member | undefined;
  #change: OperatorChange | undefined;
  #isHandingOver = false;
  /** The member that should lead instead of this primary, which has diverged or is slow. */
  #successor: NodeId | undefined;
  /** The slow members that should leave the view. */
  #demoted: readonly NodeId[] = [];

  constructor(setup: CampaignsSetup) {
    this.#newest = setup.newest;
    this.#suspicions = setup.suspicions;
    this.#addresses = setup.addresses;
    this.#options = setup.options;
    this.#output = setup.output;
    this.#random = setup.random;
    this.#renewals = new Renewals(setup.newest, setup.suspicions, setup.options);
  }

  get current(): Campaign | undefined {
    return this.#campaign;
  }

  get isAdmissionSent(): boolean {
    return this.#isAdmissionSent;
  }

  get isHandingOver(): boolean {
    return this.#isHandingOver;
  }

  onView(now: number): void {
    this.#campaign = undefined;
    this.#isAdmissionSent = false;
    this.#mustFinish = false;
    this.#learner = undefined;
    this.#change = undefined;
    this.#successor = undefined;
    this.#demoted = [];
    this.#seenRound = 0;
    this.#rivalAt = undefined;
    this.#failures = 0;
    this.#nextAttemptAt = now;
  }

  linkUp(id: NodeId): void {
    const campaign = this.#campaign;
    if (campaign !== undefined && isUnanswered(campaign, id)) this.#send(campaign, [id]);
  }

  /** Proposes the view with this learner as a member. Only the primary calls this, after it has stopped appending. */
  admit(learner: Member, now: number): void {
    assert(this.#newest.leads, "only the leading primary admits a learner");
    if (this.#learner !== undefined && sameIdentity(this.#learner, learner)) return;
    this.#learner = learner;
    this.#restart(now);
  }

  /** Cancels the admission. Returns `false` if its `accept` has been sent, which cannot be undone. */
  cancelAdmit(now: number): boolean {
    if (this.#isAdmissionSent) return false;
    this.#learner = undefined;
    if (this.#campaign?.intent.kind === "admit") this.abandon(now);
    return true;
  }

  handOver(now: number): void {
    assert(this.#newest.isPrimary(), "only the primary hands over");
    if (this.#isHandingOver) return;
    this.#isHandingOver = true;
    this.#restart(now);
  }

  /** Makes a diverged or slow primary propose this member as its successor. `undefined` cancels the proposal. */
  passOn(successor: NodeId | undefined): void {
    assert(successor === undefined || this.#newest.leads, "only the leading primary names a successor");
    this.#successor = successor;
  }

  /** Makes the primary propose a view without these slow members. An empty list cancels the proposal. */
  demote(ids: readonly NodeId[]): void {
    assert(
      this.#newest.leads && !ids.includes(this.#newest.self.id),
      "only the leading primary demotes, and only backups",
    );
    this.#demoted = ids;
  }

  change(change: OperatorChange, now: number): void {
    assert(this.#newest.leads, "only the leading primary changes the membership");
    this.#change = change;
    this.#restart(now);
  }

  cancelChange(now: number): void {
    this.#change = undefined;
    const intent = this.#campaign?.intent;
    if (intent?.kind === "passOn" || (intent?.kind === "shrink" && intent.change !== undefined)) this.abandon(now);
  }

  /** Call when an acceptor reports an accepted value for the next instance. Reads block until that instance ends. */
  runInstance(): void {
    if (!this.#mustFinish) this.#output.path("acceptedValueMet");
    this.#mustFinish = true;
  }

  /** Call when this node has promised or accepted another node's ballot. Its own ballot can then no longer win. */
  overtaken(now: number): void {
    this.#rivalAt ??= now;
    if (this.#campaign === undefined) return;
    this.#rivalAt = now;
    this.#output.path("duelOfProposers");
    this.abandon(now);
  }

  tick(now: number): void {
    if (this.#campaign === undefined && !this.#yieldsToRival(now)) this.#maybeBegin(now);
    const campaign = this.#campaign;
    if (campaign === undefined) return;
    if (campaign.proposer.value === undefined && this.#intent(now) === undefined) {
      this.abandon(now);
      return;
    }
    if (now - campaign.sentAt >= this.#options.heartbeatMs) {
      campaign.sentAt = now;
      this.#send(
        campaign,
        acceptorIds(campaign).filter((id) => isUnanswered(campaign, id)),
      );
    }
    this.#advance(campaign, now);
  }

  onPromise(from: Identity, message: Promised, now: number): void {
    const campaign = this.#campaignOf(message);
    if (campaign === undefined || campaign.proposer.value !== undefined) return;
    campaign.proposer.onPromise(from, message.accepted);
    this.#advance(campaign, now);
  }

  /** Returns the proposed view once a majority has accepted it. */
  onAccepted(from: Identity, message: Accepted): View | undefined {
    const campaign = this.#campaignOf(message);
    return campaign?.proposer.onAccepted(from) === true ? campaign.proposer.value : undefined;
  }

  onRefused(message: Refused, now: number): void {
    if (this.#campaignOf(message) === undefined) return;
    this.#seenRound = Math.max(this.#seenRound, message.round);
    if (message.sticky) return;
    this.#rivalAt = now;
    this.abandon(now);
  }

  /** Counts this node's own promise or acceptance once it is durable. Returns the view if it is now chosen. */
  onDurable(write: number, now: number, tookMs: number): View | undefined {
    this.#lastWriteMs = tookMs;
    const campaign = this.#campaign;
    if (campaign === undefined || campaign.ownWrite === 0 || write < campaign.ownWrite) return undefined;
    campaign.ownWrite = 0;
    const { proposer } = campaign;
    if (proposer.value !== undefined) return proposer.onAccepted(this.#newest.self) ? proposer.value : undefined;
    proposer.onPromise(this.#newest.self, this.#newest.acceptor.accepted);
    this.#advance(campaign, now);
    return undefined;
  }

  abandon(now: number): void {
    if (this.#campaign === undefined) return;
    this.#campaign = undefined;
    if (now - this.#nextAttemptAt > timeout(this.#options, "forgetFailedBallots")) this.#failures = 0;
    this.#failures = Math.min(this.#failures + 1, MAX_DOUBLINGS);
    const backOff = backoffMs(this.#options.heartbeatMs / 4, this.#failures);
    this.#nextAttemptAt = now + backOff * (0.5 + this.#random.next());
    this.#output.path("campaignAbandoned");
  }

  /**
   * True while this node should let another proposer's ballot finish. On slow disks a ballot takes far longer than the
   * back-off, so two proposers would otherwise preempt each other for seconds.
   */
  #yieldsToRival(now: number): boolean {
    const { heartbeatMs, suspectMs } = this.#options;
    // A restarted primary must not yield, because backups abandon their own ballots when they hear from it.
    if (this.#newest.isPrimary() || this.#rivalAt === undefined || this.#lastWriteMs < heartbeatMs) return false;
    return now - this.#rivalAt < WRITES_PER_BALLOT * Math.min(this.#lastWriteMs, suspectMs);
  }

  /** Starts a campaign for a new intent. It replaces a campaign in phase 1; a campaign in phase 2 continues. */
  #restart(now: number): void {
    this.#nextAttemptAt = now;
    if (this.#campaign?.proposer.value === undefined) this.#campaign = undefined;
    this.#maybeBegin(now);
  }

  #maybeBegin(now: number): void {
    const { view, acceptor, self } = this.#newest;
    if (this.#campaign !== undefined || now < this.#nextAttemptAt || view === undefined) return;
    const intent = this.#intent(now);
    if (intent === undefined) return;
    const ballot = { round: Math.max(acceptor.round, this.#seenRound) + 1, node: self.id };
    const promised = acceptor.prepare(ballot);
    assert(promised, "a proposer's new ballot is above all it has promised");
    const ownWrite = this.#output.persist({ kind: "promised", instance: acceptor.instance, ballot });
    const proposer = new Proposer(view, ballot);
    const message = { type: "prepare", view, ballot } as const;
    this.#campaign = { intent, proposer, ownWrite, message, sentAt: now, quorumAt: undefined };
    this.#send(this.#campaign, acceptorIds(this.#campaign));
  }

  /** What this node should propose now, if anything. */
  #intent(now: number): Intent | undefined {
    if (!this.#newest.isMember()) return this.#isOrphaned(now) ? { kind: "finish" } : undefined;
    if (this.#newest.isPrimary()) return this.#primaryIntent(now);
    return this.#suspicions.shouldReplacePrimary(now) ? { kind: "shrink" } : undefined;
  }

  #primaryIntent(now: number): Intent | undefined {
    const suspicions = this.#suspicions;
    if (this.#newest.isFromDisk) return { kind: "shrink" };
    if (this.#isHandingOver && suspicions.canSpareSelf(now)) return { kind: "handOver" };
    if (this.#learner !== undefined) return { kind: "admit", learner: this.#learner, replaces: suspicions.suspected };
    // Failed members are removed before an operator's change is made, because the change may be impossible while they
    // are in the view.
    if (suspicions.isAny && suspicions.canShrink(now)) return { kind: "shrink" };
    if (this.#change?.action === "primary") return { kind: "passOn", to: this.#change.id };
    if (this.#change !== undefined) return { kind: "shrink", change: this.#change };
    if (this.#successor !== undefined) return { kind: "passOn", to: this.#successor };
    if (this.#demoted.length > 0) return { kind: "demote", ids: this.#demoted };
    if (this.#mustFinish) return { kind: "finish" };
    if (suspicions.canForget(now)) return { kind: "shrink" };
    return this.#renewals.areDue(now) ? { kind: "renew" } : undefined;
  }

  /**
   * True if this non-member must finish the Paxos instance: it has accepted a value that may have been chosen, and all
   * members may be gone. It never proposes a value of its own, because phase 1 makes it adopt an accepted value.
   */
  #isOrphaned(now: number): boolean {
    const { view, acceptor } = this.#newest;
    if (view === undefined || acceptor.accepted === undefined || !this.#newest.isAcceptor()) return false;
    return this.#suspicions.liveness.silence(primaryOf(view), now) > timeout(this.#options, "orphanedValue");
  }

  /**
   * Moves from phase 1 to phase 2, once a majority has promised and the remaining members have answered or timed out.
   */
  #advance(campaign: Campaign, now: number): void {
    const { proposer } = campaign;
    if (proposer.value !== undefined || !proposer.hasPromiseQuorum()) return;
    if (proposer.adopted === undefined && !this.#newest.isMember()) return;
    campaign.quorumAt ??= now;
    const keepsAll = campaign.intent.kind === "admit" || campaign.intent.kind === "renew";
    const needsResponders = proposer.adopted === undefined && !keepsAll;
    if (needsResponders && !this.#isPhaseOneOver(campaign, now)) return;
    const value = proposer.adopted ?? nextView(this.#situation(campaign, now));
    if (value === undefined) {
      this.abandon(now);
      return;
    }
    if (proposer.adopted !== undefined) this.#output.path("acceptedValueAdopted");
    if (!this.#newest.isMember()) this.#output.path("orphanFinished");
    if (campaign.intent.kind === "passOn") this.#output.path("leadPassedOn");
    if (campaign.intent.kind === "demote") this.#output.path("slowNodeDemoted");
    if (campaign.intent.kind === "renew") {
      this.#renewals.proposed();
      this.#output.path("acceptorRenewed");
    }
    this.#propose(campaign, value, now);
  }

  #isPhaseOneOver(campaign: Campaign, now: number): boolean {
    const { heartbeatMs, suspectMs } = this.#options;
    // All clients wait while a primary is replaced or restarts, so the wait for promises is short in that case. A
    // serving primary can afford to wait for distant members.
    const timeoutMs = this.#newest.leads ? suspectMs : 2 * heartbeatMs;
    if (now - (campaign.quorumAt ?? now) > timeoutMs) return true;
    const { base } = campaign.proposer;
    // A removal needs promises from a majority of the remaining acceptors, so it waits for non-members too.
    const isRemoval = campaign.intent.kind === "shrink" && campaign.intent.change?.action === "remove";
    return (isRemoval ? base.acceptors : base.members).every(
      (member) =>
        campaign.proposer.promised.has(member.id) ||
        this.#demoted.includes(member.id) ||
        this.#suspicions.isSuspected(member.id) ||
        this.#suspicions.liveness.isGone(member),
    );
  }

  #propose(campaign: Campaign, value: View, now: number): void {
    const { proposer } = campaign;
    const { acceptor } = this.#newest;
    assert(campaign === this.#campaign, "only the current campaign enters phase 2");
    assert(proposer.instance === acceptor.instance, "a campaign ends with the view that it began in");
    proposer.propose(value);
    if (!acceptor.accept(proposer.ballot, value)) {
      this.abandon(now);
      return;
    }
    const { instance, accepted } = acceptor;
    assert(accepted !== undefined, "an acceptor holds what it accepted");
    this.#mustFinish = true;
    const admits = value.members.some((member) => !this.#newest.isMember(member));
    if (admits && this.#newest.isPrimary()) this.#isAdmissionSent = true;
    campaign.ownWrite = this.#output.persist({ kind: "accepted", instance, accepted });
    campaign.message = { type: "accept", instance, ballot: proposer.ballot, value };
    campaign.sentAt = now;
    this.#send(campaign, acceptorIds(campaign));
  }

  #situation(campaign: Campaign, now: number): Situation {
    const view = campaign.proposer.base;
    return {
      view,
      self: this.#newest.self,
      intent: campaign.intent,
      responders: campaign.proposer.promised,
      unfit: this.#unfit(view),
      returned: this.#addresses.returned(view, this.#suspicions),
      urls: this.#addresses.urls,
      forgettable: this.#suspicions.forgettable(now),
      options: this.#options,
      leads: this.#newest.leads,
    };
  }

  /** A suspected primary stays excluded even if it has just promised, because it would fail again in the next view. */
  #unfit({ primary }: View): ReadonlySet<NodeId> {
    const { unfit } = this.#suspicions;
    const isReplaced = !this.#newest.isPrimary() && this.#suspicions.isSuspected(primary);
    return isReplaced ? new Set([...unfit, primary]) : unfit;
  }

  #campaignOf({ instance, ballot }: Pick<Promised, "instance" | "ballot">): Campaign | undefined {
    const campaign = this.#campaign;
    if (campaign === undefined || campaign.proposer.instance !== instance) return undefined;
    const own = campaign.proposer.ballot;
    return own.round === ballot.round && own.node === ballot.node ? campaign : undefined;
  }

  #send(campaign: Campaign, ids: readonly NodeId[]): void {
    // The proposer's own promise must be durable before its `prepare` is sent, so that it never reuses a ballot after a
    // restart.
    const ownPromise = campaign.proposer.value === undefined ? campaign.ownWrite : 0;
    const after = Math.max(ownPromise, this.#newest.write);
    for (const id of ids) if (id !== this.#newest.self.id) this.#output.send(id, campaign.message, after);
  }
}

function acceptorIds(campaign: Campaign): NodeId[] {
  return campaign.proposer.base.acceptors.map((acceptor) => acceptor.id);
}

function isUnanswered({ proposer }: Campaign, id: NodeId): boolean {
  return !(proposer.value === undefined ? proposer.promised : proposer.accepted).has(id);
}
