/**
 * A client's standing with the lock machine: one claim for each of its requests there. Replies and notices may come in
 * any order and more than once; a claim takes each step once.
 * @module
 */
import * as v from "valibot";
import type { ClientCore, SessionChange } from "../../client/contract.ts";
import type { Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { SessionId } from "../../protocol/session.ts";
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
import { Claim, type ClaimOwner, type ClaimWaiter, type Use } from "./claim.ts";
import type { ClaimTable } from "./claim-table.ts";
import type { CommandQueue } from "./command-queue.ts";
import { closedError, type LossReason, lossOf, refusalOf } from "./errors.ts";
import { InquiryTimeouts } from "./inquiry-timeouts.ts";
import type { CommonOptions, GroupSpec, LockSpec } from "./options.ts";
import { type ClaimContext, endUses, type Releases } from "./releases.ts";

export class Claims implements ClaimOwner {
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
  constructor({ core, owner, table, commands, releases }: ClaimContext, cache: LockCache, onAnswer: () => void) {
    this.#core = core;
    this.#owner = owner;
    this.#table = table;
    this.#commands = commands;
    this.#releases = releases;
    this.#cache = cache;
    this.#inquiryTimeouts = new InquiryTimeouts(core.environment);
    this.#onAnswer = onAnswer;
    this.#undo = [
      core.onSession((change) => this.#onSession(change)),
      // In its order among the replies, which come a step later through the outbox.
      core.onNotice("locks", (notice, session) => void Promise.resolve().then(() => this.#onNotice(notice, session))),
    ];
  }

  /** The session in which claims can be made now. Asking may find that one is over. */
  get session(): SessionId | undefined {
    return this.#core.session?.id;
  }

  get hasUnanswered(): boolean {
    return this.#table.hasUnanswered;
  }

  /** Whether a claim of somebody who asked before this place is not answered yet. */
  hasUnansweredBefore(position: number): boolean {
    return this.#table.hasUnansweredBefore(position);
  }

  /** Whether the cluster has said nothing yet to somebody who asked before this place. */
  hasUnrepliedBefore(position: number): boolean {
    return this.#table.hasUnrepliedBefore(position);
  }

  /** Somebody in this place can go on when it is known of all who asked before whether they wait for a use of their locks. */
  inquire(position: number): void {
    for (const claim of this.#table.takeOpenBefore(position)) {
      const { session, name, xid } = claim;
      const asked = this.#commands.post(session, "inquire", { name, xid }, () => claim.state === "acquiring");
      this.#inquiryTimeouts.begin(claim, asked, () => this.#answered(claim));
    }
  }

  /** Tells whether the cluster has still to answer something of what it was told before this moment. */
  backlog(): () => boolean {
    return this.#commands.backlog();
  }

  /** Asks the cluster for a lock; only while there is a session. */
  open(session: SessionId, spec: LockSpec, ageMs: number, waiter: ClaimWaiter): Claim {
    this.#makeRoom(1);
    const claim = this.#ask(session, spec.name, spec, waiter);
    const { name, mode, how, permits, lockDelayMs, owner = this.#owner } = spec;
    const keep = permits === 0 && this.#cache.mayCache([name], spec);
    let input: Acquisition = { name, xid: claim.xid, mode, owner, how, ageMs, keep };
    if (lockDelayMs > 0) input = { ...input, delayMs: lockDelayMs };
    if (permits > 0) input = { ...input, permits };
    this.#commands
      .post(session, "acquire", input, () => claim.state === "acquiring")
      .then(
        (reply) => this.#onReply(claim, reply),
        (error: unknown) => this.#onRefusal(claim, error),
      );
    return claim;
  }

  /** Asks for several locks at once. */
  openAll(session: SessionId, spec: GroupSpec, ageMs: number, waiters: readonly ClaimWaiter[]): Claim[] {
    const { names, mode, how, lockDelayMs, owner = this.#owner } = spec;
    this.#makeRoom(names.length);
    const claims = waiters.map((waiter, index) => this.#ask(session, names[index] as string, spec, waiter));
    const keep = this.#cache.mayCache(names, spec);
    let input: GroupAcquisition = { names, xid: claims[0]!.xid, mode, owner, how, ageMs, keep };
    if (lockDelayMs > 0) input = { ...input, delayMs: lockDelayMs };
    this.#commands
      .post(session, "acquireAll", input, () => claims.some(({ state }) => state === "acquiring"))
      .then(
        (reply) => this.#onGroupReply(claims, reply),
        (error: unknown) => {
          for (const claim of claims) this.#onRefusal(claim, error);
        },
      );
    return claims;
  }

  /** What is only kept must not be why the cluster refuses a request: it goes back before. */
  #makeRoom(count: number): void {
    while (this.#table.size + count > MAX_REQUESTS_PER_SESSION && this.#cache.evict());
  }

  #ask(session: SessionId, name: string, { mode }: CommonOptions, waiter: ClaimWaiter): Claim {
    const claim = new Claim(this, name, mode, session, this.#table.nextXid(), "acquiring");
    claim.waiter = waiter;
    claim.position = waiter.position;
    this.#table.ask(claim);
    return claim;
  }

  giveBack(use: Use): Promise<void> | undefined {
    if (!use.isOver) use.end("released");
    // Whoever is told that it had the lock for too long may be here before it is on its way back.
    else if (!use.claim.uses.includes(use)) return use.claim.returned;
    return this.#leave(use);
  }

  /** Its holder has it for longer than it said it would at most, and learns that before anybody else can have it. */
  overdue(use: Use): void {
    if (use.isOver) return;
    use.end(lossOf(use.claim.name, use.token, "maxHoldMs"));
    use.notifyLoss();
    // Whoever was told may have closed the client.
    if (use.claim.uses.includes(use)) void this.#leave(use);
  }

  /** A use is over, and its claim free or on its way back if that was the last. */
  #leave(use: Use): Promise<void> | undefined {
    const { claim } = use;
    const { uses } = claim;
    if (uses.length === 1) uses.pop();
    else uses.splice(uses.indexOf(use), 1);
    if (claim.cacheEntry !== undefined) this.#cache.freed(claim.cacheEntry);
    else if (uses.length === 0) {
      const returned = this.#releases.release(claim);
      this.#cache.released(claim.name, returned);
      return returned;
    }
    return claim.returned;
  }

  /** Resolves when all of this lock that is on its way back now is back, or its session over. */
  returned(name: string): Promise<void> {
    return this.#releases.arrived(name);
  }

  /** Gives up a claim that is waited for. */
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

  /** How long the claim's session can be relied on, as far as is known. */
  trustedUntil(claim: Claim): number {
    const session = this.#core.session;
    return session?.id === claim.session ? session.trustedUntil : Number.NEGATIVE_INFINITY;
  }

  /** All of the same claim are lost with it. */
  distrust(use: Use): void {
    if (use.isOver) return;
    this.#lose(use.claim, "session");
  }

  /** The client is closing: nobody may rely on any claim from here on. */
  close(): void {
    for (const undo of this.#undo) undo();
    this.#endAll(this.#table.all(), "closed");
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
    const expired = error instanceof ViewstampError && error.code === "SessionExpired";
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
    // Whatever was refused, a claim that nobody waits for must not come to hold the lock.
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

  #grant(claim: Claim, { token, keep }: TokenBlock): void {
    const trusted = this.isTrusted(claim);
    const { waiter } = claim;
    // It was told before; or looking at the clock has ended the session, and the claim with it.
    if (claim.state !== "acquiring") return;
    if (!trusted) {
      // The news is older than the session's trust: it may be somebody else's by now.
      void this.#releases.release(claim);
      waiter?.again();
      this.#answered(claim);
      return;
    }
    claim.waiter = undefined;
    claim.token = token;
    claim.block = token;
    claim.keep = keep;
    this.#table.acquired(claim);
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
    // Notices repeat and come late: one about a claim that was let go, or of an earlier session, finds none, for a
    // client never uses an xid again.
    if (claim === undefined || claim.name !== notice.name || claim.session !== session) {
      // This one stays outstanding until its client says that it has heard it.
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
    // The news of the grant was overtaken by this: whoever is robbed has had the lock.
    if (claim.state === "acquiring") this.#grant(claim, { token, keep: 0 });
    if (claim.token !== token) return;
    if (claim.state === "releasing") {
      this.#table.forget(claim);
      this.#releases.acknowledge(claim.session, claim);
      this.#cache.endSettled(claim);
    } else this.#lose(claim, "stolen");
  }

  /** A granted claim is nobody's to rely on any more. */
  #lose(claim: Claim, reason: LossReason): void {
    // The cluster is not told any more what it is used for.
    claim.keep = 0;
    if (claim.cacheEntry !== undefined) this.#cache.withdraw(claim.cacheEntry);
    // Its return is also the receipt of a steal: the cluster repeats the notice until then.
    if (claim.state === "locked" || claim.state === "free") void this.#releases.release(claim);
    endUses([claim], reason);
  }

  #onSession(change: SessionChange): void {
    if (change.type !== "lost") return;
    this.#endAll(
      this.#table.all().filter(({ session }) => session === change.id),
      "session",
    );
    this.#commands.endSession(change.id);
  }

  /** Locks are lost first, all of them before anyone is told; then those that wait are sent to claim anew. */
  #endAll(claims: readonly Claim[], reason: LossReason): void {
    const waiting = claims.flatMap(({ waiter }) => waiter ?? []);
    for (const claim of claims) {
      this.#table.forget(claim);
      this.#table.answered(claim);
    }
    for (const waiter of this.#cache.clear()) waiting.push(waiter);
    endUses(claims, reason);
    for (const waiter of waiting) {
      if (reason === "closed") waiter.failed(closedError());
      else waiter.again();
    }
    this.#onAnswer();
  }

  /** To be called after the request's own waiter was told. */
  #answered(claim: Claim): void {
    if (this.#table.answered(claim)) this.#onAnswer();
  }
}
