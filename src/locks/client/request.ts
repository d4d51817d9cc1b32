/**
 * One request for a lock, from the call until it is granted or given up. It outlives sessions; its claims do not.
 * @module
 */
import { offAbort, onAbort } from "../../client/aborts.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import type { CacheEntry, Claim, LocalWaiter, Use } from "./claim.ts";
import type { Claims } from "./claims.ts";
import { closedError, describeLocks, isOfEndedSession, isStolen } from "./errors.ts";
import type { CommonOptions, LockSpec } from "./options.ts";
import type { QueuedRequest } from "./queue.ts";
import type { Scheduler } from "./scheduler.ts";

/** How a request ends: one of the two is called, once. */
export interface Outcome<Given = Use> {
  /** `undefined`: not available. */
  granted(given: Given | undefined): void;
  failed(error: unknown): void;
  /** It calls back, which the standard does in a task of its own; else nothing comes between the grant and its holder. */
  readonly isCallback: boolean;
}

/** What a request has been granted, and how it is handed over. */
interface Grant {
  readonly uses: readonly Use[];
  readonly give: () => void;
}

/** Where requests stand. */
export interface RequestContext {
  readonly environment: Environment;
  readonly scheduler: Scheduler;
  readonly cache: LockCache;
  readonly claims: Claims;
}

/** What stands in a client's line: a request for one lock, or for several at once. */
export abstract class ScheduledRequest implements QueuedRequest {
  /** Among this client's requests, in the order they were made; given by the line. */
  position = 0;
  /** Where it stood before it was let in to a kept lock. */
  protected formerPosition: number | undefined;
  /** It was made in this turn, and gets no kept lock before its end. */
  isDeferred = false;
  /** It does not wait, and cannot have what it asks for: it is told so in its turn. */
  isDeclined = false;
  /** Whether the line counts it among the requests that an `ifAvailable` request must not pass. */
  isCounted = false;
  protected readonly context: RequestContext;
  readonly #options: CommonOptions;
  readonly #isCallback: boolean;
  readonly #since: number;
  #timer: Timer | undefined;
  /** Granted, and not handed over yet. */
  #grant: Grant | undefined;
  /** On its way to its holder, or given up. While a loss is being told, a listener may end a request that is about to be moved. */
  #isOver = false;

  /** `since`: by `environment.now()`. */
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

  /** Its session ended before it was told of its lock: it has had nothing, and waits on, from where it stood. */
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

  /** Whatever may end the wait. */
  #watch(): void {
    const { signal, timeoutMs } = this.#options;
    if (signal !== undefined) onAbort(signal, this.#aborted);
    if (timeoutMs === undefined) return;
    const left = Math.max(0, timeoutMs - this.ageMs);
    this.#timer = this.context.environment.setTimer(left, () => this.#timedOut(timeoutMs));
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** It is known what it comes to, and it is to be told in its turn. */
  get isDecided(): boolean {
    return this.#grant !== undefined || this.isDeclined;
  }

  /** It waits for as long as it takes, or robs: whoever comes after it finds the lock in use, or somebody in line. */
  get canWait(): boolean {
    return this.how !== "ifAvailable";
  }

  /** Whether it does not wait, and what it asks for is in use here, or waited for. */
  get isExcluded(): boolean {
    return !this.canWait && (this.findsInUse || this.context.scheduler.isBehindWaiter(this));
  }

  /** Whether somebody here uses what it asks for. */
  get findsInUse(): boolean {
    return this.names.some((name) => this.context.cache.isInUse(name, this.#options.mode));
  }

  get mode(): CommonOptions["mode"] {
    return this.#options.mode;
  }

  /** Whoever made it may take it back. */
  get hasSignal(): boolean {
    return this.#options.signal !== undefined;
  }

  /** What it asks for. */
  abstract get names(): readonly string[];
  /** What it does when it cannot have that at once. */
  protected abstract get how(): LockSpec["how"];
  /** Whether kept locks are there for it. If not, none of what it asks for is in service here afterwards. */
  abstract isDecidedHere(): boolean;
  /** Its turn has come, and kept locks are there for it. */
  abstract decideHere(): void;
  /** Its turn has come: it stands in line at the cluster now. */
  abstract claim(session: SessionId): void;
  abstract failed(error: unknown): void;
  /** It waits nowhere any more. */
  protected abstract letGo(): void;
  /** Tells whoever made it that he cannot have what he asks for. */
  protected abstract reportUnavailable(): void;

  unavailable(): void {
    this.isDeclined = true;
    this.#deliverInOrder();
  }

  /** Its turn has come to be told what was decided. */
  deliver(): void {
    if (this.#grant !== undefined) {
      this.#handOver(this.#grant);
      return;
    }
    this.settle();
    const { scheduler } = this.context;
    scheduler.handOver(this.#isCallback, [], () =>
      scheduler.isClosed ? this.failed(closedError()) : this.reportUnavailable(),
    );
  }

  /** For how long it has waited. */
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

  /** It is granted: `give` hands over. */
  protected grant(uses: readonly Use[], give: () => void): void {
    this.#grant = { uses, give };
    this.#deliverInOrder();
  }

  #deliverInOrder(): void {
    const { scheduler } = this.context;
    if (scheduler.isDue(this)) {
      this.deliver();
      return;
    }
    // Whoever was robbed meanwhile has had it in his turn.
    for (const use of this.#grant?.uses ?? []) use.onLoss((loss) => isStolen(loss) || this.#requestAgain());
    scheduler.rejoin(this);
  }

  /** The session ended before it was told of its lock: it has had nothing, and waits on. */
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
   * A signal counts until the lock is handed over, which in the standard is never in the turn of the grant: whoever gives a
   * lock back, or has it together with this request, may abort it in that turn.
   */
  #handOver({ uses, give }: Grant): void {
    const { signal, maxHoldMs } = this.#options;
    this.settle();
    if (signal?.aborted === true) {
      // The abort is being told, and whoever was told before this request has given the lock back.
      this.#aborted();
      return;
    }
    if (signal !== undefined) onAbort(signal, this.#aborted);
    this.context.scheduler.handOver(this.#isCallback || signal !== undefined, uses, () => {
      if (this.#grant === undefined) return;
      this.#grant = undefined;
      this.settle();
      if (this.#isCallback && uses.some(({ loss }) => isOfEndedSession(loss))) return this.waitAgain();
      if (maxHoldMs !== undefined) for (const use of uses) use.limit(maxHoldMs);
      give();
    });
  }

  readonly #aborted = (): void => this.#abandon(this.#options.signal?.reason);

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
    // It may be in more than one: sending a claim can be what finds that the session is over.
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
    if (this.isOver) return;
    this.#claim = this.context.claims.open(session, this.spec, this.ageMs, this);
  }

  granted(use: Use): void {
    this.grant([use], () => this.#outcome.granted(use));
  }

  /** What was asked for before the use ended, and is free, comes first; but nobody who stands behind it for the same lock. */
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
