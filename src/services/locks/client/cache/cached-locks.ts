/**
 * The locks that a client keeps after use (docs/internals/lock-protocol.md). They are granted without a message, and
 * released when another client wants them, when they have been idle for too long, or when the cache is full.
 * @module
 */

import * as v from "valibot";
import type { Environment, Timer } from "../../../../kernel/protocol/environment.ts";
import {
  BYTES_PER_USE,
  blockSchema,
  bytesOfGrant,
  type LockMode,
  type LockNotice,
  MAX_REQUESTS_PER_SESSION,
} from "../../machine/messages.ts";
import { NameMap } from "../../machine/name-map.ts";
import type { CacheEntry, Claim, LocalWaiter, Use } from "../claim.ts";
import { tooManyRequestsError } from "../errors.ts";
import type { CacheLimits, CommonOptions, GroupSpec, LockSpec } from "../options.ts";
import { type ClaimContext, grantIdOf } from "../releases.ts";
import type { CachedLock, LockCache } from "./lock-cache.ts";
import { CachePolicy } from "./policy.ts";
import { Settlements } from "./settlements.ts";

/**
 * After a survey (another client's `query`), nothing is cached for this long. That is usually enough for the other
 * client to read a complete listing.
 */
const SURVEY_MS = 20;
/** The idle timer fires this many times in `idleMs`. */
const ROUNDS = 4;
/**
 * The full session check reads two clocks. It runs once in each event-loop iteration and then at this interval; in
 * between, taking a lock reads only the monotonic clock. A holder's own checks are always full ones.
 */
const CHECK_EVERY_MS = 1;

export class CachedLocks implements LockCache {
  readonly #environment: Environment;
  readonly #context: ClaimContext;
  readonly #policy: CachePolicy | undefined;
  readonly #settlements: Settlements;
  readonly #limits: CacheLimits;
  readonly #entries: NameMap<CacheEntry> = new NameMap();
  /** The entry that was taken last. It saves a look-up, because callers often take the same lock again. */
  #recent: CacheEntry | undefined;
  /** Until this time, cached locks are granted without a full session check. */
  #trustedUntil = Number.NEGATIVE_INFINITY;
  /** Whether a full check has run in this event-loop iteration. */
  #isInIteration = false;
  /** Whether this event-loop iteration has lasted so long that a second full check was due. */
  #isLongIteration = false;
  #round = 0;
  /** The number of local waiters of all cached locks. */
  #waiters = 0;
  #timer: Timer | undefined;
  #surveyEndsAt = 0;

