/**
 * The lock client: the Web Locks API (W3C) for a whole cluster, and what goes beyond it.
 * @module
 */

import type { CallOptions, ClientCore } from "../../../kernel/client/contract.ts";
import { tracked } from "../../common/scopes.ts";
import { tracing } from "../../common/tracing.ts";
import { shownName } from "../machine/names.ts";
import { CachedLocks } from "./cache/cached-locks.ts";
import { callingUnder, type Ending, endingAfterSteal, requested } from "./callback.ts";
import type { Use } from "./claim.ts";
import { ClaimTable } from "./claim-table.ts";
import { Claims } from "./claims.ts";
import { CommandQueue } from "./command-queue.ts";
import { Drain } from "./drain.ts";
import { closedError, isOfEndedSession } from "./errors.ts";
import { GroupRequest } from "./group.ts";
import { HeldLocks } from "./held-locks.ts";
import { warnIfNested } from "./nesting.ts";
import {
  type LockClientOptions,
  type LockSpec,
  optionsIn,
  readCallback,
  readClientOptions,
  readGroupSpec,
  readLockSpec,
  readPermitSpec,
  readQueryOptions,
  readSemaphore,
  readSteal,
  refuseUnknownOptions,
} from "./options.ts";
import { querySnapshot } from "./query.ts";
import { Releases } from "./releases.ts";
import { LockRequest, type Outcome, type RequestContext } from "./request.ts";
import { Scheduler } from "./scheduler.ts";
import { Semaphore } from "./semaphore.ts";
import { Shutdown } from "./shutdown.ts";
import { stealGrants } from "./steal.ts";
import { Turns } from "./turns.ts";
import type {
  AcquiredLock,
  AcquiredLocks,
  GroupOptions,
  Lock,
  LockCallback,
  LockGroup,
  LockOptions,
  LockQueryOptions,
  LockSnapshot,
} from "./types.ts";

/** @internal */
export interface LockCloseOptions {
  /** How many milliseconds `close` waits for callbacks. Default 8000, because Docker kills a process after 10 s. */
  readonly graceMs?: number | undefined;
  /**
   * What happens to the locks whose callbacks are still running.
   *
   * - `"finish"`, the default: callbacks that have never used `signal` or `assertHeld` finish before the signals abort.
   * - `"abort"`, or `true`: the signals abort at once.
   * - `"release"`, or `false`: the locks are released at once, even under running callbacks.
   */
  readonly drainLocks?: "finish" | "abort" | "release" | boolean | undefined;
}

let returnedIn: (locks: LockClient, name: string) => Promise<void>;

/**
 * A client for the locks of a cluster, created by `connectLocks`. `request` and `query` follow the Web Locks API.
 *
 * A wait ends with a grant, an abort, `timeoutMs` or `close`. A lock ends when it is released, when the client has
 * closed and no callback runs under it, or when the session expires because the client was out of contact for its TTL.
 * On expiry `lock.signal` aborts in time, and waiting requests queue again in a new session.
 *
 * Frequently used locks are cached (see `CacheOptions`). Other clients see an idle cached lock as available. Caching
 * affects only speed and ordering: concurrent requests may be granted in a different order; a request that is cancelled
 * before a caching client has answered does not affect those behind it; and a request that is started inside a callback
 * and not awaited may run after the outer request has resolved.
 *
 * Clients are served round-robin, so one client with many requests does not starve the others. The requests of one
 * client keep their order. `requestAll` neither passes other requests nor is passed by them. Use it to take several
 * locks: issuing separate requests without awaiting each one can deadlock, even if every task uses the same order.
 *
 * If the cluster is down for longer than `sessionTtlMs`, every holder treats its locks as lost. When the cluster
 * returns, it waits another `sessionTtlMs` for the old sessions before it passes their locks on. A failover restarts
 * that wait.
 *
 * This client is stricter than a browser in two ways. An unknown option rejects with `InvalidOptions`, so that a
 * misspelt `ifAvailable` does not wait. A name that is an array, a plain object, a promise or `undefined` rejects with
 * a `TypeError`.
 *
 * You can pass this client to a library that expects `navigator.locks`, but such a library may ignore a lost lock. For
 * example, `broadcast-channel` keeps acting as the leader after it has lost its lock. Use `elect` to choose a leader.
 *
 * @example
 * ```ts
 * await locks.request("invoice/42", async (lock) => {
 *   await save(row, { fence: lock.token, signal: lock.signal });
 * });
 * ```
 */
