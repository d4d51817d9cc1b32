/**
 * An adapter with the API of redlock 4 and 5, for programs that migrate from Redis.
 * @module
 */

import { type CheckedController, checkedController } from "../../../kernel/client/checked-signal.ts";
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import {
  checkNumber,
  checkOption,
  invalidOption,
  MAX_TIMEOUT_MS,
  refuseUnknown,
  shownValue,
} from "../../../kernel/protocol/option-checks.ts";
import { whenReturned } from "../client/client.ts";
import { describeLocks, stolenError } from "../client/errors.ts";
import { type HeldLocks, stolenNameOf } from "../client/held-locks.ts";
import { showFields } from "../client/inspect.ts";
import type { AcquiredLocks } from "../client/types.ts";
import { ClusterLocks, environmentOf } from "../cluster-locks.ts";
import { MAX_GROUP } from "../machine/messages.ts";

/** Redlock's settings. Times are in milliseconds. */
export interface RedlockSettings {
  /** A request waits for `retryCount * retryDelay` milliseconds. -1 or `Infinity` means no limit. Default 10. */
  readonly retryCount?: number;
  /** Default 200. There is no polling: the lock is granted as soon as it is free. */
  readonly retryDelay?: number;
  /** Ignored, because there are no retries. */
  readonly retryJitter?: number;
  /** Ignored, because the client allows for clock drift itself. */
  readonly driftFactor?: number;
  /** Ignored, because `using` holds the locks for as long as its routine runs. */
  readonly automaticExtensionThreshold?: number;
}

/** The signal passed to the routine of `using`. */
export interface RedlockAbortSignal extends AbortSignal {
  /** The reason for the abort. */
  error?: Error;
}

/** Redlock's statistics of one attempt. The whole cluster counts as one member. */
export interface ExecutionStats {
  /** Always 1. */
  readonly membershipSize: number;
  /** Always 1. */
  readonly quorumSize: number;
  /** Always empty. */
  readonly votesFor: ReadonlySet<unknown>;
  /** One entry: the cluster, and the reason for the failure. */
  readonly votesAgainst: ReadonlyMap<unknown, Error>;
}

/** A lock could not be acquired, or is no longer held. `code` and `cause` give the reason. */
export class ExecutionError extends ViewstampError {
  /** Also true for the copy with which `job.step` rejects. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof ViewstampError && value.name === "ExecutionError";
  }

  /** `"ExecutionError"`, also in minified code. */
  override readonly name: string = "ExecutionError";

  /** For programs that search redlock's votes for a `ResourceLockedError`. Has one attempt if the error has a cause. */
  get attempts(): readonly Promise<ExecutionStats>[] {
    const { cause } = this;
    if (!(cause instanceof Error)) return [];
    const votesAgainst = new Map<unknown, Error>([["cluster", cause]]);
    return [Promise.resolve({ membershipSize: 1, quorumSize: 1, votesFor: new Set(), votesAgainst })];
  }
}

/** The cause of an `ExecutionError` when another request held the resource for the whole wait. */
export class ResourceLockedError extends ViewstampError {
  /** Also true for the copy with which `job.step` rejects. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof ViewstampError && value.name === "ResourceLockedError";
  }

  /** `"ResourceLockedError"`, also in minified code. */
  override readonly name: string = "ResourceLockedError";
}

/** The routine that `using` runs. */
export type RedlockRoutine<T> = (signal: RedlockAbortSignal, lock: RedlockLock) => Promise<T> | T;

/** A Node-style callback, which redlock 4 accepts as the last argument. The promise is returned as well. */
export type RedlockCallback<T> = (error: Error | null, result?: T) => void;

/** Redlock 5's message for contention. Packages compare it, so it must not change. */
const CONTENTION_MESSAGE = "The operation was unable to achieve a quorum during its retry window.";
/** The margin for a slow reply, on top of twice the last round trip. */
const REPLY_SLACK_MS = 50;
/** The time that the cluster gets to answer whether a lock is free. */
const TRY_MS = 3000;
/** A wait of at least this length allows for a round trip to a distant cluster, so the request queues at once. */
const LONG_MS = 1000;
const SETTINGS: readonly string[] = [
  "retryCount",
  "retryDelay",
  "retryJitter",
  "driftFactor",
  "automaticExtensionThreshold",
];

