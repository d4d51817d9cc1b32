/**
 * A claim is one request at the cluster. A use is one holder of a granted claim. An uncached claim has a single use; a
 * cached claim has many.
 * @module
 */

import { type CheckedController, checkedController } from "../../../kernel/client/checked-signal.ts";
import type { Holds } from "../../../kernel/client/session/holds.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { assert, type ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { LockMode, TokenBlock } from "../machine/messages.ts";
import { shownName } from "../machine/names.ts";
import { type LossReason, lossOf, releasedError } from "./errors.ts";
import { showFields } from "./inspect.ts";
import type { LockSpec } from "./options.ts";
import type { Work } from "./shutdown.ts";
import type { Turns } from "./turns.ts";
import type { AcquiredLock } from "./types.ts";

/** A request that waits for a lock. Exactly one of the methods is called. */
export interface ClaimWaiter {
  /** The request's position among this client's requests. */
  readonly position: number;
  granted(use: Use): void;
  /** The lock was not free, and the request asked not to wait. */
  unavailable(): void;
  failed(error: unknown): void;
  /** The request must queue again, because the session has ended or the lock has left the cache. */
  again(): void;
}

/** A cached lock, and the requests of this client that wait for it locally. */
export interface CacheEntry {
  readonly claim: Claim;
  readonly waiting: LocalWaiter[];
  /** The round of the cache's idle timer in which the lock was last used. */
  usedIn: number;
  /** Whether a `refill` command for more tokens is in flight. */
  isRefilling: boolean;
  /** Set while waiters are being granted, so that a holder that releases at once does not re-enter that loop. */
  isGranting: boolean;
}

/** A request that can wait for a cached lock. */
export interface LocalWaiter extends ClaimWaiter {
  readonly spec: LockSpec;
  /** How long the request has waited. */
  readonly ageMs: number;
  /** The cached lock that the request waits for. */
  cacheEntry: CacheEntry | undefined;
  /** Grants the lock after the request has waited for a local holder. */
  grantedAfterWait(use: Use): void;
}

/**
 * A claim only moves down this list, and may skip states. Only this file changes its state, waiter, tokens and uses.
 * - `acquiring`: requested, and not known to be granted.
 * - `held`: granted. Without a use it is cached and idle.
 * - `settling`: its uses have moved to claims of their own. Of the cluster's notifications, only a steal still matters.
 * - `ended`: the cluster has forgotten the claim, or will once it has executed the commands in flight.
 */
export type ClaimState = "acquiring" | "held" | "settling" | "ended";

/** What claims and uses need from `Claims`. */
export interface ClaimOwner {
  readonly holds: Holds | undefined;
  readonly turns: Turns;
  readonly drain: { finish(use: Use, hasThrown: boolean): Promise<void>; remove(use: Use): void; changed(): void };
  /** Whether the claim's session is certainly still alive. Reads `turns.session`. */
  isTrusted(claim: Claim): boolean;
  /** Until when the claim's session can be relied on. Reads `turns.session`. */
  trustedUntil(claim: Claim): number;
  /** Ends a use whose holder found the session expired before any timer did. */
  distrust(use: Use): void;
  /** Ends a use that has reached its `maxHoldMs`. */
  overdue(use: Use): void;
  /** By `environment.now()`. */
  now(): number;
  /** Sets a timer that does not keep the process alive. */
  setTimer(ms: number, callback: () => void): Timer;
  /** Releases a use. Returns a promise if the cluster must confirm the release before others can have the lock. */
  giveBack(use: Use): Promise<void> | undefined;
  /** Takes a claim out of the cache, so that it gets no further use. */
  uncache(claim: Claim): void;
  /** Ends the only use of a claim whose grant a commit has released. */
  releasedByCommit(use: Use): void;
}

/**
 * One request at the cluster, and the grant that it becomes. `commit` of another copy of this package reads `keeper`,
 * `name`, `session`, `uses`, `settled` and `firstWrite`.
 */
export class Claim {
  readonly keeper: ClaimOwner;
  readonly name: string;
  readonly mode: LockMode;
  readonly session: SessionId;
  readonly xid: number;
  /** The position of the request. */
  readonly position: number;
  /** The request's `lockDelayMs`. */
  readonly delayMs: number;
  readonly #uses: Use[] = [];
  #state: ClaimState = "acquiring";
  #waiter: ClaimWaiter | undefined;
  #token = 0n;
  /** The tokens for the uses: `block` is the first, `keep` is their number, and `taken` of them are used. */
  #block = 0n;
  #keep = 0;
  #taken = 0;

