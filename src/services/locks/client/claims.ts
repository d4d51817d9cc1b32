/**
 * The client's side of the lock protocol, with one claim for each request at the cluster. Replies and notifications may
 * arrive in any order and more than once, so each transition checks the claim's state first.
 * @module
 */

import * as v from "valibot";
import type { ClientCore, SessionChange } from "../../../kernel/client/contract.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import {
  type Acquisition,
  acquireAllReplySchema,
  acquireReplySchema,
  type GrantId,
  type GroupAcquisition,
  MAX_REQUESTS_PER_SESSION,
  noticeSchema,
  type TokenBlock,
} from "../machine/messages.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import { Claim, type ClaimOwner, type ClaimWaiter, endUses, type Use } from "./claim.ts";
import type { ClaimTable } from "./claim-table.ts";
import type { CommandQueue } from "./command-queue.ts";
import { closedError, type LossReason, lossOf, refusalOf } from "./errors.ts";
import { InquiryTimeouts } from "./inquiry-timeouts.ts";
import type { CommonOptions, GroupSpec, LockSpec } from "./options.ts";
import type { ClaimContext, Releases } from "./releases.ts";
import type { Turns } from "./turns.ts";

export class Claims implements ClaimOwner {
  readonly drain: ClaimOwner["drain"];
  readonly turns: Turns;
  readonly holds: ClientCore["holds"];
  readonly #core: ClientCore;
  readonly #owner: string;
  readonly #commands: CommandQueue;
  readonly #table: ClaimTable;
  readonly #releases: Releases;
  readonly #cache: LockCache;
  readonly #inquiryTimeouts: InquiryTimeouts;
  readonly #onAnswer: () => void;
  readonly #undo: readonly (() => void)[];

