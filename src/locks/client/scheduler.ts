/**
 * The order of a client's requests, across names: each is decided or sent after all that were made before it, and told after
 * them what it has come to, but for those that wait until somebody else has used a lock. Here stand those that have no
 * session to claim in (before the first, and between one that was lost and the next), and those that could have their lock
 * while it is still to be known whether an earlier request has to wait.
 * @module
 */

import { Backoff } from "../../client/connection/backoff.ts";
import type { ClientCore } from "../../client/contract.ts";
import type { Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { LockMode } from "../machine/messages.ts";
import { NameSet } from "../machine/name-map.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import type { Use } from "./claim.ts";
import type { Claims } from "./claims.ts";
import { isTransient } from "./command-queue.ts";
import { closedError } from "./errors.ts";
import { NameCounts } from "./name-counts.ts";
import { type QueuedRequest, RequestQueue } from "./queue.ts";

export class Scheduler {
  readonly #core: ClientCore;
  readonly #claims: Claims;
  readonly #cache: LockCache;
  readonly #backoff: Backoff;
  readonly #waiting: RequestQueue = new RequestQueue();
  /** The requests without `ifAvailable` that still wait: here, for a cached lock, or at the cluster. */
  readonly #waiters: Readonly<Record<LockMode, NameCounts>> = { exclusive: new NameCounts(), shared: new NameCounts() };
  #positions = 0;
  /** Granted, and handed over in a turn to come. */
  #late = 0;
  #isOpening = false;
  #pause: Timer | undefined;
  /** Nobody gets anything any more. */
  isClosed = false;
  #openError: ViewstampError | undefined;

  constructor(core: ClientCore, claims: Claims, cache: LockCache) {
    this.#core = core;
    this.#claims = claims;
    this.#cache = cache;
    this.#backoff = new Backoff(core.environment);
  }

  /**
   * Why the cluster has not granted a request; `undefined` if other holders are the reason. A short timeout expires
   * before the client has noticed an outage, so a request without any reply is also put down to the cluster.
   */
  causeOf({ position }: QueuedRequest): ViewstampError | undefined {
    const isUnanswered = this.#isOpening || this.#claims.hasUnrepliedBefore(position + 1);
    return this.#core.trouble ?? this.#openError ?? (isUnanswered ? this.#core.unanswered?.() : undefined);
  }

  /** A use of a lock that is kept and free, if nobody stands before whoever asks; `isLate`: it is handed over late. */
  take(name: string, mode: LockMode, isLate: boolean): Use | undefined {
    if (this.#waiting.first !== undefined || (this.#late > 0 && !isLate) || this.#claims.hasUnanswered)
      return undefined;
    return this.#cache.take(name, mode);
  }

  /** A new request: to the end. */
  join(request: QueuedRequest): void {
    request.position = this.nextPosition();
    // Only the cluster can decide it, so there is no reason to hold it back.
    if (request.canWait && this.#cache.isEmpty) {
      this.#begun(request);
      this.#sendOrQueue(request);
      return;
    }
    // Whoever has a signal may use it in the turn of the request, and no kept lock is faster than that.
    const isHeldBack = request.hasSignal || this.#cache.isLongIteration;
    // By its turn the use may be over: it would have what it could not have when it was made. To look is to look at the clock
    // anew: whether the turn is a long one has to be known before.
    request.isDeclined = request.isExcluded;
    if (request.canWait) this.#begun(request);
    // With a signal, it has what is in use here a turn later in any case: held back it would find it free, and go before those
    // that waited for it. Without one, tasks could pass a lock among themselves and never let the turn end.
    const isLateAnyway = request.hasSignal && request.findsInUse;
    const isAtHand = !isLateAnyway && request.names.some((name) => this.#cache.has(name));
    if (isHeldBack && (request.isDeclined || isAtHand)) this.#deferToIterationEnd(request);
    this.rejoin(request);
  }

  /** One that had its lock, and lost it before it was told: back to where it was, as if it had waited on. */
  joinAgain(request: QueuedRequest): void {
    if (request.canWait) this.#begun(request);
    this.rejoin(request);
  }

  /** Behind all that was asked for until now. */
  nextPosition(): number {
    return this.#positions++;
  }

  /** Whether somebody who is not decided stands here for any of these. */
  isWanted(names: readonly string[]): boolean {
    return this.#waiting.isWanted(names);
  }

  /** Whether an earlier request that will have its lock, and has not yet, excludes this one. */
  isBehindWaiter({ names, mode }: QueuedRequest): boolean {
    const { exclusive, shared } = this.#waiters;
    return names.some((name) => exclusive.has(name) || (mode === "exclusive" && shared.has(name)));
  }

  /** It has what it asked for, or will not get it. */
  ended(request: QueuedRequest): void {
    if (!request.isCounted) return;
    request.isCounted = false;
    for (const name of request.names) this.#waiters[request.mode].remove(name);
  }

  /** One that has lost its claim, or what it waited for: back to where it was among the others. */
  rejoin(request: QueuedRequest): void {
    if (request.isOver) return;
    if (this.isClosed) {
      request.failed(closedError());
      return;
    }
    this.#waiting.add(request);
    this.#consider(request);
  }

  leave(request: QueuedRequest): void {
    this.#waiting.remove(request);
  }

  /** It cannot wait for its turn: it is told now what it comes to, after those before it of which that is known, too. */
  deliverNow(request: QueuedRequest): void {
    if (request.isOver) return;
    // Whoever is told looks at the clock: the session may be over, and what the others were to be told with it.
    for (const one of this.#waiting.take((one) => one.isDecided && one.position <= request.position))
      if (one.isDecided && !one.isOver) one.deliver();
  }

  /** More is known of a request: whoever stood behind it may go on. */
  answered(): void {
    const { undecided } = this.#waiting;
    for (let { first } = undecided; first !== undefined; { first } = undecided) {
      this.#consider(first);
      if (undecided.first === first) break;
    }
    for (let { first } = this.#waiting; first !== undefined; { first } = this.#waiting) {
      this.#consider(first);
      if (this.#waiting.first === first) return;
    }
  }

  /** Whether it is known what all that were made before it have come to, and nobody can take it back in the same turn. */
  isDue({ position, isDeferred }: QueuedRequest): boolean {
    const isFirst = (this.#waiting.first?.position ?? position) >= position;
    return isFirst && !isDeferred && !this.#claims.hasUnansweredBefore(position);
  }

  /**
   * What is handed over late has those that are granted after it wait, so that callbacks keep the order of grants. Since the
   * grant the machine may have slept: whoever gets these uses need not ask the clock himself.
   */
  handOver(isLate: boolean, uses: readonly Use[], give: () => void): void {
    const look = (): void => {
      for (const use of uses) use.checkExpiry();
      give();
    };
    if (!isLate && this.#late === 0) {
      look();
      return;
    }
    this.#late++;
    this.#core.environment.afterIteration(() => {
      this.#late--;
      look();
    });
  }

  /** Tells whether anything that was asked for before this moment has not come before the cluster yet. */
  backlog(): () => boolean {
    const end = this.#positions;
    const areWaiting = (): boolean => (this.#waiting.first?.position ?? end) < end;
    let haveWaited = areWaiting();
    let isUnanswered = this.#claims.backlog();
    return () => {
      if (areWaiting()) return true;
      // What stood here has been sent since.
      if (haveWaited) isUnanswered = this.#claims.backlog();
      haveWaited = false;
      return isUnanswered();
    };
  }

  close(): void {
    this.isClosed = true;
    this.#pause?.cancel();
    this.#failAll(closedError());
  }

  #begun(request: QueuedRequest): void {
    if (request.isCounted) return;
    request.isCounted = true;
    for (const name of request.names) this.#waiters[request.mode].add(name);
  }

  /** With an empty cache and an empty queue, a new request goes straight to the cluster. */
  #sendOrQueue(request: QueuedRequest): void {
    // First, because this can end the session and run listeners that change the rest.
    const { session } = this.#claims;
    if (session !== undefined && !this.isClosed && this.#waiting.first === undefined) request.claim(session);
    else this.rejoin(request);
  }

  #deferToIterationEnd(request: QueuedRequest): void {
    request.isDeferred = true;
    this.#core.environment.afterIteration(() => {
      request.isDeferred = false;
      this.answered();
    });
  }

  /**
   * Sends one if the cluster has to decide. Else it has its place at the lock as soon as the cluster has heard of what was asked
   * for before, and so before whoever comes after that: if the lock is wanted back sooner, others have come before. It is
   * told what it came to when its turn has come.
   */
  #consider(request: QueuedRequest): void {
    if (!request.isDecided) {
      const { session } = this.#claims;
      if (session === undefined) {
        this.#openSession();
        return;
      }
      if (!request.isDecidedHere()) {
        this.#send(request, session);
        return;
      }
    }
    if (request.isDecided ? this.isDue(request) : this.#isNextToDecide(request)) {
      this.#waiting.remove(request);
      if (request.isDecided) request.deliver();
      else request.decideHere();
    } else this.#claims.inquire(this.#waiting.last!.position);
  }

  #isNextToDecide(request: QueuedRequest): boolean {
    const isNext = this.#waiting.undecided.first === request;
    return isNext && !request.isDeferred && !this.#claims.hasUnrepliedBefore(request.position);
  }

  /** What it asks for is not kept any more: those that came before it for any of that go before, with all that they ask for. */
  #send(request: QueuedRequest, session: SessionId): void {
    this.#waiting.remove(request);
    if (!this.#waiting.isWanted(request.names)) {
      this.#cache.withdrawAll(request.names);
      request.claim(session);
      return;
    }
    const names = new NameSet(request.names);
    const sent = [request];
    for (const earlier of [...this.#waiting.undecided].reverse()) {
      if (earlier.position >= request.position || !earlier.names.some((name) => names.has(name))) continue;
      sent.push(earlier);
      for (const name of earlier.names) names.add(name);
    }
    for (const one of sent) this.#waiting.remove(one);
    this.#cache.withdrawAll(names);
    for (const one of sent.reverse()) one.claim(session);
  }

  /** There is a session. */
  #advance(): void {
    for (const request of this.#waiting.take(() => true)) this.rejoin(request);
  }

  #openSession(): void {
    if (this.#isOpening || this.isClosed) return;
    this.#isOpening = true;
    this.#core.openSession().then(
      () => {
        this.#isOpening = false;
        this.#openError = undefined;
        this.#backoff.reset();
        this.#advance();
      },
      (error: unknown) => {
        this.#openError = error instanceof ViewstampError ? error : undefined;
        if (isTransient(error) && !this.isClosed) {
          this.#openLater();
        } else {
          this.#isOpening = false;
          this.#failAll(error);
        }
      },
    );
  }

  /** A wait for a lock has no other limit than its own, so an attempt that ends without a session is repeated. */
  #openLater(): void {
    this.#backoff.tried();
    this.#pause = this.#core.environment.setTimer(this.#backoff.delay(), () => {
      this.#isOpening = false;
      this.#advance();
    });
  }

  #failAll(error: unknown): void {
    for (const request of this.#waiting.take(() => true)) request.failed(error);
  }
}