interface Listener {
  readonly event: string;
  readonly listener: (error: Error) => void;
  readonly isOnce: boolean;
}

/** What a lock needs from the `Redlock` that created it. */
interface RedlockHost {
  readonly environment: Environment;
  /** Resolves when other clients can acquire this resource, even if this process exits. */
  returned(resource: string): Promise<void>;
  /** Notifies the listeners of a lost lock or a failed acquisition. */
  report(error: Error): void;
}

/** A lock on one or more resources. It is lost when its duration passes or the client's session ends. */
export class RedlockLock {
  static {
    showFields(RedlockLock, ({ resources, tokens }) => ({
      resources,
      tokens: Object.fromEntries([...tokens].map(([name, token]) => [name, String(token)])),
    }));
  }

  /** The requested resources, without duplicates. */
  readonly resources: readonly string[];
  /** The fencing token of each resource. The resource should refuse writes with lower tokens. */
  readonly tokens: ReadonlyMap<string, bigint>;
  /**
   * This lock, so that the second argument of a `using` routine also serves as the context of
   * `@sesamecare-oss/redlock`.
   */
  lock: RedlockLock = this;
  /** Part of the same context. Always 0, because `using` needs no extensions. */
  readonly extensions: number = 0;
  readonly #host: RedlockHost;
  readonly #held: AcquiredLocks;
  readonly #controller: CheckedController = checkedController(() => this.#checkExpiry());
  #expiresAt: number;
  #timer: Timer | undefined;
  #end: Error | "released" | undefined;