export class LockClient {
  static {
    returnedIn = (locks, name) => {
      const { turns, cache, claims } = locks.#context;
      turns.run(() => cache.withdrawAll([name]));
      return claims.returned(name);
    };
  }

  readonly #core: ClientCore;
  readonly #context: RequestContext;
  readonly #shutdown: Shutdown;
  #isClosed = false;

  /**
   * Wraps a client core and takes ownership of it: closing this client closes the core.
   * @throws {ViewstampError} `InvalidOptions`
   */
  constructor(core: ClientCore, options: LockClientOptions = {}, shutdown: Shutdown = new Shutdown(core.environment)) {
    const { owner, cache: limits } = readClientOptions(options);
    this.#core = core;
    this.#shutdown = shutdown;
    const table = new ClaimTable();
    const turns = new Turns(core);
    const commands = new CommandQueue(core, turns);
    const context = { core, turns, owner, table, commands, releases: new Releases(turns, table, commands) };
    const cache = new CachedLocks(context, limits);
    const drain = new Drain(context, cache, shutdown);
    const claims: Claims = new Claims(context, cache, drain, () => scheduler.answered());
    const scheduler = new Scheduler(core, claims, cache, shutdown);
    this.#context = { environment: core.environment, turns, claims, cache, scheduler };
    shutdown.drain = drain;
    shutdown.locks = {
      endWaits: () =>
        turns.run(() => {
          scheduler.close();
          for (const request of cache.clear()) request.failed(closedError());
        }),
      cancel: (spared) => turns.run(() => claims.cancelWaiting(spared)),
      linger: () => {
        this.#isClosed = true;
        core.linger?.();
      },
      close: () => {
        this.#isClosed = true;
        scheduler.close();
        claims.close();
        return core.close();
      },
    };
  }

  /**
   * Waits for the lock, runs the callback, and releases the lock when the callback's result settles. Resolves with that
   * result. One client's requests are granted in order, also across names, but a request that waits for another holder
   * does not block later ones.
   *
   * If the lock is lost while the callback runs, the promise rejects at once and the callback's result is ignored. The
   * callback should watch `lock.signal`.
   *
   * @example
   * ```ts
   * const report = await locks.request("report", { mode: "shared", timeoutMs: 5_000 }, () => readReport());
   * await locks.request("nightly", { ifAvailable: true }, async (lock) => {
   *   if (lock !== null) await runNightly();
   * });
   * ```
   *
   * @throws what the callback throws
   * @throws {TypeError} for invalid arguments
   * @throws {DOMException} `NotSupportedError` for conflicting options and for names that begin with "-"; `AbortError`
   * if the lock is stolen
   * @throws the signal's reason, if the signal aborts during the wait
   * @throws {ViewstampError} `LockLost`, `Timeout`, `Overloaded`, `Closed`, `Unauthorized`, `Forbidden`,
   * `QuotaExceeded`; `InvalidInput` for a name that is too long; `InvalidOptions` for an unknown option; or the reason
   * why every node refuses this client, such as `WrongCluster`
   */
  request<T>(name: string, callback: LockCallback<T>): Promise<Awaited<T>>;
  /** The same, with options. */
  request<T>(
    name: string,
    options: LockOptions & { readonly ifAvailable?: false },
    callback: LockCallback<T>,
  ): Promise<Awaited<T>>;
  /** With `ifAvailable`, the callback receives `null` if the lock is not free. */
  request<T>(name: string, options: LockOptions, callback: LockCallback<T, Lock | null>): Promise<Awaited<T>>;
  request<T>(
    name: string,
    options: LockOptions | LockCallback<T>,
    ...rest: readonly LockCallback<T>[]
  ): Promise<Awaited<T>> {
    // As in Web IDL, the number of arguments selects the overload, not their types.
    const isBare = rest.length === 0;
    const callback = (isBare ? options : rest[0]) as LockCallback<T, Lock | null>;
    const given = isBare ? undefined : options;
    const read = (): LockSpec =>
      readLockSpec(name, given, () => {
        readCallback(callback);
        refuseUnknownOptions(given, "request");
      });
    try {
      return this.#request(callback, read);
    } catch (error) {
      // The method was called detached from its client.
      return Promise.reject(error);
    }
  }