  // Only the file that is named assigns each of these.
  /** claims.ts: the position in the `WriteQueue` of the first write after the request. */
  firstWrite = 0;
  /** cached-locks.ts: set while the lock is cached. */
  cacheEntry: CacheEntry | undefined = undefined;
  /** cached-locks.ts: a revocation that arrived before the grant. With `settle`, the uses are reported at once. */
  revoked: "release" | "settle" | undefined = undefined;
  /** settlements.ts: the claims into which a settlement has split this one. */
  settledAs: readonly Claim[] = [];
  /** settlements.ts: for one of those claims, resolves with whether the cluster accepted the settlement. */
  settled: Promise<boolean> | undefined = undefined;
  /** inquiry-timeouts.ts: limits the wait for the answer to an `inquire`. */
  inquiryTimer: Timer | undefined = undefined;
  /** releases.ts: whether the reply to the release reported that the lock had been stolen. */
  wasStolen = false;
  /** releases.ts: settles when the cluster has confirmed the release or cancellation. */
  returned: Promise<void> | undefined = undefined;

  constructor(
    keeper: ClaimOwner,
    name: string,
    mode: LockMode,
    session: SessionId,
    xid: number,
    waiter?: ClaimWaiter,
    delayMs = 0,
  ) {
    this.keeper = keeper;
    this.name = name;
    this.mode = mode;
    this.session = session;
    this.xid = xid;
    this.position = waiter?.position ?? 0;
    this.delayMs = delayMs;
    this.#waiter = waiter;
  }

  get state(): ClaimState {
    return this.#state;
  }

  /** The waiting request, while the claim is `acquiring`. */
  get waiter(): ClaimWaiter | undefined {
    return this.#waiter;
  }

  /** A use that has overrun `maxHoldMs` stays here during its lock delay. */
  get uses(): readonly Use[] {
    return this.#uses;
  }

  /** The token that identifies the grant at the cluster. */
  get token(): bigint {
    return this.#token;
  }

  /** Whether the cluster counts the grant as cached, and so does not know its uses. */
  get isKept(): boolean {
    return this.#keep > 0;
  }

  get hasTokens(): boolean {
    return this.#taken < this.#keep;
  }

  get isLowOnTokens(): boolean {
    return this.#taken > this.#keep / 2;
  }

  get wasReused(): boolean {
    return this.#taken > 1 || this.#token !== this.#block;
  }

  becomeHeld(block: TokenBlock): void {
    this.#become("acquiring", "held");
    this.#token = block.token;
    this.refilled(block);
  }

  /** Moves each use to a new, uncached claim, and returns those claims. */
  becomeSettling(nextXid: () => number): Claim[] {
    this.#become("held", "settling");
    return this.takeUses().map((use) => {
      const own = new Claim(this.keeper, this.name, use.mode, this.session, nextXid());
      own.becomeHeld({ token: use.token, keep: 0 });
      own.#uses.push(use);
      use.moveTo(own);
      return own;
    });
  }

  becomeEnded(): void {
    this.#become(this.#state, "ended");
  }

  refilled({ token, keep }: TokenBlock): void {
    this.#block = token;
    this.#keep = keep;
    this.#taken = 0;
  }

  /** Keeps a lost claim from being settled. */
  dropTokens(): void {
    this.#keep = 0;
  }

