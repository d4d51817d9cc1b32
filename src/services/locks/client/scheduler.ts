/**
 * Keeps a client's requests in order, also across names. Each request is sent or decided after all earlier ones, and
 * gets its outcome after them, except that it may pass a request that waits for a lock in use. The queue holds requests
 * while there is no session, and while it is unknown whether an earlier request must wait.
 * @module
 */

import { Backoff } from "../../../kernel/client/connection/backoff.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { isTransient } from "../../../kernel/client/retry.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { LockMode } from "../machine/messages.ts";
import { NameSet } from "../machine/name-map.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import type { Use } from "./claim.ts";
import type { Claims } from "./claims.ts";
import { closedError } from "./errors.ts";
import { NameCounts } from "./name-counts.ts";
import { type QueuedRequest, RequestQueue } from "./queue.ts";
import type { Closing } from "./shutdown.ts";
import type { Turns } from "./turns.ts";

export class Scheduler {
  readonly #core: ClientCore;
  readonly #turns: Turns;
  readonly #claims: Claims;
  readonly #shutdown: Closing;
  readonly #cache: LockCache;
  readonly #backoff: Backoff;
  readonly #waiting: RequestQueue = new RequestQueue();
  /** The requests without `ifAvailable` that still wait: here, for a cached lock, or at the cluster. */
  readonly #waiters: Readonly<Record<LockMode, NameCounts>> = { exclusive: new NameCounts(), shared: new NameCounts() };
  #positions = 0;
  /** The number of hand-overs that wait for the end of this event-loop iteration. */
  #late = 0;
  #isOpening = false;
  #pause: Timer | undefined;
  /** Once set, no request is granted any more. */
  isClosed = false;
  #openError: ViewstampError | undefined;