  /**
   * Waits for the lock and resolves with it. The caller must release it.
   *
   * @example
   * ```ts
   * await using lock = await locks.acquire("invoice/42", { timeoutMs: 5_000 });
   * ```
   *
   * @throws the errors of `request`
   */
  acquire(name: string, options?: LockOptions & { readonly ifAvailable?: false }): Promise<AcquiredLock>;
  /** With `ifAvailable`, resolves with `null` if the lock is not free. */
  acquire(name: string, options: LockOptions): Promise<AcquiredLock | null>;
  acquire(name: string, options?: LockOptions): Promise<AcquiredLock | null> {
    try {
      const use = options === undefined ? this.#takePlain(name) : undefined;
      return tracked(use === undefined ? this.#acquireAs(name, options) : use.promised());
    } catch (error) {
      // The method was called detached from its client.
      return Promise.reject(error);
    }
  }

  /**
   * Waits for several locks, runs the callback, and releases them when the callback's result settles. The locks are
   * granted atomically and none is held during the wait, so the order of the names cannot cause a deadlock. Later
   * requests do not pass this one, so it cannot starve. Requesting more locks while holding some can still deadlock:
   * take them all at once, or set `timeoutMs`.
   *
   * The options apply to all of the locks. If any lock is lost, the promise rejects at once.
   *
   * @example
   * ```ts
   * await locks.requestAll(["account/1", "account/2"], async (both) => {
   *   await transfer({ fence: both.get("account/1")?.token, signal: both.signal });
   * });
   * ```
   *
   * @throws the errors of `request`
   * @throws {TypeError} unless `names` is a non-empty array
   * @throws {ViewstampError} `InvalidInput` for more than 64 names
   */
  requestAll<T>(names: readonly string[], callback: LockCallback<T, LockGroup>): Promise<Awaited<T>>;
  /** The same, with options. */
  requestAll<T>(
    names: readonly string[],
    options: GroupOptions & { readonly ifAvailable?: false },
    callback: LockCallback<T, LockGroup>,
  ): Promise<Awaited<T>>;
  /** With `ifAvailable`, the callback receives `null` unless all of the locks are free. */
  requestAll<T>(
    names: readonly string[],
    options: GroupOptions,
    callback: LockCallback<T, LockGroup | null>,
  ): Promise<Awaited<T>>;
  requestAll<T>(
    names: readonly string[],
    options: GroupOptions | LockCallback<T, LockGroup>,
    ...rest: readonly LockCallback<T, LockGroup>[]
  ): Promise<Awaited<T>> {
    const [given, callback] = rest.length === 0 ? [undefined, options] : [options, rest[0]];
    return requested((ending) => {
      const run = readCallback(callback) as LockCallback<T, LockGroup | null>;
      refuseUnknownOptions(given, "requestAll");
      const granted = callingUnder<T, HeldLocks>(run, this.#context.turns, ending);
      this.#takeAll(names, given, { granted, failed: this.#failing(ending), isCallback: true });
    });
  }

  /**
   * Waits for several locks, as `requestAll` does, and resolves with them. The caller must release them.
   *
   * @example
   * ```ts
   * await using both = await locks.acquireAll(["account/1", "account/2"], { timeoutMs: 5_000 });
   * ```
   *
   * @throws the errors of `requestAll`
   */
  acquireAll(
    names: readonly string[],
    options?: GroupOptions & { readonly ifAvailable?: false },
  ): Promise<AcquiredLocks>;
  /** With `ifAvailable`, resolves with `null` unless all of the locks are free. */
  acquireAll(names: readonly string[], options: GroupOptions): Promise<AcquiredLocks | null>;
  acquireAll(names: readonly string[], options?: GroupOptions): Promise<AcquiredLocks | null> {
    const request = new Promise<HeldLocks | null>((resolve, reject) => {
      refuseUnknownOptions(options, "acquireAll");
      this.#takeAll(names, options, { granted: (held) => resolve(held ?? null), failed: reject, isCallback: false });
    });
    return tracked(request);
  }

  /**
   * Returns a semaphore that allows `permits` (1 to 4096) concurrent holders across the cluster. Nothing is sent until
   * a permit is requested.
   *
   * All clients must pass the same `permits`. While the semaphore is in use, a request with a different number rejects
   * with `InvalidOptions`.
   *
   * @example
   * ```ts
   * await using permit = await locks.semaphore("uploads", 4).acquire();
   * ```
   *
   * @throws {TypeError} for an invalid number of permits
   * @throws {DOMException} `NotSupportedError` for names that begin with "-"
   * @throws {ViewstampError} `InvalidInput` for a name that is too long
   */
  semaphore(name: string, permits: number): Semaphore {
    const which = readSemaphore(name, permits);
    return new Semaphore(
      {
        acquire: (options) => tracked(this.#acquire(() => readPermitSpec(which, options))),
        request: (options, callback) =>
          this.#request(callback, () => {
            readCallback(callback);
            return readPermitSpec(which, options);
          }),
      },
      `${name}`,
      which.permits,
    );
  }

  /**
   * Lists the holders and waiters of all locks that the credential may read, or of `options.names`. The result reflects
   * everything that this client requested before the call, and may reflect later changes. Long listings are read in
   * pages, each at a different moment.
   *
   * Clients with cached locks get up to a second to report which are in use, and give up the rest. To poll, set
   * `showsKept`, which skips that step.
   *
   * @example
   * ```ts
   * for (const { name, clientId, ageMs } of (await locks.query()).held) console.log(name, clientId, ageMs);
   * ```
   *
   * @throws {ViewstampError} `Timeout`, `Closed`, `Unauthorized`, `Forbidden`, `InvalidOptions`
   */
  async query(options?: LockQueryOptions): Promise<LockSnapshot> {
    const { turns, cache, scheduler } = this.#context;
    if (this.#isClosed) throw closedError();
    return await querySnapshot(this.#core, readQueryOptions(options), {
      // An idle lock that a queued request wants will be in use before the answer arrives, so it is not shown as idle.
      reportUses: (isSelected) =>
        turns
          .run(() => cache.reportUses(isSelected))
          .filter(({ name, requests }) => requests.length > 0 || !scheduler.isWanted([name])),
      backlog: () => scheduler.backlog(),
    });
  }

  /**
   * Takes a lock from the holders that have these fencing tokens, and from no other. The next waiter gets it once it is
   * free. Resolves with the tokens of the holders that lost it. Needs the `admin` right.
   *
   * This call does not give you the lock. Shared holders whose tokens are not listed keep it.
   *
   * @example
   * ```ts
   * const [holder] = (await locks.query({ names: ["report"] })).held;
   * if (holder?.token !== undefined && holder.ageMs > 60_000) await locks.steal("report", [holder.token]);
   * ```
   *
   * @throws {ViewstampError} `Timeout`, `Closed`, `Unauthorized`, `Forbidden`, `InvalidOptions`
   */
  async steal(name: string, tokens: readonly bigint[], options: CallOptions = {}): Promise<bigint[]> {
    const text = readSteal(name, tokens, options);
    if (this.#isClosed) throw closedError();
    const core = this.#core;
    const send = (input: unknown): Promise<unknown> => core.execute("locks", "endGrants", input, options);
    return await stealGrants(text, [...tokens], send, core.environment, options.timeoutMs);
  }

  /**
   * Closes the client, and ends its elections and observers. Waiting requests reject with `Closed`. Running callbacks
   * get `graceMs` to end: first those that have never used `signal` or `assertHeld`, and then the signals abort. Each
   * callback keeps its lock until it ends, even after this has resolved. A second call waits for the first.
   * @example
   * ```ts
   * process.once("SIGTERM", () => locks.close({ graceMs: 20_000 }));
   * ```
   * @throws {ViewstampError} `InvalidOptions`
   */
  close(options: LockCloseOptions): Promise<void>;
  // `bind`, `call` and spies take their type from the last overload.
  /** The same, with the default options. */
  close(): Promise<void>;
  close(options?: LockCloseOptions): Promise<void> {
    return this.#shutdown.close(optionsIn(options));
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * The fast path: a cached lock without options. A cached name needs no validation. This path creates no closures,
   * because collecting them would be half of its cost.
   */
  #takePlain(name: unknown): Use | undefined {
    return typeof name === "string" ? this.#context.scheduler.take(name, "exclusive", false) : undefined;
  }

  #acquireAs(name: unknown, options: unknown): Promise<Use | null> {
    return this.#acquire(() => {
      refuseUnknownOptions(options, "acquire");
      return readLockSpec(name, options);
    });
  }

  /** `read` validates the arguments, and throws before anything is sent. */
  #request<T>(run: LockCallback<T, Lock | null>, read: () => LockSpec): Promise<Awaited<T>> {
    return requested((ending) => {
      const spec = read();
      const use = this.#take(spec, true);
      const { turns } = this.#context;
      const outcome = spec.how === "steal" ? endingAfterSteal(turns, ending) : ending;
      const granted = callingUnder<T, Use>(run, turns, outcome);
      this.#give(use, spec, { granted, failed: this.#failing(ending), isCallback: true });
    });
  }

  /** A rejection that `close` causes is intended, so it is not reported as unhandled. */
  #failing({ reject, markHandled }: Pick<Ending<never>, "reject" | "markHandled">): (error: unknown) => void {
    return (error) => {
      if (this.#context.scheduler.isClosed) markHandled();
      reject(error);
    };
  }

  #acquire(read: () => LockSpec): Promise<Use | null> {
    return new Promise((resolve, reject) => {
      const spec = read();
      const use = this.#take(spec, false);
      if (use !== undefined) {
        if (spec.maxHoldMs !== undefined) use.limit(spec.maxHoldMs);
        resolve(use);
      } else this.#give(use, spec, { granted: (later) => resolve(later ?? null), failed: reject, isCallback: false });
    });
  }

  #takeAll(names: readonly string[], options: unknown, { granted, failed, isCallback }: Outcome<HeldLocks>): void {
    const spec = readGroupSpec(names, options);
    if (this.#isClosed) throw closedError();
    const { names: wanted, ...common } = spec;
    const give = (uses?: readonly Use[]): void => granted(uses === undefined ? undefined : new HeldLocks(uses));
    if (wanted.length > 1) {
      const { turns, scheduler } = this.#context;
      const outcome = traced<readonly Use[]>(turns, wanted, spec.mode, { granted: give, failed, isCallback });
      const request = new GroupRequest(spec, this.#context, outcome);
      turns.run(() => scheduler.join(request));
      return;
    }
    // A group of one is an ordinary request, which can wait for a cached lock locally.
    const alone = { ...common, name: wanted[0] as string, permits: 0 };
    const giveIt = (use: Use | undefined): void => give(use === undefined ? undefined : [use]);
    this.#give(this.#take(alone, isCallback), alone, { granted: giveIt, failed, isCallback });
  }

  /** Takes a cached lock if the request can have it at once. */
  #take(spec: LockSpec, isLate: boolean): Use | undefined {
    if (this.#isClosed) throw closedError();
    return isPlain(spec) ? this.#context.scheduler.take(spec.name, spec.mode, isLate) : undefined;
  }

  /** Hands over `use`, or queues the request if there is none. */
  #give(use: Use | undefined, spec: LockSpec, outcome: Outcome): void {
    const { turns, scheduler, environment } = this.#context;
    if (use === undefined) {
      const request = new LockRequest(spec, this.#context, traced(turns, [spec.name], spec.mode, outcome));
      warnIfNested(request, environment);
      turns.run(() => scheduler.join(request));
      return;
    }
    const position = scheduler.nextPosition();
    const since = environment.now();
    scheduler.handOver(outcome.isCallback, [use], () => {
      if (!(outcome.isCallback && isOfEndedSession(use.loss))) {
        if (spec.maxHoldMs !== undefined) use.limit(spec.maxHoldMs);
        return outcome.granted(use);
      }
      // The session ended before the callback could run, so the request queues again at its old position.
      const request = new LockRequest(spec, this.#context, outcome, since);
      request.position = position;
      scheduler.joinAgain(request);
    });
  }
}

/** Begins the span of a wait, which the returned outcome ends. */
function traced<Given>(turns: Turns, names: readonly string[], mode: string, outcome: Outcome<Given>): Outcome<Given> {
  const wait = tracing.tracer?.lockWait(names.map(shownName), mode);
  if (wait === undefined) return outcome;
  return {
    isCallback: outcome.isCallback,
    granted(given) {
      turns.after(() => wait.end(given === undefined ? "unavailable" : "granted"));
      outcome.granted(given);
    },
    failed(error) {
      turns.after(() => wait.end("failed", error));
      outcome.failed(error);
    },
  };
}

/** Whether the options allow the request to take a cached lock at once. */
function isPlain({ how, signal, permits, lockDelayMs, owner }: LockSpec): boolean {
  return how !== "steal" && signal === undefined && permits === 0 && lockDelayMs === 0 && owner === undefined;
}

/**
 * For recipes: drops the lock from the cache, and resolves once the cluster has confirmed its pending releases and
 * cancellations. Other clients can then have the lock even if this process exits.
 */
export function whenReturned(locks: LockClient, name: string): Promise<void> {
  return returnedIn(locks, name);
}
