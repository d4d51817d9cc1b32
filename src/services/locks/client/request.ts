/**
 * A request for a lock, from the call until it is granted or abandoned. A request outlives sessions, and makes a new
 * claim in each.
 * @module
 */
import { offAbort, onAbort } from "../../../kernel/client/aborts.ts";
import { peekAborted } from "../../../kernel/client/checked-signal.ts";
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { STEAL_TIMEOUT_MS } from "../machine/steal-timeout.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import type { CacheEntry, Claim, LocalWaiter, Use } from "./claim.ts";
import type { Claims } from "./claims.ts";
import { closedError, describeLocks, isOfEndedSession, isStolen } from "./errors.ts";
import type { CommonOptions, LockSpec } from "./options.ts";
import type { QueuedRequest } from "./queue.ts";
import type { Scheduler } from "./scheduler.ts";
import { cacheWaitMs } from "./steal.ts";
import type { Turns } from "./turns.ts";

/** Exactly one of `granted` and `failed` is called. */
export interface Outcome<Given = Use> {
  /** Receives `undefined` if an `ifAvailable` request finds the lock taken. */
  granted(given: Given | undefined): void;
  failed(error: unknown): void;
  /**
   * Whether the request has a callback, which the standard runs in a separate task. Other requests get their lock at
   * once.
   */
  readonly isCallback: boolean;
}

/** The uses that a request was granted, and the function that hands them over. */
interface Grant {
  readonly uses: readonly Use[];
  readonly give: () => void;
}

/** The parts of the lock client that a request works with. */
export interface RequestContext {
  readonly environment: Environment;
  readonly turns: Turns;
  readonly scheduler: Scheduler;
  readonly cache: LockCache;
  readonly claims: Claims;
}

/** The common part of requests for one lock and for several. */
export abstract class ScheduledRequest implements QueuedRequest {
  /** The position among this client's requests. The scheduler assigns it. */
  position = 0;
  /**
   * The position before `grantedAfterWait` changed it. The request returns there if its session ends before the
   * hand-over.
   */
  protected formerPosition: number | undefined;
  /** Whether the request must wait for the end of this event-loop iteration before it gets a cached lock. */
  isDeferred = false;
  /** Whether this is an `ifAvailable` request that gets no lock. */
  isDeclined = false;
  /** Whether the scheduler counts this request among those that an `ifAvailable` request must not overtake. */
  isCounted = false;
  protected readonly context: RequestContext;
  readonly #options: CommonOptions;
  readonly #isCallback: boolean;
  readonly #since: number;
  #timer: Timer | undefined;
  /** Set between the grant and the hand-over. */
  #grant: Grant | undefined;
  /** Set at the hand-over, or when the request is abandoned. */
  #isOver = false;

  /** `since` is the time of the call, by `environment.now()`. */
  constructor(
    options: CommonOptions,
    context: RequestContext,
    isCallback: boolean,
    since: number = context.environment.now(),
  ) {
    this.context = context;
    this.#options = options;
    this.#isCallback = isCallback;
    this.#since = since;
    this.#watch();
  }

  /** Queues the request again at its old position, because its session ended during the hand-over. */
  waitAgain(): void {
    this.#isOver = false;
    this.#goBack();
    this.#watch();
    this.context.scheduler.joinAgain(this);
  }

