/**
 * The locks that a client keeps after use (docs/internals/lock-protocol.md): hands them out without a message, and gives them back when
 * others want them, when they are idle for too long, or when there are too many.
 * @module
 */

import * as v from "valibot";
import type { Environment, Timer } from "../../../protocol/environment.ts";
import {
  BYTES_PER_USE,
  blockSchema,
  bytesOfGrant,
  type LockMode,
  type LockNotice,
  MAX_REQUESTS_PER_SESSION,
} from "../../machine/messages.ts";
import { NameMap } from "../../machine/name-map.ts";
import type { Claim, Keeping, LocalWaiter, Use } from "../claim.ts";
import { crowdedError } from "../errors.ts";
import type { CacheLimits, GroupTerms, Terms, Wish } from "../options.ts";
import { type ClaimContext, tenureOf } from "../releases.ts";
import type { KeptLock, LockCache } from "./lock-cache.ts";
import { Worth } from "./policy.ts";
import { Settlements } from "./settlements.ts";

/** After a survey nothing is cached for this long, which is usually enough for the surveyor to read a complete listing. */
const SURVEY_MS = 20;
/** The idle clock goes round so often in `idleMs`. */
const ROUNDS = 4;
/**
 * Both clocks of a session are looked at so often within a turn, and in each turn; in between only the monotonic one.
 * Whoever holds a lock and asks has both looked at.
 */
const CHECK_EVERY_MS = 1;

export class CachedLocks implements LockCache {
  readonly #environment: Environment;
  readonly #context: ClaimContext;
  readonly #worth: Worth | undefined;
  readonly #settlements: Settlements;
  readonly #limits: CacheLimits;
  readonly #keepings: NameMap<Keeping> = new NameMap();
  /** The one that was taken last, if it is still there: who takes a lock often takes the same one again. */
  #recent: Keeping | undefined;
  /** Until then the session of all that is kept can be relied on without a closer look. */
  #trustedUntil = Number.NEGATIVE_INFINITY;
  /** The turn in which a closer look was taken has not ended. */
  #isInTurn = false;
  /** It has gone on until the next one was due. */
  #isLongTurn = false;
  #round = 0;
  /** So many wait here, for all locks together. */
  #waiters = 0;
  #timer: Timer | undefined;
  #surveyEndsAt = 0;

  /** Without `limits` nothing is ever cached. */
  constructor(context: ClaimContext, limits: CacheLimits | undefined) {
    const { core, book, outbox, returns } = context;
    this.#context = context;
    this.#environment = core.environment;
    this.#limits = limits ?? { size: 0, idleMs: 0, minReuses: 0 };
    this.#worth = limits && new Worth(core.environment, limits);
    this.#settlements = new Settlements(book, outbox, returns);
  }

  get isEmpty(): boolean {
    return this.#keepings.size === 0;
  }

  has(name: string): boolean {
    return this.#keepings.has(name);
  }