  constructor(core: ClientCore, claims: Claims, cache: LockCache, shutdown: Closing) {
    this.#core = core;
    this.#turns = claims.turns;
    this.#claims = claims;
    this.#shutdown = shutdown;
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

  /**
   * Takes an idle cached lock, unless an earlier request is pending. `isLate` means that the hand-over will be
   * deferred.
   */
  take(name: string, mode: LockMode, isLate: boolean): Use | undefined {
    if (this.#waiting.first !== undefined || (this.#late > 0 && !isLate) || this.#claims.hasUnanswered)
      return undefined;
    return this.#cache.take(name, mode);
  }

  /** Adds a new request behind all others. */
  join(request: QueuedRequest): void {
    request.position = this.nextPosition();
    // Only the cluster can decide this request, so there is no reason to hold it back.
    if (request.canWait && this.#cache.isEmpty) {
      this.#begun(request);
      this.#sendOrQueue(request);
      return;
    }
    // The caller may abort the signal later in this iteration, and even a cached lock must not be granted before that.
    const isHeldBack = request.hasSignal || this.#cache.isLongIteration;
    // `ifAvailable` is judged now, because the lock may be free by the time it is delivered. This reads the clock, so
    // it must come after `isLongIteration`.
    request.isDeclined = request.isExcluded;
    if (request.canWait) this.#begun(request);
    // A request with a signal is not deferred here: it gets a lock in use one iteration later anyway, and deferring
    // would let it overtake earlier waiters. A request without a signal must be deferred, or tasks could pass a lock
    // around and never end the iteration.
    const isLateAnyway = request.hasSignal && request.findsInUse;
    const isCached = !isLateAnyway && request.names.some((name) => this.#cache.has(name));
    if (isHeldBack && (request.isDeclined || isCached)) this.#deferToIterationEnd(request);
    this.rejoin(request);
  }

  /** Queues a request again at its old position, after it lost its lock before the hand-over. */
  joinAgain(request: QueuedRequest): void {
    if (request.canWait) this.#begun(request);
    this.rejoin(request);
  }

  /** Returns a position behind all requests so far. */
  nextPosition(): number {
    return this.#positions++;
  }

  /** Whether an undecided request in the queue asks for any of these names. */
  isWanted(names: readonly string[]): boolean {
    return this.#waiting.isWanted(names);
  }

  /** Whether an earlier request that still waits conflicts with this one. */
  isBehindWaiter({ names, mode }: QueuedRequest): boolean {
    const { exclusive, shared } = this.#waiters;
    return names.some((name) => exclusive.has(name) || (mode === "exclusive" && shared.has(name)));
  }

  /** Stops counting a request that was granted or abandoned. */
  ended(request: QueuedRequest): void {
    if (!request.isCounted) return;
    request.isCounted = false;
    for (const name of request.names) this.#waiters[request.mode].remove(name);
  }

  /** Queues a request at its existing position, and advances it if possible. */
  rejoin(request: QueuedRequest): void {
    this.#turns.assertOpen();
    // A request that comes here through `turns.next` may have been aborted by a listener.
    if (request.isOver) return;
    if (this.isClosed) {
      // During a drain the iteration ends first, or a caller that retries at once would starve the callbacks.
      if (this.#shutdown.refusing.aborted) this.#turns.afterIteration(() => request.failed(closedError()));
      else request.failed(closedError());
      return;
    }
    this.#waiting.add(request);
    this.#consider(request);
  }

  leave(request: QueuedRequest): void {
    this.#waiting.remove(request);
  }

  /** Delivers a decided request whose time limit has passed, after the earlier requests that are decided too. */
  deliverNow(request: QueuedRequest): void {
    if (request.isOver) return;
    for (const one of this.#waiting.take((one) => one.isDecided && one.position <= request.position)) one.deliver();
  }

  /** Advances the queue after the cluster has answered an earlier request. */
  answered(): void {
    this.#turns.assertOpen();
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

  /**
   * Whether the request's outcome can be delivered: it is not deferred, and no earlier request is queued or unanswered.
   */
  isDue({ position, isDeferred }: QueuedRequest): boolean {
    const isFirst = (this.#waiting.first?.position ?? position) >= position;
    return isFirst && !isDeferred && !this.#claims.hasUnansweredBefore(position);
  }

  /**
   * Calls `give` in a turn: now, or at the end of the iteration if `isLate`. A deferred hand-over defers all later
   * ones, so that callbacks keep the order of grants. The uses are checked first, because the process may have been
   * paused since the grant.
   */
  handOver(isLate: boolean, uses: readonly Use[], give: () => void): void {
    const look = (): void => {
      for (const use of uses) use.checkExpiry();
      this.#turns.run(give);
    };
    if (!isLate && this.#late === 0) {
      look();
      return;
    }
    this.#late++;
    this.#turns.afterIteration(() => {
      this.#late--;
      look();
    });
  }

  /** Returns a function that tests whether any request made before this call has yet to reach the cluster. */
  backlog(): () => boolean {
    const end = this.#positions;
    const areWaiting = (): boolean => (this.#waiting.first?.position ?? end) < end;
    let haveWaited = areWaiting();
    let isUnanswered = this.#claims.backlog();
    return () => {
      if (areWaiting()) return true;
      // The requests that were queued have been sent since, so their commands count too.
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
    const session = this.#turns.session?.id;
    if (session !== undefined && !this.isClosed && this.#waiting.first === undefined) request.claim(session);
    // A session that has run out ends first, or its listeners' `ifAvailable` requests would wait behind this one.
    else this.#turns.next(() => this.rejoin(request));
  }

  #deferToIterationEnd(request: QueuedRequest): void {
    request.isDeferred = true;
    this.#turns.afterIteration(() => {
      request.isDeferred = false;
      this.#turns.run(() => this.answered());
    });
  }

  /**
   * Advances one queued request. A request that the cache cannot serve goes to the cluster. Any other joins its cached
   * lock once all earlier claims have a reply; a revocation before that means that another client asked first. A
   * decided request is delivered when it is due.
   */
  #consider(request: QueuedRequest): void {
    if (!request.isDecided) {
      const session = this.#turns.session?.id;
      if (session === undefined) {
        this.#turns.after(() => this.#openSession());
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

  /**
   * Sends a request to the cluster. Its locks leave the cache, so earlier requests for any of those locks are sent
   * first. The same applies in turn to their locks.
   */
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

  /** Reconsiders all queued requests after an attempt to open a session. */
  #advance(): void {
    this.#turns.run(() => {
      for (const request of this.#waiting.take(() => true)) this.rejoin(request);
    });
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

  /** Tries to open a session again after a back-off, because only a request's own `timeoutMs` limits its wait. */
  #openLater(): void {
    this.#backoff.tried();
    this.#pause = this.#core.environment.setTimer(this.#backoff.delay(), () => {
      this.#isOpening = false;
      this.#advance();
    });
  }

  #failAll(error: unknown): void {
    this.#turns.run(() => {
      for (const request of this.#waiting.take(() => true)) request.failed(error);
    });
  }
}
