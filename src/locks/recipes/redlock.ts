/**
 * The locks of a cluster in the shape of redlock 5: for programs that move over from Redis with as few changes as can be.
 * @module
 */
import { MAX_TIMEOUT_MS, refuseUnknown } from "../../client/options.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { type CheckedController, checkedController } from "../client/checked-signal.ts";
import { whenReturned } from "../client/client.ts";
import { stolenError, titled } from "../client/errors.ts";
import { robbedOf } from "../client/held.ts";
import { showFacts } from "../client/shown.ts";
import type { AcquiredLocks } from "../client/types.ts";
import { ClusterLocks, environmentOf } from "../cluster-locks.ts";
import { MAX_GROUP } from "../machine/words.ts";

/** How long to wait for a lock, as redlock says it. Times are milliseconds. */
export interface RedlockSettings {
  /** A lock is waited for `retryCount * retryDelay` milliseconds; -1 or `Infinity`: for ever. Default 10. */
  readonly retryCount?: number;
  /** Default 200. Nothing is polled: the lock comes as soon as it is free. */
  readonly retryDelay?: number;
  /** Without effect: there are no retries to spread. */
  readonly retryJitter?: number;
  /** Without effect: the client reckons with drift by itself. */
  readonly driftFactor?: number;
  /** Without effect: `using` holds the locks for as long as its routine runs. */
  readonly automaticExtensionThreshold?: number;
}

/** Told to the routine of `using`. */
export interface RedlockAbortSignal extends AbortSignal {
  /** Why it is aborted. */
  error?: Error;
}

/** What came of an attempt, as redlock says it; the whole cluster is one member. */
export interface ExecutionStats {
  /** 1. */
  readonly membershipSize: number;
  /** 1. */
  readonly quorumSize: number;
  /** Nobody: it failed. */
  readonly votesFor: ReadonlySet<unknown>;
  /** The cluster, and why. */
  readonly votesAgainst: ReadonlyMap<unknown, Error>;
}

/** A lock could not be had, or is not held any more. `code` and `cause` say why. */
export class ExecutionError extends ViewstampError {
  /** `"ExecutionError"`, also in minified code. */
  override readonly name: string = "ExecutionError";

  /** For programs that look for a `ResourceLockedError` among the votes, as redlock has them: one attempt, or none if nobody was asked. */
  get attempts(): readonly Promise<ExecutionStats>[] {
    const { cause } = this;
    if (!(cause instanceof Error)) return [];
    const votesAgainst = new Map<unknown, Error>([["cluster", cause]]);
    return [Promise.resolve({ membershipSize: 1, quorumSize: 1, votesFor: new Set(), votesAgainst })];
  }
}

/** The cause of an `ExecutionError`: others held the resource for as long as it was waited for. */
export class ResourceLockedError extends ViewstampError {
  /** `"ResourceLockedError"`, also in minified code. */
  override readonly name: string = "ResourceLockedError";
}

/** What `using` runs. */
export type RedlockRoutine<T> = (signal: RedlockAbortSignal, lock: RedlockLock) => Promise<T> | T;

/** So long the cluster may take to say whether a lock is free. */
const TRY_MS = 3000;
/** Who waits for so long is told in time also from far away, and stands in line at once. */
const LONG_MS = 1000;
const SETTINGS: readonly string[] = [
  "retryCount",
  "retryDelay",
  "retryJitter",
  "driftFactor",
  "automaticExtensionThreshold",
];

interface Listener {
  readonly listener: (error: Error) => void;
  readonly isOnce: boolean;
}

/** What a lock needs of whoever made it. */
interface RedlockHost {
  readonly environment: Environment;
  /** Resolves when others can have this resource, not only through this client. */
  returned(resource: string): Promise<void>;
  /** Takes why a lock was lost, or could not be had. */
  told(error: Error): void;
}

/** Locks on one or several resources. It is lost when its duration has passed, and when the client's session ends. */
export class RedlockLock {
  static {
    showFacts(RedlockLock, ({ resources, tokens }) => ({
      resources,
      tokens: Object.fromEntries([...tokens].map(([name, token]) => [name, String(token)])),
    }));
  }

  /** As they were asked for, each once. */
  readonly resources: readonly string[];
  /** The fencing token of each resource: let it refuse smaller ones. */
  readonly tokens: ReadonlyMap<string, bigint>;
  readonly #host: RedlockHost;
  readonly #held: AcquiredLocks;
  readonly #controller: CheckedController = checkedController(() => this.#lookAtClock());
  #expiresAt: number;
  #timer: Timer | undefined;
  #end: Error | "released" | undefined;