  get isLongTurn(): boolean {
    if (this.#environment.now() >= this.#trustedUntil) this.#isNewTurn();
    return this.#isLongTurn;
  }

  take(name: string, mode: LockMode): Use | undefined {
    const keeping = this.#recent?.claim.name === name ? this.#recent : this.#keepings.get(name);
    if (keeping === undefined || !isFree(keeping.claim, mode)) return undefined;
    this.#recent = keeping;
    const now = this.#environment.now();
    const isSure = now < this.#trustedUntil || (this.#isNewTurn() && this.#isTrusted(keeping));
    return isSure ? this.#use(keeping, mode, now) : undefined;
  }

  isInUse(name: string, mode: LockMode): boolean {
    const keeping = this.#keepings.get(name);
    if (keeping === undefined) return false;
    const isExcluded = keeping.waiting.length > 0 || !isCompatible(keeping.claim.uses, mode);
    return isExcluded && this.#isTrusted(keeping);
  }

  decides({ name, mode, how, lockDelayMs, owner }: Terms): boolean {
    const keeping = this.#keepings.get(name);
    if (keeping === undefined) return false;
    const { claim } = keeping;
    const isUsual = how !== "steal" && lockDelayMs === 0 && owner === undefined;
    const isEnough = isUsual && (claim.mode === "exclusive" || mode === "shared");
    if (isEnough && this.#hasRoom(claim) && this.#isTrusted(keeping)) return true;
    this.withdraw(keeping);
    return false;
  }

  areFree({ names, mode, lockDelayMs, owner }: GroupTerms): boolean {
    if (lockDelayMs > 0 || owner !== undefined) return false;
    return names.every((name) => {
      const keeping = this.#keepings.get(name);
      if (keeping === undefined || keeping.waiting.length > 0) return false;
      return isFree(keeping.claim, mode) && this.#isTrusted(keeping);
    });
  }

  takeAll(terms: GroupTerms): Use[] | undefined {
    if (!this.areFree(terms)) return undefined;
    const now = this.#environment.now();
    const keepings = terms.names.map((name) => this.#keepings.get(name) as Keeping);
    const uses = keepings.map(({ claim }) => claim.addUse(terms.mode, now));
    for (const keeping of keepings) this.#refillInTime(keeping);
    return uses;
  }

  withdrawAll(names: Iterable<string>): void {
    for (const name of names) {
      const keeping = this.#keepings.get(name);
      if (keeping !== undefined) this.withdraw(keeping);
    }
  }

  join(request: LocalWaiter): void {
    const { name, mode, how } = request.terms;
    const keeping = this.#keepings.get(name);
    if (keeping === undefined) {
      request.again();
      return;
    }
    const { claim, waiting } = keeping;
    if (!this.#hasRoom(claim)) {
      this.withdraw(keeping);
      request.again();
      return;
    }
    const fits = waiting.length === 0 && isCompatible(claim.uses, mode);
    if (fits) request.granted(this.#use(keeping, mode, this.#environment.now()));
    else if (how === "ifAvailable") request.unavailable();
    else if (this.#waiters + claim.uses.length >= MAX_REQUESTS_PER_SESSION) request.failed(crowdedError());
    else {
      request.keeping = keeping;
      waiting.push(request);
      this.#waiters++;
      this.#standInLine(keeping);
    }
  }

  leave(request: LocalWaiter): void {
    const { keeping } = request;
    if (keeping === undefined) return;
    request.keeping = undefined;
    this.#waiters--;
    keeping.waiting.splice(keeping.waiting.indexOf(request), 1);
    this.#letIn(keeping);
  }

  /**
   * A lock with a lock delay is not cached: if the session were lost, the cluster could not know whether the lock was in use.
   * Nor is a lock with its own owner label, which the next use would not share.
   */
  mayKeep(names: readonly string[], { lockDelayMs, owner }: Wish): boolean {
    if (lockDelayMs > 0 || owner !== undefined || this.#environment.now() < this.#surveyEndsAt) return false;
    let mayKeep = true;
    for (const name of names) if (!this.#worth?.mayKeep(name)) mayKeep = false;
    return mayKeep;
  }

  granted(claim: Claim): boolean {
    // If another request of this client waits at the cluster, the revocation is on its way.
    const isWanted = claim.revoked !== undefined || this.#context.book.isAcquiring(claim.name);
    if (claim.keep > 0 && !isWanted) this.#keep(claim);
    return isWanted;
  }

  surrender(claim: Claim): void {
    if (claim.revoked === "settle") this.#settlements.settle(claim);
    else this.#giveUp(claim);
  }

  /** An idle lock goes back at once, and a busy one after its uses. With `answer`, the cluster needs to know those uses now. */
  revoked(claim: Claim, { token, answer, isWanted }: Extract<LockNotice, { type: "revoke" }>): void {
    if (answer) this.#surveyEndsAt = this.#environment.now() + SURVEY_MS;
    if (claim.state === "acquiring") {
      if (claim.revoked !== "settle") claim.revoked = answer ? "settle" : "release";
      return;
    }
    if (claim.token !== token || claim.state === "releasing") return;
    // A revocation that this client's own request caused is no sign of contention.
    if (claim.keeping !== undefined && isWanted && !this.#context.book.isAcquiring(claim.name))
      this.#worth?.revoked(claim.name, claim.taken > 1 || claim.token !== claim.block);
    if (claim.keeping !== undefined) this.withdraw(claim.keeping);
    else this.#giveUp(claim);
    if (claim.keep > 0 && answer) this.#settlements.settle(claim);
  }

  released(name: string, returned: Promise<void>): void {
    this.#worth?.released(name, returned);
  }

  endSettled(claim: Claim): void {
    this.#settlements.endSettled(claim);
  }

  tellUses(isMeant: (name: string) => boolean): KeptLock[] {
    const { book, owner } = this.#context;
    const cached = book
      .all()
      .filter(({ name, keep, state }) => keep > 0 && (state === "free" || state === "locked") && isMeant(name));
    const listed = cached.map(({ name, session, xid, uses, keeping }): KeptLock => {
      const base = { name, session, owner };
      const held = uses.map(({ mode, token, age }) => ({ ...base, mode, token, ageMs: age }));
      const pending = (keeping?.waiting ?? []).map(({ terms, ageMs }) => ({ ...base, mode: terms.mode, ageMs }));
      return { name, session, xid, requests: [...held, ...pending] };
    });
    for (const claim of cached) {
      if (claim.state !== "locked") continue;
      if (claim.keeping !== undefined) this.withdraw(claim.keeping);
      this.#settlements.settle(claim);
    }
    return listed;
  }

  /**
   * Releases an idle claim now, and leaves a busy one to be released after its last use. Shared uses are settled before this
   * client sends anything else, so that other clients can hold the lock beside them.
   */
  #giveUp(claim: Claim): void {
    const isIdle = claim.uses.length === 0 && (claim.state === "locked" || claim.state === "free");
    if (isIdle) void this.#context.returns.give(claim);
    else if (claim.keep > 0 && claim.uses.every(({ mode }) => mode === "shared")) this.#settlements.settle(claim);
  }

  #keep(claim: Claim): void {
    if (this.#keepings.has(claim.name)) return;
    if (this.#keepings.size >= this.#limits.size && !this.evict()) return;
    // To give another back is to look at the clock: the session may be found over, and this claim with it.
    if (claim.uses.length === 0) return;
    const keeping = { claim, waiting: [], usedIn: this.#round, isRefilling: false, isLettingIn: false };
    claim.keeping = keeping;
    this.#keepings.set(claim.name, keeping);
    this.#timer ??= this.#nextRound();
  }

  freed(keeping: Keeping): void {
    if (keeping.waiting.length > 0) this.#letIn(keeping);
    const { claim } = keeping;
    if (claim.uses.length > 0 || claim.keeping !== keeping) return;
    claim.state = "free";
    keeping.usedIn = this.#round;
  }

  withdraw(keeping: Keeping): void {
    const { claim, waiting } = keeping;
    if (claim.keeping !== keeping) return;
    this.#remove(keeping);
    this.#giveUp(claim);
    this.#waiters -= waiting.length;
    for (const request of waiting) request.keeping = undefined;
    for (const request of waiting) request.again();
  }

  clear(): LocalWaiter[] {
    const keepings = [...this.#keepings.values()];
    this.#trustedUntil = Number.NEGATIVE_INFINITY;
    for (const keeping of keepings) this.#remove(keeping);
    const waiting = keepings.flatMap((keeping) => keeping.waiting);
    this.#waiters = 0;
    for (const request of waiting) request.keeping = undefined;
    return waiting;
  }

  /**
   * Beside shared uses the cluster lets in those of other clients; they must not overtake a request that waits for the end
   * of these uses. So it does not wait here.
   */
  #standInLine(keeping: Keeping): void {
    if (keeping.claim.uses[0]?.mode === "shared") this.withdraw(keeping);
  }

  /** The cluster can be told of one use more, all in one message. */
  #hasRoom(claim: Claim): boolean {
    if (!hasTokens(claim)) return false;
    const { maxBodyBytes = 0 } = this.#context.core.session ?? {};
    const maxUses = Math.max(1, Math.floor((maxBodyBytes - bytesOfGrant(claim.name)) / BYTES_PER_USE));
    return claim.uses.length < maxUses;
  }

  #use(keeping: Keeping, mode: LockMode, now: number): Use {
    const use = keeping.claim.addUse(mode, now);
    this.#refillInTime(keeping);
    return use;
  }

  /** To be called after a use is made: sending may find that the session is over, and every use has to hear of that. */
  #refillInTime(keeping: Keeping): void {
    const { claim, isRefilling } = keeping;
    if (claim.taken <= claim.keep / 2 || isRefilling) return;
    keeping.isRefilling = true;
    this.#context.outbox
      .post(claim.session, "refill", tenureOf(claim))
      .then((reply) => v.parse(blockSchema, reply))
      .then(
        (block) => {
          if (block === null || claim.keeping === undefined) return;
          claim.block = block.token;
          claim.keep = block.keep;
          claim.taken = 0;
          keeping.isRefilling = false;
        },
        // Without new tokens, the lock goes back to the cluster when the old ones are used up.
        () => {},
      );
  }

  #letIn(keeping: Keeping): void {
    if (keeping.isLettingIn) return;
    keeping.isLettingIn = true;
    try {
      this.#letInAll(keeping);
    } finally {
      keeping.isLettingIn = false;
    }
  }

  #letInAll(keeping: Keeping): void {
    const { claim } = keeping;
    for (let [next] = keeping.waiting; next !== undefined; [next] = keeping.waiting) {
      if (!isCompatible(claim.uses, next.terms.mode)) {
        this.#standInLine(keeping);
        return;
      }
      if (!this.#hasRoom(claim) || !this.#isTrusted(keeping)) {
        this.withdraw(keeping);
        return;
      }
      keeping.waiting.shift();
      this.#waiters--;
      next.keeping = undefined;
      next.letIn(this.#use(keeping, next.terms.mode, this.#environment.now()));
    }
  }

  /** Whether the turn of the last closer look is over. */
  #isNewTurn(): boolean {
    this.#isLongTurn = this.#isInTurn;
    if (this.#isInTurn) return false;
    this.#isInTurn = true;
    this.#environment.afterIteration(() => {
      this.#isInTurn = false;
      this.#isLongTurn = false;
      // Whatever comes next may come after a sleep of the whole machine.
      this.#trustedUntil = Number.NEGATIVE_INFINITY;
    });
    return true;
  }

  /** Looks at the clocks, which may end the session and clear everything here. */
  #isTrusted({ claim }: Keeping): boolean {
    const until = claim.keeper.trustedUntil(claim);
    const now = this.#environment.now();
    // Whoever looks again before that does not put off the moment at which the turn is a long one.
    const isDue = now >= this.#trustedUntil;
    if (this.#isInTurn && isDue) {
      // The time may have gone by under the lock: then it is a release that finds it, and the next request has to know.
      this.#isLongTurn ||= Number.isFinite(this.#trustedUntil);
      this.#trustedUntil = Math.min(until, now + CHECK_EVERY_MS);
    }
    return now < until && claim.keeping !== undefined;
  }

  evict(): boolean {
    let oldest: Keeping | undefined;
    for (const keeping of this.#keepings.values()) {
      const isIdle = keeping.claim.uses.length === 0;
      if (isIdle && (oldest === undefined || keeping.usedIn < oldest.usedIn)) oldest = keeping;
    }
    if (oldest !== undefined) this.withdraw(oldest);
    return oldest !== undefined;
  }

  #nextRound(): Timer {
    return this.#environment.setTimer(this.#limits.idleMs / ROUNDS, () => this.#roundIsOver(), true);
  }

  /** A lock that was in use in none of the last rounds goes back. */
  #roundIsOver(): void {
    this.#timer = undefined;
    this.#round++;
    for (const keeping of [...this.#keepings.values()]) {
      const isIdle = keeping.claim.uses.length === 0 && this.#round - keeping.usedIn > ROUNDS;
      if (isIdle) this.withdraw(keeping);
    }
    if (this.#keepings.size > 0) this.#timer ??= this.#nextRound();
  }

  #remove(keeping: Keeping): void {
    keeping.claim.keeping = undefined;
    this.#keepings.delete(keeping.claim.name);
    if (this.#recent === keeping) this.#recent = undefined;
    if (this.#keepings.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}

function isFree(claim: Claim, mode: LockMode): boolean {
  const isEnough = claim.mode === "exclusive" || mode === "shared";
  return claim.uses.length === 0 && hasTokens(claim) && isEnough;
}

function hasTokens({ taken, keep }: Claim): boolean {
  return taken < keep;
}

function isCompatible(uses: readonly Use[], mode: LockMode): boolean {
  return uses.length === 0 || (mode === "shared" && uses[0]?.mode === "shared");
}