  /** Without `limits` nothing is ever cached. */
  constructor(context: ClaimContext, limits: CacheLimits | undefined) {
    const { core } = context;
    this.#context = context;
    this.#environment = core.environment;
    this.#limits = limits ?? { size: 0, idleMs: 0, minReuses: 0 };
    this.#policy = limits && new CachePolicy(core.environment, limits);
    this.#settlements = new Settlements(context);
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  has(name: string): boolean {
    return this.#entries.has(name);
  }

  get isLongIteration(): boolean {
    if (this.#environment.now() >= this.#trustedUntil) this.#isNewIteration();
    return this.#isLongIteration;
  }

  take(name: string, mode: LockMode): Use | undefined {
    const entry = this.#recent?.claim.name === name ? this.#recent : this.#entries.get(name);
    if (entry === undefined || !isFree(entry.claim, mode)) return undefined;
    this.#recent = entry;
    const now = this.#environment.now();
    const isSure = now < this.#trustedUntil || (this.#isNewIteration() && this.#isTrusted(entry));
    return isSure ? this.#use(entry, mode, now) : undefined;
  }

  isInUse(name: string, mode: LockMode): boolean {
    const entry = this.#entries.get(name);
    if (entry === undefined) return false;
    const isExcluded = entry.waiting.length > 0 || !isCompatible(entry.claim.uses, mode);
    return isExcluded && this.#isTrusted(entry);
  }

  decides({ name, mode, how, lockDelayMs, owner }: LockSpec): boolean {
    const entry = this.#entries.get(name);
    if (entry === undefined) return false;
    const { claim } = entry;
    const isUsual = how !== "steal" && lockDelayMs === 0 && owner === undefined;
    const isEnough = isUsual && (claim.mode === "exclusive" || mode === "shared");
    if (isEnough && this.#hasCapacity(claim) && this.#isTrusted(entry)) return true;
    this.withdraw(entry);
    return false;
  }

  areFree({ names, mode, lockDelayMs, owner }: GroupSpec): boolean {
    if (lockDelayMs > 0 || owner !== undefined) return false;
    return names.every((name) => {
      const entry = this.#entries.get(name);
      if (entry === undefined || entry.waiting.length > 0) return false;
      return isFree(entry.claim, mode) && this.#isTrusted(entry);
    });
  }

  takeAll(spec: GroupSpec): Use[] {
    const now = this.#environment.now();
    const entries = spec.names.map((name) => this.#entries.get(name) as CacheEntry);
    const uses = entries.map(({ claim }) => claim.addUse(spec.mode, now));
    for (const entry of entries) this.#refillInTime(entry);
    return uses;
  }

  withdrawAll(names: Iterable<string>): void {
    for (const name of names) {
      const entry = this.#entries.get(name);
      if (entry !== undefined) this.withdraw(entry);
    }
  }

  join(request: LocalWaiter): void {
    const { name, mode, how } = request.spec;
    const entry = this.#entries.get(name) as CacheEntry;
    const { claim, waiting } = entry;
    const fits = waiting.length === 0 && isCompatible(claim.uses, mode);
    if (fits) request.granted(this.#use(entry, mode, this.#environment.now()));
    else if (how === "ifAvailable") request.unavailable();
    else if (this.#waiters + claim.uses.length >= MAX_REQUESTS_PER_SESSION) request.failed(tooManyRequestsError());
    else {
      request.cacheEntry = entry;
      waiting.push(request);
      this.#waiters++;
      this.#withdrawIfShared(entry);
    }
  }

  leave(request: LocalWaiter): void {
    const { cacheEntry } = request;
    if (cacheEntry === undefined) return;
    request.cacheEntry = undefined;
    this.#waiters--;
    cacheEntry.waiting.splice(cacheEntry.waiting.indexOf(request), 1);
    this.#grantWaiters(cacheEntry);
  }

  /**
   * A lock with a lock delay is not cached: if the session were lost, the cluster could not know whether the lock was
   * in use. Nor is a lock with its own owner label, which the next use would not share.
   */
  mayCache(names: readonly string[], { lockDelayMs, owner }: CommonOptions): boolean {
    if (lockDelayMs > 0 || owner !== undefined || this.#environment.now() < this.#surveyEndsAt) return false;
    let mayCache = true;
    for (const name of names) if (!this.#policy?.mayCache(name)) mayCache = false;
    return mayCache;
  }

  granted(claim: Claim): boolean {
    // If another request of this client waits at the cluster, the revocation is on its way.
    const isWanted = claim.revoked !== undefined || this.#context.table.isAcquiring(claim.name);
    if (claim.isKept && !isWanted) this.#add(claim);
    return isWanted;
  }

  surrender(claim: Claim): void {
    if (claim.revoked === "settle") this.#settlements.settle(claim);
    else this.#abandon(claim);
  }

  /**
   * An idle lock is released at once, and a busy one after its current uses. With `answer`, those uses must be reported
   * to the cluster now.
   */
  revoked(claim: Claim, { token, answer, isWanted }: Extract<LockNotice, { type: "revoke" }>): void {
    if (answer) this.#surveyEndsAt = this.#environment.now() + SURVEY_MS;
    if (claim.state === "acquiring") {
      if (claim.revoked !== "settle") claim.revoked = answer ? "settle" : "release";
      return;
    }
    if (claim.token !== token || claim.state !== "held") return;
    // A revocation that this client's own request caused is no sign of contention.
    if (claim.cacheEntry !== undefined && isWanted && !this.#context.table.isAcquiring(claim.name))
      this.#policy?.revoked(claim.name, claim.wasReused);
    if (claim.cacheEntry !== undefined) this.withdraw(claim.cacheEntry);
    else this.#abandon(claim);
    if (claim.isKept && answer) this.#settlements.settle(claim);
  }

  released(name: string, returned: Promise<void>): void {
    this.#policy?.released(name, returned);
  }

  endSettled(claim: Claim): void {
    this.#settlements.endSettled(claim);
  }

  reportUses(isSelected: (name: string) => boolean): CachedLock[] {
    const { table, owner } = this.#context;
    const cached = table.all().filter(({ name, isKept, state }) => isKept && state === "held" && isSelected(name));
    const listed = cached.map(({ name, session, xid, uses, cacheEntry }): CachedLock => {
      const base = { name, session, owner };
      const held = uses.map(({ mode, token, age }) => ({ ...base, mode, token, ageMs: age }));
      const pending = (cacheEntry?.waiting ?? []).map(({ spec, ageMs }) => ({ ...base, mode: spec.mode, ageMs }));
      return { name, session, xid, requests: [...held, ...pending] };
    });
    for (const claim of cached) {
      if (claim.uses.length === 0) continue;
      if (claim.cacheEntry !== undefined) this.withdraw(claim.cacheEntry);
      this.#settlements.settle(claim);
    }
    return listed;
  }

  /**
   * Releases an idle claim now, and leaves a busy one to be released after its last use. Shared uses are settled before
   * this client sends anything else, so that other clients can hold the lock beside them.
   */
  #abandon(claim: Claim): void {
    const isIdle = claim.uses.length === 0 && claim.state === "held";
    if (isIdle) void this.#context.releases.release(claim);
    else if (claim.isKept && claim.uses.every(({ mode }) => mode === "shared")) this.#settlements.settle(claim);
  }

  #add(claim: Claim): void {
    if (this.#entries.has(claim.name)) return;
    if (this.#entries.size >= this.#limits.size && !this.evict()) return;
    const entry = { claim, waiting: [], usedIn: this.#round, isRefilling: false, isGranting: false };
    claim.cacheEntry = entry;
    this.#entries.set(claim.name, entry);
    this.#timer ??= this.#nextRound();
  }

  freed(entry: CacheEntry): void {
    if (entry.waiting.length > 0) this.#grantWaiters(entry);
    if (entry.claim.uses.length === 0) entry.usedIn = this.#round;
  }

  withdraw(entry: CacheEntry): void {
    this.#context.turns.assertOpen();
    const { claim, waiting } = entry;
    if (claim.cacheEntry !== entry) return;
    this.#remove(entry);
    this.#abandon(claim);
    this.#waiters -= waiting.length;
    for (const request of waiting) request.cacheEntry = undefined;
    for (const request of waiting) request.again();
  }

  clear(): LocalWaiter[] {
    const entries = [...this.#entries.values()];
    this.#trustedUntil = Number.NEGATIVE_INFINITY;
    for (const entry of entries) this.#remove(entry);
    const waiting = entries.flatMap((entry) => entry.waiting);
    this.#waiters = 0;
    for (const request of waiting) request.cacheEntry = undefined;
    return waiting;
  }

  /**
   * The cluster admits other clients' shared requests beside shared uses. They must not overtake a request that waits
   * for those uses to end, so that request moves to the cluster's queue.
   */
  #withdrawIfShared(entry: CacheEntry): void {
    if (entry.claim.uses[0]?.mode === "shared") this.withdraw(entry);
  }

  /** Whether the claim has a token for another use, and a settlement with that use would still fit into one command. */
  #hasCapacity(claim: Claim): boolean {
    if (!claim.hasTokens) return false;
    const { maxBodyBytes = 0 } = this.#context.turns.session ?? {};
    const maxUses = Math.max(1, Math.floor((maxBodyBytes - bytesOfGrant(claim.name)) / BYTES_PER_USE));
    return claim.uses.length < maxUses;
  }

  #use(entry: CacheEntry, mode: LockMode, now: number): Use {
    const use = entry.claim.addUse(mode, now);
    this.#refillInTime(entry);
    return use;
  }

  /** Asks for more tokens when half are used. */
  #refillInTime(entry: CacheEntry): void {
    if (entry.claim.isLowOnTokens && !entry.isRefilling) this.#refill(entry);
  }

  /** The fast path has no turn, so this begins one. */
  #refill(entry: CacheEntry): void {
    const { claim } = entry;
    const { turns, commands } = this.#context;
    entry.isRefilling = true;
    turns
      .run(() => commands.post(claim.session, "refill", grantIdOf(claim)))
      .then((reply) => v.parse(blockSchema, reply))
      .then(
        (block) => {
          if (block === null || claim.cacheEntry === undefined) return;
          claim.refilled(block);
          entry.isRefilling = false;
        },
        // Without new tokens, the lock goes back to the cluster when the old ones are used up.
        () => {},
      );
  }

  #grantWaiters(entry: CacheEntry): void {
    if (entry.isGranting) return;
    entry.isGranting = true;
    try {
      this.#grantInOrder(entry);
    } finally {
      entry.isGranting = false;
    }
  }

  #grantInOrder(entry: CacheEntry): void {
    const { claim } = entry;
    for (let [next] = entry.waiting; next !== undefined; [next] = entry.waiting) {
      if (!isCompatible(claim.uses, next.spec.mode)) {
        this.#withdrawIfShared(entry);
        return;
      }
      if (!this.#hasCapacity(claim) || !this.#isTrusted(entry)) {
        this.withdraw(entry);
        return;
      }
      entry.waiting.shift();
      this.#waiters--;
      next.cacheEntry = undefined;
      next.grantedAfterWait(this.#use(entry, next.spec.mode, this.#environment.now()));
    }
  }

  /**
   * Returns whether this is the first full check of the event-loop iteration. Otherwise it marks the iteration as long.
   */
  #isNewIteration(): boolean {
    this.#isLongIteration = this.#isInIteration;
    if (this.#isInIteration) return false;
    this.#isInIteration = true;
    this.#context.turns.afterIteration(() => {
      this.#isInIteration = false;
      this.#isLongIteration = false;
      // The computer may be suspended before the next iteration.
      this.#trustedUntil = Number.NEGATIVE_INFINITY;
    });
    return true;
  }

  /** The full session check. */
  #isTrusted({ claim }: CacheEntry): boolean {
    const until = claim.keeper.trustedUntil(claim);
    const now = this.#environment.now();
    // An early check does not postpone the time at which the iteration counts as long.
    const isDue = now >= this.#trustedUntil;
    if (this.#isInIteration && isDue) {
      // If the check fell due while a lock was held, the release runs it first. The next request must still see that
      // the iteration is long.
      this.#isLongIteration ||= Number.isFinite(this.#trustedUntil);
      this.#trustedUntil = Math.min(until, now + CHECK_EVERY_MS);
    }
    return now < until;
  }

  evict(): boolean {
    let oldest: CacheEntry | undefined;
    for (const entry of this.#entries.values()) {
      const isIdle = entry.claim.uses.length === 0;
      if (isIdle && (oldest === undefined || entry.usedIn < oldest.usedIn)) oldest = entry;
    }
    if (oldest !== undefined) this.withdraw(oldest);
    return oldest !== undefined;
  }

  #nextRound(): Timer {
    const end = (): void => this.#context.turns.run(() => this.#roundIsOver());
    return this.#environment.setTimer(this.#limits.idleMs / ROUNDS, end, true);
  }

  /** Withdraws the locks that have been idle for `ROUNDS` full rounds. */
  #roundIsOver(): void {
    this.#timer = undefined;
    this.#round++;
    for (const entry of [...this.#entries.values()]) {
      const isIdle = entry.claim.uses.length === 0 && this.#round - entry.usedIn > ROUNDS;
      if (isIdle) this.withdraw(entry);
    }
    if (this.#entries.size > 0) this.#timer ??= this.#nextRound();
  }

  #remove(entry: CacheEntry): void {
    entry.claim.cacheEntry = undefined;
    this.#entries.delete(entry.claim.name);
    if (this.#recent === entry) this.#recent = undefined;
    if (this.#entries.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}

function isFree(claim: Claim, mode: LockMode): boolean {
  const isEnough = claim.mode === "exclusive" || mode === "shared";
  return claim.uses.length === 0 && claim.hasTokens && isEnough;
}

function isCompatible(uses: readonly Use[], mode: LockMode): boolean {
  return uses.length === 0 || (mode === "shared" && uses[0]?.mode === "shared");
}