  /** Use `Redlock.acquire` or `Redlock.using` instead of this constructor. */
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
   * When the lock expires, in milliseconds since the epoch. It is 0 once the lock is lost or released, and `Infinity`
   * inside `using`.
   */
  get expiration(): number {
    this.#checkExpiry();
    if (this.#end !== undefined) return 0;
    const { environment } = this.#host;
    return Math.floor(environment.wallNow() + this.#expiresAt - environment.now());
  }

  /** Aborts if the lock expires or is lost before it is released. */
  get signal(): AbortSignal {
    this.#checkExpiry();
    return this.#controller.signal;
  }

  /**
   * Makes the lock expire `durationMs` from now, and resolves with this lock. Sends no message, and has no effect
   * inside `using`.
   * @throws {ExecutionError} if the lock is lost or released
   * @throws {ViewstampError} `InvalidOptions`
   */
  extend(durationMs: number, callback?: RedlockCallback<RedlockLock>): Promise<RedlockLock> {
    return withCallback(this.#extend(durationMs), callback);
  }

  /** Redlock 4's name for `resources`. */
  get resource(): readonly string[] {
    return this.resources;
  }

  /** Redlock 4's name for `release`. */
  unlock(callback?: RedlockCallback<void>): Promise<void> {
    return withCallback(this.release(), callback);
  }

  async #extend(durationMs: number): Promise<RedlockLock> {
    checkDuration(durationMs);
    this.assertHeld();
    // Inside `using` the lock has no expiry to extend.
    if (this.#expiresAt === Number.POSITIVE_INFINITY) return this;
    this.#expiresAt = this.#host.environment.now() + durationMs;
    this.#arm();
    return this;
  }

  /**
   * Checks that all resources are still held. Reads the clock, so it is correct even right after a pause.
   * @throws {ExecutionError} if the lock was released or may have been lost
   */
  assertHeld(): void {
    this.#checkExpiry();
    if (this.#end === "released") throw new ExecutionError("LockLost", "the lock is not held: it was released");
    if (this.#end !== undefined) throw this.#end;
  }

  /**
   * Releases all resources. Once it resolves, other clients can acquire them even if this process exits. A second call
   * does nothing.
   * @throws {ExecutionError} if the lock had been lost
   */
  async release(): Promise<void> {
    this.#checkExpiry();
    if (this.#end === "released") return;
    if (this.#end !== undefined) {
      if (this.#isKept) await this.#giveBack().catch(() => {});
      throw this.#end;
    }
    this.#end = "released";
    await this.#giveBack().catch((error: unknown) => {
      throw asExecutionError(error);
    });
    const stolenName = stolenNameOf(this.#held);
    if (stolenName === undefined) return;
    this.#end = asExecutionError(stolenError(stolenName));
    throw this.#end;
  }

  /** Whether a loss leaves the resources held: for the client's drain, or for a routine that has lost only some. */
  get #isKept(): boolean {
    return isDraining(this.#held) || (this.#held as HeldLocks).hasCallback;
  }

  /** Reads the clock, because the expiry timer may not have run yet. */
  #checkExpiry(): void {
    if (this.#end !== undefined) return;
    if (this.#host.environment.now() >= this.#expiresAt) this.#expire();
    else if (this.#held.signal.aborted) this.#lose(this.#held.signal.reason);
  }

  #arm(): void {
    const { environment } = this.#host;
    this.#timer?.cancel();
    // A duration may exceed the longest timer. The timer is then set again when it fires.
    const ms = Math.min(MAX_TIMEOUT_MS, Math.max(0, this.#expiresAt - environment.now()));
    this.#timer = environment.setTimer(ms, () => {
      if (this.#end !== undefined) return;
      if (environment.now() >= this.#expiresAt) this.#expire();
      else this.#arm();
    });
  }

  #expire(): void {
    this.#lose(
      new ExecutionError(
        "LockLost",
        "the lock expired because its duration has passed; call extend() earlier, or use using()",
      ),
    );
  }

  /** Aborts the signal before the release, so that the holder knows before the next one starts. */
  #lose(reason: unknown): void {
    if (this.#end !== undefined) return;
    const error = asExecutionError(reason);
    this.#end = error;
    this.#controller.abort(error);
    try {
      this.#host.report(error);
    } finally {
      if (this.#isKept) this.#timer?.cancel();
      else this.#giveBack().catch(() => {});
    }
  }

  async #giveBack(): Promise<void> {
    this.#timer?.cancel();
    await this.#held.release();
    // Applications written for Redis may exit now without closing the client, so the locks must not stay cached.
    await Promise.all(this.resources.map((resource) => this.#host.returned(resource)));
  }
}

/**
 * The API of redlock 4 and 5 on top of a cluster. Up to 64 resources are granted atomically and none is held during the
 * wait, so their order cannot cause a deadlock. Requesting more while holding some still can.
 *
 * This client measures the duration and releases the lock when it has passed. If the client dies or is disconnected,
 * its locks last until its session expires (`sessionTtlMs`), whatever their duration. `using` holds its locks while the
 * routine runs, and loses them only to session expiry or a steal.
 *
 * Unlike redlock, this module has no default export, and its `Lock` is called `RedlockLock`. `Redlock` has `on`, `once`
 * and `off`, but is not an `EventEmitter`. It lacks `settings`, `clients` and `scripts`, and redlock 4's `disposer`,
 * `acquireWithOptions` and error messages. A lock lacks `attempts` and `redlock`, and has the fencing `tokens` in place
 * of `value`.
 *
 * A released lock never stays in the lock cache.
 *
 * @example
 * ```ts
 * const redlock = new Redlock(app.locks);
 * await redlock.using(["invoice/42", "customer/7"], 5_000, async (signal, lock) => {
 *   await save(row, { fence: lock.tokens.get("invoice/42") ?? 0n, signal });
 * });
 * ```
 */
export class Redlock {
  /** Redlock 4's error class, for `instanceof` checks. The errors' `name` is `"ExecutionError"`. */
  static readonly LockError: typeof ExecutionError = ExecutionError;

  readonly #locks: ClusterLocks;
  readonly #host: RedlockHost;
  readonly #settings: RedlockSettings;
  #listeners: readonly Listener[] = [];

  /**
   * Wraps a connected lock client. Close that client, or call `quit`, when you are done.
   * @throws {ViewstampError} `InvalidOptions`
   */
  constructor(locks: ClusterLocks, settings: RedlockSettings = {}) {
    if (!(locks instanceof ClusterLocks))
      throw invalidOption(
        "locks",
        "acquireAll" in Object(locks)
          ? "Redlock and this lock client come from two copies of viewstamp; load both with import, or both with require, from one installation"
          : "Redlock needs a client from connectLocks instead of Redis clients: new Redlock(await connectLocks(…))",
      );
    readWait(settings);
    this.#locks = locks;
    this.#settings = settings;
    this.#host = {
      environment: environmentOf(locks),
      returned: (resource) => whenReturned(locks, resource),
      report: (error) => {
        const isLocked = error instanceof ResourceLockedError;
        const called = this.#listeners.filter(
          ({ event }) => event === "error" || (event === "clientError" && !isLocked),
        );
        this.#listeners = this.#listeners.filter((one) => !(one.isOnce && called.includes(one)));
        for (const { listener } of called) listener(error);
      },
    };
  }

  /**
   * Adds a listener. `error` reports each failed acquisition and each lost lock; contention is a `ResourceLockedError`.
   * `clientError` reports the same without contention. Nothing is thrown if there is no listener.
   */
  on(event: "error" | "clientError", listener: (error: Error) => void): this {
    return this.#add({ event, listener, isOnce: false });
  }

  /** Adds a listener that is called once. */
  once(event: "error" | "clientError", listener: (error: Error) => void): this {
    return this.#add({ event, listener, isOnce: true });
  }

  /** Removes a listener. */
  off(event: "error" | "clientError", listener: (error: Error) => void): this {
    const last = this.#listeners.findLastIndex((one) => one.event === event && one.listener === listener);
    this.#listeners = this.#listeners.filter((_, at) => at !== last);
    return this;
  }

  /**
   * Acquires one resource, or several atomically. The last argument may be settings or, as in redlock 4, a callback.
   *
   * @example
   * ```ts
   * const lock = await redlock.acquire(["invoice/42"], 5_000);
   * await lock.release();
   * ```
   *
   * @throws {ExecutionError} if the resources were not acquired in time; for contention its cause is a
   * `ResourceLockedError`
   * @throws {ViewstampError} `InvalidOptions`
   * @throws {DOMException} `NotSupportedError` for names that begin with "-"
   */
  acquire(
    resources: string | readonly string[],
    durationMs: number,
    settings: RedlockSettings | RedlockCallback<RedlockLock> = {},
  ): Promise<RedlockLock> {
    const held = this.#acquire(resources, durationMs, typeof settings === "function" ? {} : settings);
    return withCallback(
      held.then((locks) => this.#lockOf(locks, durationMs)),
      settings,
    );
  }

  /** Redlock 4's name for `acquire`. */
  lock(
    resources: string | readonly string[],
    durationMs: number,
    callback?: RedlockCallback<RedlockLock>,
  ): Promise<RedlockLock> {
    return this.acquire(resources, durationMs, callback);
  }

  /** Redlock 4's form of `acquire` with settings. */
  lockWithOptions(
    resources: string | readonly string[],
    durationMs: number,
    settings: RedlockSettings,
    callback?: RedlockCallback<RedlockLock>,
  ): Promise<RedlockLock> {
    return withCallback(this.acquire(resources, durationMs, settings), callback);
  }

  /** Redlock 4's name for `release`. */
  unlock(lock: RedlockLock, callback?: RedlockCallback<void>): Promise<void> {
    return lock.unlock(callback);
  }

  /**
   * Calls `lock.release()`. Settings are ignored.
   * @throws {ExecutionError} if the lock had been lost
   */
  release(lock: RedlockLock, settings?: RedlockSettings | RedlockCallback<void>): Promise<void> {
    return withCallback(lock.release(), settings);
  }

  /**
   * Calls `lock.extend(durationMs)`. Settings are ignored.
   * @throws {ExecutionError} if the lock is lost or released
   */
  extend(
    lock: RedlockLock,
    durationMs: number,
    settings?: RedlockSettings | RedlockCallback<RedlockLock>,
  ): Promise<RedlockLock> {
    return withCallback(lock.extend(durationMs), settings);
  }

  /**
   * Runs the routine while holding all resources, and resolves with its result. If they are lost, the signal aborts but
   * the routine is still awaited, so it should watch the signal.
   *
   * The routine may block the event loop for up to half of `sessionTtlMs`. If one resource is stolen, the others stay
   * held until the routine ends.
   *
   * @throws what the routine throws, and the errors of `acquire`
   * @throws {ExecutionError} if the resources were lost before the routine finished
   */
  async using<T>(resources: string | readonly string[], durationMs: number, routine: RedlockRoutine<T>): Promise<T>;
  /** The same, with settings. */
  async using<T>(
    resources: string | readonly string[],
    durationMs: number,
    settings: RedlockSettings,
    routine: RedlockRoutine<T>,
  ): Promise<T>;
  async using<T>(
    resources: string | readonly string[],
    durationMs: number,
    ...[first, second]: readonly (RedlockSettings | RedlockRoutine<T> | undefined)[]
  ): Promise<T> {
    const routine = second ?? first;
    const settings = typeof first === "object" ? first : {};
    if (typeof routine !== "function")
      throw new TypeError(`the routine must be a function, not ${shownValue(routine)}`);
    const held = (await this.#acquire(resources, durationMs, settings)) as HeldLocks;
    const lock = this.#lockOf(held, Number.POSITIVE_INFINITY);
    const signal: RedlockAbortSignal = lock.signal;
    const explain = (): void => {
      signal.error = signal.reason as Error;
    };
    signal.addEventListener("abort", explain);
    if (signal.aborted) explain();
    // The routine is given its signal, so the drain learns from the signal itself that the routine uses it. Reading
    // `aborted` reads the locks' signal.
    const { addEventListener } = signal;
    Object.defineProperty(signal, "addEventListener", {
      configurable: true,
      writable: true,
      value(...listening: Parameters<typeof addEventListener>): void {
        for (const use of held.uses) use.watch();
        addEventListener.apply(signal, listening);
      },
    });
    held.beginCallback();
    const release = async (): Promise<void> => {
      if (isDraining(held)) await held.endCallback(false);
      await lock.release();
    };
    let result: T;
    try {
      result = await routine(signal, lock);
    } catch (error) {
      await release().catch(() => {});
      throw error;
    }
    await release();
    return result;
  }

  /**
   * Closes the lock client. A routine of `using` keeps its locks until it ends, and the other locks are lost.
   *
   * If you passed `app.locks` to the constructor, call `app.close()` instead.
   */
  quit(callback?: RedlockCallback<void>): Promise<void> {
    return withCallback(this.#locks.close(), callback);
  }

  #add(listener: Listener): this {
    this.#listeners = [...this.#listeners, listener];
    return this;
  }

  async #acquire(
    given: string | readonly string[],
    durationMs: number,
    settings: RedlockSettings,
  ): Promise<AcquiredLocks> {
    const resources = typeof given === "string" ? [given] : given;
    checkResources(resources);
    checkDuration(durationMs);
    const waitMs = readWait({ ...settings }, this.#settings);
    return await this.#takeAll(resources, waitMs).catch((error: unknown) => {
      const failure = isContention(error) ? contentionError(error, resources) : asExecutionError(error);
      this.#host.report(failure.cause instanceof ResourceLockedError ? failure.cause : failure);
      throw failure;
    });
  }

  #lockOf(held: AcquiredLocks, durationMs: number): RedlockLock {
    const lock = new RedlockLock(this.#host, held, durationMs);
    // The lock may have been lost since the grant.
    lock.assertHeld();
    return lock;
  }

  async #takeAll(names: readonly string[], waitMs: number): Promise<AcquiredLocks> {
    if (waitMs === Number.POSITIVE_INFINITY) return this.#locks.acquireAll(names);
    if (waitMs >= LONG_MS) return this.#locks.acquireAll(names, { timeoutMs: Math.min(MAX_TIMEOUT_MS, waitMs) });
    // The wait may be shorter than a round trip. As in redlock, one attempt is made even if the wait is 0.
    const { environment } = this.#host;
    const start = environment.now();
    const free = await this.#locks.acquireAll(names, { ifAvailable: true, timeoutMs: TRY_MS });
    if (free !== null) return free;
    const roundTripMs = environment.now() - start;
    const timeoutMs = waitMs - roundTripMs;
    const held = new ViewstampError("Timeout", `${describeLocks(names)} is held by another request`);
    if (timeoutMs <= 0) throw held;
    return this.#locks.acquireAll(names, { timeoutMs }).catch((error: unknown) => {
      // The cluster has just reported that the lock is held. The wait is too short for a missing answer to indicate an
      // outage.
      const isTooShort = timeoutMs < 2 * roundTripMs + REPLY_SLACK_MS;
      throw isTooShort && hasCode(error, "Timeout") ? held : error;
    });
  }
}

/** Whether the holder was told to stop, while the client's drain keeps the locks. */
function isDraining(held: AcquiredLocks): boolean {
  return (held as HeldLocks).stopError !== undefined;
}

/** @throws {ViewstampError} `InvalidOptions` */
function checkResources(resources: readonly string[]): void {
  const isList = Array.isArray(resources) && resources.length > 0;
  const isValid = isList && resources.every((name) => typeof name === "string");
  checkOption(isValid, "resources", "a string or a non-empty array of strings", resources);
  const { size } = new Set(resources);
  if (size > MAX_GROUP)
    throw invalidOption("resources", `at most ${MAX_GROUP} resources can be locked together, not ${size}`);
}

function checkDuration(durationMs: number): void {
  if (Number.isFinite(durationMs) && durationMs > 0) return;
  throw invalidOption("duration", `the duration must be a finite number above 0, not ${shownValue(durationMs)}`);
}

/** Returns the total wait in milliseconds. Settings that are absent come from `usual`. */
function readWait(settings: RedlockSettings, usual: RedlockSettings = {}): number {
  refuseUnknown(settings, SETTINGS, "Redlock");
  const { retryCount = usual.retryCount ?? 10, retryDelay = usual.retryDelay ?? 200 } = settings;
  const isEndless = retryCount === -1 || retryCount === Number.POSITIVE_INFINITY;
  const isCount = isEndless || (Number.isInteger(retryCount) && retryCount >= 0);
  checkOption(isCount, "retryCount", "a whole number of at least 0, or -1 or Infinity for no limit", retryCount);
  checkNumber("retryDelay", retryDelay, 0, MAX_TIMEOUT_MS);
  return isEndless ? Number.POSITIVE_INFINITY : retryCount * retryDelay;
}

function asExecutionError(error: unknown): Error {
  // The lock was stolen at the moment of its grant.
  if (error instanceof DOMException && error.name === "AbortError") {
    return new ExecutionError("LockLost", error.message, { cause: error });
  }
  if (!(error instanceof ViewstampError) || error instanceof ExecutionError) return error as Error;
  return new ExecutionError(error.code, error.message, { cause: error, data: error.data });
}

/** A timeout has a cause whenever the cluster was the reason. */
function isContention(error: unknown): error is ViewstampError {
  return hasCode(error, "Timeout") && error.cause === undefined;
}

function contentionError(timeout: ViewstampError, resources: readonly string[]): ExecutionError {
  const text = `The operation was applied to: 0 of the ${resources.length} requested resources.`;
  const cause = new ResourceLockedError("Timeout", text, { cause: timeout });
  return new ExecutionError("Timeout", CONTENTION_MESSAGE, { cause, data: timeout.data });
}

/** Also reports the outcome to `callback`, if it is a function. */
function withCallback<T>(promise: Promise<T>, callback: RedlockSettings | RedlockCallback<T> | undefined): Promise<T> {
  if (typeof callback === "function") promise.then((result) => callback(null, result), callback);
  return promise;
}