  /** Takes the next token. `now` is by `environment.now()`. */
  addUse(mode: LockMode, now: number): Use {
    assert(this.#state === "held", "only a held claim has uses");
    const use = new Use(this, mode, now, this.#block, this.#taken++);
    this.#uses.push(use);
    return use;
  }

  removeUse(use: Use): void {
    if (this.#uses.length === 1) this.#uses.pop();
    else this.#uses.splice(this.#uses.indexOf(use), 1);
  }

  takeUses(): Use[] {
    return this.#uses.splice(0);
  }

  #become(from: ClaimState, to: ClaimState): void {
    this.keeper.turns.assertOpen();
    assert(this.#state === from, "a claim never returns to an earlier state");
    this.#state = to;
    this.#waiter = undefined;
  }
}

/** Declares all uses of these claims lost. Their holders are told after the turn. */
export function endUses(claims: readonly Claim[], reason: LossReason): void {
  for (const use of claims.flatMap((claim) => claim.takeUses())) {
    use.end(lossOf(use.claim.name, use.token, reason));
    use.notifyLoss();
  }
}

const DONE: Promise<void> = Promise.resolve();

type LossListener = (loss: ViewstampError) => void;

/** The deadline from `maxHoldMs`. The machine has none, because the session of a frozen client expires anyway. */
interface Limit {
  /** Once the use has ended, this is when its delay began. */
  until: number;
  /** For how long the claim outlasts the deadline, unless the holder releases it. */
  delayMs: number;
  /** Waits for the deadline, and then for the end of the delay. */
  timer: Timer;
}

/**
 * The lock object that a holder receives. One is created for every grant, also from the cache, so it is small, and its
 * signal and token are computed only on demand.
 */
export class Use implements AcquiredLock, Work {
  static {
    showFields(Use, ({ name, mode, token }) => ({ name, mode, token }));
  }

  #claim: Claim;
  readonly #mode: LockMode;
  #since: number;
  readonly #block: bigint;
  readonly #tokenOffset: number;
  #end: "released" | ViewstampError | undefined = undefined;
  #controller: CheckedController | undefined = undefined;
  #lossListener: LossListener | undefined = undefined;
  #limit: Limit | undefined = undefined;
  /** The number of callbacks that run under this lock. Several loops may iterate over one election. */
  #callbacks = 0;
  /** The locks of the same callback, if it has several. */
  #group: readonly Use[] | undefined = undefined;
  /** Whether the signal has been read, or `assertHeld` called, since the callback began. */
  #isWatched = false;
  #stopError: ViewstampError | undefined = undefined;
  #isGivenUp = false;

  constructor(claim: Claim, mode: LockMode, now: number, block: bigint, tokenOffset: number) {
    this.#claim = claim;
    this.#mode = mode;
    this.#since = Math.floor(now);
    this.#block = block;
    this.#tokenOffset = tokenOffset;
    claim.keeper.holds?.begin();
  }

  get name(): string {
    return shownName(this.#claim.name);
  }

  get mode(): LockMode {
    return this.#mode;
  }

  get token(): bigint {
    return this.#block + BigInt(this.#tokenOffset);
  }

  get signal(): AbortSignal {
    this.watch();
    this.#controller ??= checkedController(() => this.#check());
    this.#check();
    return this.#controller.signal;
  }

  /** The claim behind this use. A settlement replaces it. */
  get claim(): Claim {
    return this.#claim;
  }

  get age(): number {
    return Math.max(0, this.#claim.keeper.now() - this.#since);
  }

  /** Whether the lock was released or lost. */
  get isOver(): boolean {
    return this.#end !== undefined;
  }

  /** Whether `maxHoldMs` has passed, and the claim stays for its lock delay. Reads the clock. */
  get isOverrun(): boolean {
    const limit = this.#limit;
    return limit !== undefined && limit.delayMs > 0 && this.#claim.keeper.now() >= limit.until;
  }

  /** How much longer the lock must stay held if its work fails now. After an overrun, part of the delay is over. */
  get delayLeftMs(): number {
    const limit = this.#limit;
    if (!this.isOver) return this.#claim.delayMs;
    return limit === undefined ? 0 : Math.max(0, limit.until + limit.delayMs - this.#claim.keeper.now());
  }

  get stolenName(): string | undefined {
    return this.#claim.wasStolen ? this.name : undefined;
  }

  /** The error with which the lock was lost, if it was. */
  get loss(): ViewstampError | undefined {
    return typeof this.#end === "object" ? this.#end : undefined;
  }

  /** Set once the client drains: the holder is told of a loss, but the lock is still held. */
  get stopError(): ViewstampError | undefined {
    return this.#stopError;
  }

  get hasCallback(): boolean {
    return this.#callbacks > 0;
  }

  get uses(): readonly Use[] {
    return [this];
  }

  get runsUnwatched(): boolean {
    return this.hasCallback && !this.#isWatched && !this.isOver && this.#stopError === undefined;
  }

  get holdsLock(): boolean {
    return !this.isOver || this.isOverrun;
  }

  get isGivenUp(): boolean {
    return this.#isGivenUp;
  }

  /** Makes a drain wait for `endCallback`. Must not be called once `stopError` is set. */
  beginCallback(group?: readonly Use[]): void {
    this.#group = group;
    // The recipes read the signal themselves before they call the user's function.
    if (this.#callbacks++ === 0) this.#isWatched = false;
  }

  /** Records that the holder looks at the lock's state, and so can be told to stop. */
  watch(): void {
    if (this.#isWatched) return;
    for (const use of this.#group ?? [this]) use.#isWatched = true;
    this.#claim.keeper.drain.changed();
  }

  giveUp(): void {
    this.#isGivenUp = true;
    this.notifyLoss();
  }

  /** During a drain this releases the lock, and resolves when no release is due any more. Never rejects. */
  async endCallback(hasThrown: boolean): Promise<void> {
    if (--this.#callbacks === 0) await this.#claim.keeper.drain.finish(this, hasThrown);
  }

  /**
   * V8 knows the class here and skips the look-up of `then`, which saves a tenth of the cost of taking a cached lock.
   */
  promised(): Promise<Use> {
    return Promise.resolve(this);
  }

  assertHeld(): void {
    this.watch();
    this.checkExpiry();
    // A real loss comes before a shutdown here, because another holder may already be at work.
    const worstReason = this.loss ?? this.#stopError;
    if (worstReason !== undefined) throw worstReason;
    if (this.isOver) throw releasedError(this.#claim.name, this.token);
  }

  release(): Promise<void> {
    return this.letGo() ?? DONE;
  }

  /** The block may have ended with an aborted write, so a lock past its `maxHoldMs` is left to its delay. */
  [Symbol.asyncDispose](): Promise<void> {
    if (!this.isOverrun) return this.release();
    // After synchronous work, the limit's timer has not run yet.
    this.expire();
    return DONE;
  }

  /** Releases. Returns a promise unless other clients can have the lock at once. */
  letGo(): Promise<void> | undefined {
    return this.#claim.keeper.giveBack(this);
  }

  /** Declares the lock lost if a deadline has passed whose timer has not run yet. Between turns, listeners run here. */
  checkExpiry(): void {
    const { keeper } = this.#claim;
    if (!this.isOver && !keeper.isTrusted(this.#claim)) keeper.distrust(this);
    if (this.#limit !== undefined && keeper.now() >= this.#limit.until) this.expire();
  }

  /** Sets the listener for a loss before the release, and for `stopError`. It runs after the signal has aborted. */
  onLoss(listener: LossListener): void {
    this.#lossListener = listener;
  }

  /** Restarts `age`, and makes the lock expire after `maxHoldMs`. */
  limit(maxHoldMs: number): void {
    // The lock may have been lost before it was handed over.
    if (this.isOver) return;
    const { keeper } = this.#claim;
    this.#since = Math.floor(keeper.now());
    const until = this.#since + maxHoldMs;
    const timer = keeper.setTimer(Math.max(0, until - keeper.now()), () => this.expire());
    this.#limit = { until, delayMs: this.#claim.delayMs, timer };
  }

  /** Makes `maxHoldMs` release the lock at once, whatever its lock delay. */
  skipDelayAtLimit(): void {
    if (this.#limit !== undefined) this.#limit.delayMs = 0;
  }

  /** Ends the use because `maxHoldMs` has passed. */
  expire(): void {
    this.#claim.keeper.overdue(this);
  }

  /**
   * Like `end`, for `maxHoldMs`. A write may still be in flight, so a lock with a delay is released only after that.
   */
  endAtLimit(loss: ViewstampError): void {
    const limit = this.#limit;
    if (!limit?.delayMs) return this.end(loss);
    this.#noteEnd(loss);
    this.#claim.keeper.drain.changed();
    // The limit counts as reached from now on, although the clock may not show that yet: its timer may have fired
    // early, or another lock of the same group may have reached its own limit first.
    limit.until = this.#claim.keeper.now();
    limit.timer.cancel();
    limit.timer = this.#claim.keeper.setTimer(limit.delayMs, () => void this.letGo());
  }

  /** Records the end without notifying anyone. Only the code that manages claims may call this. */
  end(how: "released" | ViewstampError): void {
    this.#noteEnd(how);
    this.#limit?.timer.cancel();
    this.#limit = undefined;
    if (this.#stopError !== undefined && how !== "released") this.#claim.keeper.drain.remove(this);
    else if (this.#callbacks > 0) this.#claim.keeper.drain.changed();
  }

  /** Records that the client drains, without notifying anyone. */
  stop(): void {
    this.#stopError ??= this.loss ?? lossOf(this.#claim.name, this.token, "closed");
  }

  /** Tells the holder after this turn. */
  notifyLoss(): void {
    this.#claim.keeper.turns.after(() => {
      const worstReason = this.loss ?? this.#stopError;
      if (worstReason === undefined) return;
      this.#controller?.abort(worstReason);
      this.#lossListener?.(worstReason);
    });
  }

  moveTo(claim: Claim): void {
    this.#claim = claim;
  }

  #noteEnd(how: "released" | ViewstampError): void {
    if (this.isOver) return;
    this.#end = how;
    this.#claim.keeper.holds?.end();
  }

  /**
   * Locks that are lost together all end before any listener runs. A listener that reads another lock's signal finds it
   * aborted.
   */
  #check(): void {
    this.checkExpiry();
    // A signal keeps its first reason, even if it is created late. If the loss came first, it is the `stopError`.
    const firstReason = this.#stopError ?? this.loss;
    if (firstReason !== undefined) this.#controller?.abort(firstReason);
  }
}