  /** `onAnswer` is called when more is known about a request, so that the requests behind it may go on. */
  constructor(context: ClaimContext, cache: LockCache, drain: ClaimOwner["drain"], onAnswer: () => void) {
    const { core, turns, owner, table, commands, releases } = context;
    this.turns = turns;
    this.drain = drain;
    this.#core = core;
    this.holds = core.holds;
    this.#owner = owner;
    this.#table = table;
    this.#commands = commands;
    this.#releases = releases;
    this.#cache = cache;
    this.#inquiryTimeouts = new InquiryTimeouts(core.environment);
    this.#onAnswer = onAnswer;
    // Replies pass through the command queue, which takes one more microtask. The same delay keeps notifications in
    // order.
    const onNotice = (notice: unknown, session: SessionId): void =>
      void Promise.resolve().then(() => turns.run(() => this.#onNotice(notice, session)));
    const onSession = (change: SessionChange): void => turns.next(() => this.#onSession(change));
    this.#undo = [core.onSession(onSession), core.onNotice("locks", onNotice)];
  }

  get hasUnanswered(): boolean {
    return this.#table.hasUnanswered;
  }

  hasUnansweredBefore(position: number): boolean {
    return this.#table.hasUnansweredBefore(position);
  }

  hasUnrepliedBefore(position: number): boolean {
    return this.#table.hasUnrepliedBefore(position);
  }

  /**
   * Asks the cluster whether the claims before `position` wait for locks that are really in use. If so, later requests
   * may pass them.
   */
  inquire(position: number): void {
    for (const claim of this.#table.takeOpenBefore(position)) {
      const { session, name, xid } = claim;
      const asked = this.#commands.post(session, "inquire", { name, xid }, () => claim.state === "acquiring");
      this.#inquiryTimeouts.begin(claim, asked, () => this.turns.run(() => this.#answered(claim)));
    }
  }

  /** Ends a steal's wait for caching clients. */
  hurry(claim: Claim): void {
    const { session, name, xid } = claim;
    this.#commands.post(session, "hurrySteal", { name, xid }, () => claim.state === "acquiring").catch(() => {});
  }

  /** Returns a function that tests whether any command queued before this call is still unanswered. */
  backlog(): () => boolean {
    return this.#commands.backlog();
  }

  /** Asks the cluster for a lock. */
  open(session: SessionId, spec: LockSpec, ageMs: number, waiter: ClaimWaiter): Claim {
    this.#ensureCapacity(1);
    const claim = this.#ask(session, spec.name, spec, waiter);
    const { name, mode, how, permits, lockDelayMs, owner = this.#owner } = spec;
    if (how === "steal") this.#table.addSteal(claim);
    const keep = permits === 0 && this.#cache.mayCache([name], spec);
    let input: Acquisition = { name, xid: claim.xid, mode, owner, how, ageMs, keep };
    if (lockDelayMs > 0) input = { ...input, delayMs: lockDelayMs };
    if (permits > 0) input = { ...input, permits };
    this.#commands
      .post(session, "acquire", input, () => claim.state === "acquiring")
      .then(
        (reply) => this.turns.run(() => this.#onReply(claim, reply)),
        (error: unknown) => this.turns.run(() => this.#onRefusal(claim, error)),
      );
    return claim;
  }

  /** Asks for several locks at once. */
  openAll(session: SessionId, spec: GroupSpec, ageMs: number, waiters: readonly ClaimWaiter[]): Claim[] {
    const { names, mode, how, lockDelayMs, owner = this.#owner } = spec;
    this.#ensureCapacity(names.length);
    const claims = waiters.map((waiter, index) => this.#ask(session, names[index] as string, spec, waiter));
    const keep = this.#cache.mayCache(names, spec);
    let input: GroupAcquisition = { names, xid: claims[0]!.xid, mode, owner, how, ageMs, keep };
    if (lockDelayMs > 0) input = { ...input, delayMs: lockDelayMs };
    this.#commands
      .post(session, "acquireAll", input, () => claims.some(({ state }) => state === "acquiring"))
      .then(
        (reply) => this.turns.run(() => this.#onGroupReply(claims, reply)),
        (error: unknown) => {
          for (const claim of claims) this.turns.run(() => this.#onRefusal(claim, error));
        },
      );
    return claims;
  }

  /** Evicts cached locks, so that they never cause the cluster to refuse a request for the session's limit. */
  #ensureCapacity(count: number): void {
    while (this.#table.size + count > MAX_REQUESTS_PER_SESSION && this.#cache.evict());
  }

  #ask(session: SessionId, name: string, { mode, lockDelayMs }: CommonOptions, waiter: ClaimWaiter): Claim {
    const claim = new Claim(this, name, mode, session, this.#table.nextXid(), waiter, lockDelayMs);
    claim.firstWrite = this.#core.queue?.position ?? 0;
    this.#table.ask(claim);
    return claim;
  }

  giveBack(use: Use): Promise<void> | undefined {
    // A use that has reached `maxHoldMs` is still listed in its claim while its listeners run, and during its delay.
    if (use.isOver && !use.claim.uses.includes(use)) return use.claim.returned;
    use.end(use.loss ?? "released");
    // The fast path only marks a cached lock as idle, and needs no turn.
    return use.claim.cacheEntry?.waiting.length === 0 ? this.#leave(use) : this.#leaveInTurn(use);
  }

  /** A method of its own, because a closure in `giveBack` would slow down the fast path. */
  #leaveInTurn(use: Use): Promise<void> | undefined {
    return this.turns.run(() => this.#leave(use));
  }

  uncache({ cacheEntry }: Claim): void {
    if (cacheEntry !== undefined) this.turns.run(() => this.#cache.withdraw(cacheEntry));
  }

  releasedByCommit(use: Use): void {
    if (use.isOver) return;
    this.turns.run(() => {
      use.end("released");
      use.claim.removeUse(use);
      this.#table.forget(use.claim);
    });
  }

  /** Notifies the holder before the lock is released, so that the holder knows before the next one starts. */
  overdue(use: Use): void {
    if (use.isOver) return;
    this.turns.run(() => {
      use.endAtLimit(lossOf(use.claim.name, use.token, "maxHoldMs"));
      use.notifyLoss();
      this.turns.next(() => {
        if (!use.isOverrun && use.claim.uses.includes(use)) void this.#leave(use);
      });
    });
  }

  /** Removes a use that has ended. After its last use, a cached claim becomes idle and an uncached one is released. */
  #leave(use: Use): Promise<void> | undefined {
    const { claim } = use;
    claim.removeUse(use);
    if (claim.cacheEntry !== undefined) {
      // The next use would begin at once, ahead of the writes that wait. A release follows them.
      if (this.#core.queue?.hasWrites(claim.firstWrite)) this.uncache(claim);
      else this.#cache.freed(claim.cacheEntry);
    } else if (claim.uses.length === 0) {
      const returned = this.#releases.release(claim);
      this.#cache.released(claim.name, returned);
      return returned;
    }
    return claim.returned;
  }

  /** Resolves when the releases of this lock that are now in flight are confirmed, or their session has ended. */
  returned(name: string): Promise<void> {
    return this.#releases.arrived(name);
  }

  /** Cancels a claim that has not been granted. */
  letGo(claim: Claim): void {
    if (claim.state !== "acquiring") return;
    void this.#releases.release(claim);
    this.#answered(claim);
  }

  now(): number {
    return this.#core.environment.now();
  }

  setTimer(ms: number, callback: () => void): Timer {
    return this.#core.environment.setTimer(ms, callback, true);
  }

  isTrusted(claim: Claim): boolean {
    return this.trustedUntil(claim) > this.#core.environment.now();
  }

  trustedUntil(claim: Claim): number {
    const { session } = this.turns;
    return session?.id === claim.session ? session.trustedUntil : Number.NEGATIVE_INFINITY;
  }

  /** Every use of the same claim is lost too. */
  distrust(use: Use): void {
    if (use.isOver) return;
    this.turns.run(() => this.#lose(use.claim, "session"));
  }

  cancelWaiting(spared: string | undefined): void {
    for (const claim of this.#table.all())
      if (claim.state === "acquiring" && claim.name !== spared) this.#fail(claim, closedError());
  }

  /** Declares all locks lost and rejects all waiters, because the client is closing. */
  close(): void {
    for (const undo of this.#undo) undo();
    this.turns.run(() => this.#endAll(this.#table.all(), "closed"));
    this.#commands.close();
  }

  #onReply(claim: Claim, reply: unknown): void {
    if (claim.state !== "acquiring") return;
    const parsed = v.safeParse(acquireReplySchema, reply);
    if (!parsed.success) {
      this.#fail(claim, new ViewstampError("BadMessage", "the cluster sent a malformed reply to a lock request"));
      return;
    }
    const { output } = parsed;
    if (output.status === "granted") this.#grant(claim, output);
    else if (output.status === "unavailable") this.#decline(claim);
    else if (!output.isOpen) this.#answered(claim);
    else {
      this.#table.open(claim);
      this.#onAnswer();
    }
  }

  #onGroupReply(claims: readonly Claim[], reply: unknown): void {
    const parsed = v.safeParse(acquireAllReplySchema, reply);
    for (const [index, claim] of claims.entries()) {
      if (!parsed.success || parsed.output.status !== "granted") this.#onReply(claim, reply);
      else {
        const block = parsed.output.blocks[index];
        if (block != null && claim.state === "acquiring") this.#grant(claim, block);
      }
    }
  }

  #onRefusal(claim: Claim, error: unknown): void {
    if (claim.state !== "acquiring") return;
    const expired = hasCode(error, "SessionExpired");
    if (!expired) {
      this.#fail(claim, refusalOf(error, claim.name));
      return;
    }
    const { waiter } = claim;
    this.#table.forget(claim);
    waiter?.again();
    this.#answered(claim);
  }

  #fail(claim: Claim, error: unknown): void {
    const { waiter } = claim;
    // The claim is cancelled whatever the error was, because it must not be granted without a waiter.
    void this.#releases.release(claim);
    waiter?.failed(error);
    this.#answered(claim);
  }

  #decline(claim: Claim): void {
    const { waiter } = claim;
    this.#table.forget(claim);
    waiter?.unavailable();
    this.#answered(claim);
  }

  #grant(claim: Claim, block: TokenBlock): void {
    const { waiter } = claim;
    // The grant is a duplicate.
    if (claim.state !== "acquiring") return;
    if (!this.isTrusted(claim)) {
      // The grant arrived after the session's deadline, so another client may hold the lock by now.
      void this.#releases.release(claim);
      waiter?.again();
      this.#answered(claim);
      return;
    }
    this.#table.granted(claim, block);
    const use = claim.addUse(claim.mode, this.#core.environment.now());
    const isWanted = this.#cache.granted(claim);
    waiter?.granted(use);
    if (isWanted) this.#cache.surrender(claim);
    this.#answered(claim);
  }

  #onNotice(value: unknown, session: SessionId): void {
    const parsed = v.safeParse(noticeSchema, value);
    if (!parsed.success) return;
    const notice = parsed.output;
    const claim = this.#table.get(notice.xid);
    // Notifications can repeat or arrive late. Xids are never reused, so a stale one matches no claim.
    if (claim === undefined || claim.name !== notice.name || claim.session !== session) {
      // The cluster repeats a `declined` notification until the client acknowledges it.
      if (notice.type === "declined" && claim === undefined) this.#releases.acknowledge(session, notice);
    } else if (notice.type === "stolen") this.#onStolen(claim, notice);
    else if (notice.type === "revoke") this.#cache.revoked(claim, notice);
    else if (notice.type === "granted") this.#grant(claim, notice);
    else if (notice.type === "waiting") this.#answered(claim);
    else if (claim.state === "acquiring") {
      this.#decline(claim);
      this.#releases.acknowledge(session, notice);
    }
  }

  #onStolen(claim: Claim, { token }: GrantId): void {
    // The steal overtook the notification of the grant. The request did hold the lock, so it is granted first.
    if (claim.state === "acquiring") this.#grant(claim, { token, keep: 0 });
    if (claim.token !== token) return;
    if (claim.state !== "held") {
      this.#table.forget(claim);
      this.#releases.acknowledge(claim.session, claim);
      this.#cache.endSettled(claim);
    } else this.#lose(claim, "stolen");
  }

  /** Ends all uses of a granted claim as lost. */
  #lose(claim: Claim, reason: LossReason): void {
    claim.dropTokens();
    if (claim.cacheEntry !== undefined) this.#cache.withdraw(claim.cacheEntry);
    // The release also acknowledges a steal. The cluster repeats the notification until then.
    if (claim.state === "held") void this.#releases.release(claim);
    endUses([claim], reason);
  }

  #onSession(change: SessionChange): void {
    if (change.type !== "lost") return;
    this.#endAll(
      this.#table.all().filter(({ session }) => session === change.id),
      "session",
    );
    this.turns.next(() => this.#commands.endSession(change.id));
  }

  /**
   * Ends these claims and tells their holders. Only then do the waiting requests queue again, or are rejected if the
   * client has closed.
   */
  #endAll(claims: readonly Claim[], reason: LossReason): void {
    const waiting = claims.flatMap(({ waiter }) => waiter ?? []);
    for (const claim of claims) {
      this.#table.forget(claim);
      this.#table.answered(claim);
    }
    for (const waiter of this.#cache.clear()) waiting.push(waiter);
    endUses(claims, reason);
    this.turns.next(() => {
      for (const waiter of waiting) {
        if (reason === "closed") waiter.failed(closedError());
        else waiter.again();
      }
      this.#onAnswer();
    });
  }

  /** Must be called after the claim's own waiter was notified, so that later requests do not overtake it. */
  #answered(claim: Claim): void {
    if (this.#table.answered(claim)) this.#onAnswer();
  }
}