  #goBack(): void {
    this.position = this.formerPosition ?? this.position;
    this.formerPosition = undefined;
  }

  /** Starts watching the signal and the time limit. */
  #watch(): void {
    const { signal, timeoutMs } = this.#options;
    if (signal !== undefined) onAbort(signal, this.#aborted);
    if (timeoutMs === undefined) return;
    const left = Math.max(0, timeoutMs - this.ageMs);
    const { environment, turns } = this.context;
    this.#timer = environment.setTimer(left, () => turns.run(() => this.#timedOut(timeoutMs)));
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether the outcome is known and only waits to be delivered in order. */
  get isDecided(): boolean {
    return this.#grant !== undefined || this.isDeclined;
  }

  /** Whether the request waits or steals. A later `ifAvailable` request then finds the lock taken or awaited. */
  get canWait(): boolean {
    return this.how !== "ifAvailable";
  }

  /** Whether this is an `ifAvailable` request for a lock that this client already uses or waits for. */
  get isExcluded(): boolean {
    return !this.canWait && (this.findsInUse || this.context.scheduler.isBehindWaiter(this));
  }

  /** Whether this client uses one of the requested locks from its cache, in a conflicting mode. */
  get findsInUse(): boolean {
    return this.names.some((name) => this.context.cache.isInUse(name, this.#options.mode));
  }

  get mode(): CommonOptions["mode"] {
    return this.#options.mode;
  }

  get hasSignal(): boolean {
    return this.#options.signal !== undefined;
  }

  abstract get names(): readonly string[];
  /** What the request does if its locks are not free. */
  protected abstract get how(): LockSpec["how"];
  /** Whether the cache can serve the request. If not, the requested locks are withdrawn from the cache. */
  abstract isDecidedHere(): boolean;
  /** Lets the cache serve the request. */
  abstract decideHere(): void;
  /** Sends the request to the cluster. */
  abstract claim(session: SessionId): void;
  abstract failed(error: unknown): void;
  /** Stops waiting, both in the cache and at the cluster. */
  protected abstract letGo(): void;
  /** Gives the caller of an `ifAvailable` request its `null`. */
  protected abstract reportUnavailable(): void;

  unavailable(): void {
    this.isDeclined = true;
    this.#deliverInOrder();
  }

  /** Delivers the outcome to the caller. */
  deliver(): void {
    const { scheduler, turns } = this.context;
    if (this.#grant !== undefined) {
      // An earlier delivery in this turn may have found that the session has run out.
      const isLost = turns.hasFoundNoSession && !this.#grant.uses.every(({ loss }) => loss && isStolen(loss));
      if (isLost) this.#requestAgain();
      else this.#handOver(this.#grant);
      return;
    }
    this.settle();
    scheduler.handOver(this.#isCallback, [], () =>
      scheduler.isClosed ? this.failed(closedError()) : this.reportUnavailable(),
    );
  }

  /** How long the request has waited. */
  get ageMs(): number {
    return Math.max(0, this.context.environment.now() - this.#since);
  }

  protected settle(): void {
    this.#isOver = true;
    this.context.scheduler.ended(this);
    this.#timer?.cancel();
    const { signal } = this.#options;
    if (signal !== undefined) offAbort(signal, this.#aborted);
  }

  /** Records the grant. `give` hands the uses over when earlier requests have been delivered. */
  protected grant(uses: readonly Use[], give: () => void): void {
    this.#grant = { uses, give };
    this.#deliverInOrder();
  }

  #deliverInOrder(): void {
    const { scheduler, turns } = this.context;
    if (scheduler.isDue(this)) {
      this.deliver();
      return;
    }
    // A lock that is stolen meanwhile is still delivered, because the request did hold it. After any other loss it is
    // requested again.
    for (const use of this.#grant?.uses ?? [])
      use.onLoss((loss) => isStolen(loss) || turns.run(() => this.#requestAgain()));
    scheduler.rejoin(this);
  }

  /** Queues the request again at its old position, because its session ended before the grant was delivered. */
  #requestAgain(): void {
    if (this.#isOver || this.#grant === undefined) return;
    const { scheduler } = this.context;
    scheduler.leave(this);
    const { uses } = this.#grant;
    this.#grant = undefined;
    this.#goBack();
    releaseAll(uses);
    scheduler.rejoin(this);
  }

  /**
   * The signal applies until the hand-over. As in the standard, a request with a signal is never handed over in the
   * iteration of its grant, so the previous holder or a fellow shared holder can still abort it.
   */
  #handOver({ uses, give }: Grant): void {
    const { signal, maxHoldMs } = this.#options;
    this.settle();
    if (signal !== undefined && peekAborted(signal)) {
      // The signal has aborted and is still notifying its listeners. An earlier listener has released the lock, which
      // caused this grant.
      this.#aborted();
      return;
    }
    if (signal !== undefined) {
      onAbort(signal, this.#aborted);
      // The signal of a lock or a job checks the clock when it is read, and may abort then.
      this.context.turns.after(() => void signal.aborted);
    }
    this.context.scheduler.handOver(this.#isCallback || signal !== undefined, uses, () => {
      if (this.#grant === undefined) return;
      this.#grant = undefined;
      this.settle();
      if (this.#isCallback && uses.some(({ loss }) => isOfEndedSession(loss))) return this.waitAgain();
      if (maxHoldMs !== undefined) for (const use of uses) use.limit(maxHoldMs);
      give();
    });
  }

  readonly #aborted = (): void => this.context.turns.run(() => this.#abandon(this.#options.signal?.reason));

  #timedOut(timeoutMs: number): void {
    if (this.isDecided) {
      this.context.scheduler.deliverNow(this);
      if (this.#isOver) return;
    }
    const cause = this.context.scheduler.causeOf(this);
    const because = cause === undefined ? "" : `: ${cause.message}`;
    const why = `${describeLocks(this.names)} was not granted within ${Math.round(timeoutMs)} ms${because}`;
    this.#abandon(new ViewstampError("Timeout", why, cause === undefined ? {} : { cause }));
  }

  #abandon(reason: unknown): void {
    this.settle();
    this.context.scheduler.leave(this);
    this.letGo();
    const { uses = [] } = this.#grant ?? {};
    this.#grant = undefined;
    releaseAll(uses);
    this.failed(reason);
  }
}

export function releaseAll(uses: readonly (Use | undefined)[]): void {
  for (const use of uses) if (use !== undefined) void use.release().catch(() => {});
}

/** A request for one lock. */
export class LockRequest extends ScheduledRequest implements LocalWaiter {
  readonly spec: LockSpec;
  readonly names: readonly string[];
  cacheEntry: CacheEntry | undefined;
  readonly #outcome: Outcome;
  #claim: Claim | undefined;
  #hurry: Timer | undefined;

  constructor(spec: LockSpec, context: RequestContext, outcome: Outcome, since?: number) {
    super(spec, context, outcome.isCallback, since);
    this.spec = spec;
    this.names = [spec.name];
    this.#outcome = outcome;
  }

  protected get how(): LockSpec["how"] {
    return this.spec.how;
  }

  isDecidedHere(): boolean {
    return this.context.cache.decides(this.spec);
  }

  decideHere(): void {
    this.context.cache.join(this);
  }

  claim(session: SessionId): void {
    const { claims, environment, turns } = this.context;
    const claim = (this.#claim = claims.open(session, this.spec, this.ageMs, this));
    if (this.spec.how !== "steal") return;
    this.#hurry?.cancel();
    const waitMs = cacheWaitMs(this.spec.timeoutMs, this.ageMs);
    if (waitMs < STEAL_TIMEOUT_MS)
      this.#hurry = environment.setTimer(waitMs, () => turns.run(() => claims.hurry(claim)));
  }

  protected override settle(): void {
    super.settle();
    this.#hurry?.cancel();
  }

  granted(use: Use): void {
    this.grant([use], () => this.#outcome.granted(use));
  }

  /**
   * Moves this request behind those that were made while it waited, because their locks were free first. It stays ahead
   * of any request for the same lock.
   */
  grantedAfterWait(use: Use): void {
    const { scheduler } = this.context;
    this.formerPosition = this.position;
    if (!scheduler.isWanted(this.names)) this.position = scheduler.nextPosition();
    this.granted(use);
  }

  failed(error: unknown): void {
    this.settle();
    this.#outcome.failed(error);
  }

  again(): void {
    this.#claim = undefined;
    this.context.scheduler.rejoin(this);
  }

  protected reportUnavailable(): void {
    this.#outcome.granted(undefined);
  }

  protected letGo(): void {
    const { cache, claims } = this.context;
    cache.leave(this);
    if (this.#claim !== undefined) claims.letGo(this.#claim);
  }
}