  /** Of locks that are held; made by `Redlock`. */
  constructor(host: RedlockHost, held: AcquiredLocks, durationMs: number) {
    this.resources = held.names;
    this.tokens = new Map(held.locks.map(({ name, token }) => [name, token]));
    this.#host = host;
    this.#held = held;
    this.#expiresAt = host.environment.now() + durationMs;
    const { signal } = held;
    const lose = (): void => this.#lose(signal.reason);
    signal.addEventListener("abort", lose, { once: true });
    if (signal.aborted) lose();
    if (this.#end === undefined && durationMs !== Number.POSITIVE_INFINITY) this.#arm();
  }

  /**
   * When the lock ends unless it is extended, in milliseconds since 1970; 0 once it is lost or released. In `using` it is
   * `Infinity`: there the lock lasts while the routine runs.
   */
  get expiration(): number {
    this.#lookAtClock();
    if (this.#end !== undefined) return 0;
    const { environment } = this.#host;
    return Math.floor(environment.wallNow() + this.#expiresAt - environment.now());
  }

  /** Aborted when the lock is lost before it was released, its duration's end included. */
  get signal(): AbortSignal {
    this.#lookAtClock();
    return this.#controller.signal;
  }

  /**
   * Lets the lock last for `durationMs` from now; gives this lock. No message is sent. In `using` it lasts anyway.
   * @throws {ExecutionError} if it is lost or released
   * @throws {ViewstampError} `InvalidOptions`
   */
  async extend(durationMs: number): Promise<RedlockLock> {
    checkDuration(durationMs);
    this.assertHeld();
    // In `using` it lasts for longer than that.
    if (this.#expiresAt === Number.POSITIVE_INFINITY) return this;
    this.#expiresAt = this.#host.environment.now() + durationMs;
    this.#arm();
    return this;
  }

  /**
   * Looks at the clock itself.
   * @throws {ExecutionError} unless all resources are surely held at this moment
   */
  assertHeld(): void {
    this.#lookAtClock();
    if (this.#end === "released") throw new ExecutionError("LockLost", "the lock is not held: it was released");
    if (this.#end !== undefined) throw this.#end;
  }

  /**
   * Gives all resources back; resolves once others can have them, also if this process ends then. Releasing again does nothing.
   * @throws {ExecutionError} if it was lost before
   */
  async release(): Promise<void> {
    this.#lookAtClock();
    if (this.#end === "released") return;
    if (this.#end !== undefined) throw this.#end;
    this.#end = "released";
    await this.#giveBack().catch((error: unknown) => {
      throw asExecutionError(error);
    });
    const robbed = robbedOf(this.#held);
    if (robbed === undefined) return;
    this.#end = asExecutionError(stolenError(robbed));
    throw this.#end;
  }

  /** A timer may not have had its turn yet. */
  #lookAtClock(): void {
    if (this.#end !== undefined) return;
    if (this.#host.environment.now() >= this.#expiresAt) this.#expire();
    else if (this.#held.signal.aborted) this.#lose(this.#held.signal.reason);
  }

  #arm(): void {
    const { environment } = this.#host;
    this.#timer?.cancel();
    // Redlock's durations may be longer than a timer can wait: it is set anew then.
    const ms = Math.min(MAX_TIMEOUT_MS, Math.max(0, this.#expiresAt - environment.now()));
    this.#timer = environment.setTimer(ms, () => {
      if (this.#end !== undefined) return;
      if (environment.now() >= this.#expiresAt) this.#expire();
      else this.#arm();
    });
  }

  #expire(): void {
    this.#lose(
      new ExecutionError("LockLost", "the lock's duration has passed; extend it in time, or have `using` do so"),
    );
  }

  /** Whoever works under it hears of its end before it is given back. */
  #lose(reason: unknown): void {
    if (this.#end !== undefined) return;
    const error = asExecutionError(reason);
    this.#end = error;
    this.#controller.abort(error);
    try {
      this.#host.told(error);
    } finally {
      this.#giveBack().catch(() => {});
    }
  }

  async #giveBack(): Promise<void> {
    this.#timer?.cancel();
    await this.#held.release();
    // Programs that come from Redis may end now without a word: nobody could ask them for what they keep.
    await Promise.all(this.resources.map((resource) => this.#host.returned(resource)));
  }
}

/**
 * `using`, `acquire`, `extend` and `release` as redlock has them, over the locks of a cluster. Several resources (at most
 * 64) are granted in one step: whoever waits for them holds none of them meanwhile, so there is no deadlock, in whatever
 * order programs name them, as long as nobody asks for more while holding some.
 *
 * A duration is counted by this client: when it has passed the lock is given back. A client that dies or is cut off keeps
 * its locks until its session ends (`sessionTtlMs`), whatever their duration. `using` extends by itself: its locks are held
 * while the routine runs, and are lost only with the session or by a steal.
 *
 * @example
 * ```ts
 * const redlock = new Redlock(await connectLocks({ cluster: ["ws://127.0.0.1:7001"] }));
 * await redlock.using(["invoice/42", "customer/7"], 5_000, async (signal, lock) => {
 *   await save(row, { fence: lock.tokens.get("invoice/42") ?? 0n, signal });
 * });
 * ```
 */
export class Redlock {
  readonly #locks: ClusterLocks;
  readonly #host: RedlockHost;
  readonly #settings: RedlockSettings;
  #listeners: readonly Listener[] = [];

  /**
   * On a connected lock client, which stays the caller's to close.
   * @throws {ViewstampError} `InvalidOptions`
   */
  constructor(locks: ClusterLocks, settings: RedlockSettings = {}) {
    if (!(locks instanceof ClusterLocks))
      throw invalid(
        "Redlock takes what connectLocks gave, in place of Redis clients: new Redlock(await connectLocks(…))",
      );
    readWait(settings);
    this.#locks = locks;
    this.#settings = settings;
    this.#host = {
      environment: environmentOf(locks),
      returned: (resource) => whenReturned(locks, resource),
      told: (error) => {
        const told = this.#listeners;
        this.#listeners = told.filter(({ isOnce }) => !isOnce);
        for (const { listener } of told) listener(error);
      },
    };
  }

  /**
   * Tells of each lock that could not be had, with a `ResourceLockedError` if others held it, and of each that is lost before it was
   * released. Without listeners nothing is thrown.
   */
  on(event: "error", listener: (error: Error) => void): this {
    return this.#add(event, { listener, isOnce: false });
  }

  /** The same, for the first of them. */
  once(event: "error", listener: (error: Error) => void): this {
    return this.#add(event, { listener, isOnce: true });
  }

  /** Takes a listener back. */
  off(event: "error", listener: (error: Error) => void): this {
    const last = event === "error" ? this.#listeners.findLastIndex((one) => one.listener === listener) : -1;
    this.#listeners = this.#listeners.filter((_, at) => at !== last);
    return this;
  }

  /**
   * Takes all resources.
   *
   * @example
   * ```ts
   * const lock = await redlock.acquire(["invoice/42"], 5_000);
   * await lock.release();
   * ```
   *
   * @throws {ExecutionError} if they could not be had in time: its cause is a `ResourceLockedError` if others held one
   * @throws {ViewstampError} `InvalidOptions`
   * @throws {DOMException} `NotSupportedError` for names beginning with "-"
   */
  acquire(resources: readonly string[], durationMs: number, settings: RedlockSettings = {}): Promise<RedlockLock> {
    return this.#acquire(resources, durationMs, settings, false);
  }

  /** The same as `lock.release()`. Settings are without effect: they are about retries. @throws {ExecutionError} */
  release(lock: RedlockLock, _settings?: RedlockSettings): Promise<void> {
    return lock.release();
  }

  /** The same as `lock.extend(durationMs)`. Settings are without effect: they are about retries. @throws {ExecutionError} */
  extend(lock: RedlockLock, durationMs: number, _settings?: RedlockSettings): Promise<RedlockLock> {
    return lock.extend(durationMs);
  }

  /**
   * Runs the routine while it holds all resources; its result is the routine's. The signal aborts when they are lost. The
   * routine is waited for all the same, so have it watch the signal.
   *
   * @throws what the routine throws, else as `acquire`
   * @throws {ExecutionError} if the resources were lost before the routine was done
   */
  async using<T>(resources: readonly string[], durationMs: number, routine: RedlockRoutine<T>): Promise<T>;
  /** The same, with settings. */
  async using<T>(
    resources: readonly string[],
    durationMs: number,
    settings: RedlockSettings,
    routine: RedlockRoutine<T>,
  ): Promise<T>;
  async using<T>(
    resources: readonly string[],
    durationMs: number,
    ...[first, second]: readonly (RedlockSettings | RedlockRoutine<T> | undefined)[]
  ): Promise<T> {
    const routine = second ?? first;
    const settings = typeof first === "object" ? first : {};
    if (typeof routine !== "function") throw new TypeError("the routine must be a function");
    const lock = await this.#acquire(resources, durationMs, settings, true);
    const signal: RedlockAbortSignal = lock.signal;
    const explain = (): void => {
      signal.error = signal.reason as Error;
    };
    signal.addEventListener("abort", explain);
    if (signal.aborted) explain();
    let result: T;
    try {
      result = await routine(signal, lock);
    } catch (error) {
      await lock.release().catch(() => {});
      throw error;
    }
    await lock.release();
    return result;
  }

  /** Closes the lock client: what is held is lost. */
  quit(): Promise<void> {
    return this.#locks.close();
  }

  #add(event: string, listener: Listener): this {
    if (event === "error") this.#listeners = [...this.#listeners, listener];
    return this;
  }

  async #acquire(
    resources: readonly string[],
    durationMs: number,
    settings: RedlockSettings,
    lasts: boolean,
  ): Promise<RedlockLock> {
    checkResources(resources);
    checkDuration(durationMs);
    const waitMs = readWait({ ...settings }, this.#settings);
    const held = await this.#takeAll(resources, waitMs).catch((error: unknown) => {
      const failure = asExecutionError(error);
      this.#host.told(failure.cause instanceof ResourceLockedError ? failure.cause : failure);
      throw failure;
    });
    const lock = new RedlockLock(this.#host, held, lasts ? Number.POSITIVE_INFINITY : durationMs);
    // It may be lost again already.
    lock.assertHeld();
    return lock;
  }

  async #takeAll(names: readonly string[], waitMs: number): Promise<AcquiredLocks> {
    if (waitMs === Number.POSITIVE_INFINITY) return this.#locks.acquireAll(names);
    if (waitMs >= LONG_MS) return this.#locks.acquireAll(names, { timeoutMs: Math.min(MAX_TIMEOUT_MS, waitMs) });
    // So little time may not do for an answer. With none at all it is still tried once, as redlock does.
    const { environment } = this.#host;
    const end = environment.now() + waitMs;
    const free = await this.#locks.acquireAll(names, { ifAvailable: true, timeoutMs: TRY_MS });
    const timeoutMs = end - environment.now();
    if (free !== null) return free;
    if (timeoutMs > 0) return this.#locks.acquireAll(names, { timeoutMs });
    throw new ViewstampError("Timeout", `${titled(names)} is held by others`);
  }
}

/** @throws {ViewstampError} `InvalidOptions` */
function checkResources(resources: readonly string[]): void {
  const isList = Array.isArray(resources) && resources.length > 0;
  if (!isList || !resources.every((name) => typeof name === "string")) {
    throw invalid("resources must be a list of at least one name");
  }
  if (new Set(resources).size > MAX_GROUP) throw invalid(`at most ${MAX_GROUP} resources can be held together`);
}

function checkDuration(durationMs: number): void {
  if (!(Number.isFinite(durationMs) && durationMs > 0)) {
    throw invalid(`a duration must be a number above 0, not ${String(durationMs)}`);
  }
}

/** What is not set counts as it usually does. */
function readWait(settings: RedlockSettings, usual: RedlockSettings = {}): number {
  refuseUnknown(settings, SETTINGS, "Redlock");
  const { retryCount = usual.retryCount ?? 10, retryDelay = usual.retryDelay ?? 200 } = settings;
  const isEndless = retryCount === -1 || retryCount === Number.POSITIVE_INFINITY;
  if (!isEndless && !(Number.isInteger(retryCount) && retryCount >= 0)) {
    throw invalid(`retryCount must be a whole number of at least -1, not ${String(retryCount)}`);
  }
  if (typeof retryDelay !== "number" || !(retryDelay >= 0 && retryDelay <= MAX_TIMEOUT_MS)) {
    throw invalid(`retryDelay must be a number from 0 to ${MAX_TIMEOUT_MS}, not ${String(retryDelay)}`);
  }
  return isEndless ? Number.POSITIVE_INFINITY : retryCount * retryDelay;
}

function asExecutionError(error: unknown): Error {
  // Stolen in the moment of the grant.
  if (error instanceof DOMException && error.name === "AbortError") {
    return new ExecutionError("LockLost", error.message, { cause: error });
  }
  if (!(error instanceof ViewstampError) || error instanceof ExecutionError) return error as Error;
  const isLocked = error.code === "Timeout" && error.cause === undefined;
  const cause = isLocked ? new ResourceLockedError("Timeout", error.message, { cause: error }) : error;
  return new ExecutionError(error.code, error.message, { cause, data: error.data });
}

function invalid(message: string): ViewstampError {
  return new ViewstampError("InvalidOptions", message);
}
