/**
 * The lock client together with elections, `runOnce` and `singleFlight`.
 * @module
 */

import type { ClientCore } from "../../kernel/client/contract.ts";
import type { Environment } from "../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import { type Ending, requested } from "./client/callback.ts";
import { LockClient, whenReturned } from "./client/client.ts";
import { closedError, isClosed } from "./client/errors.ts";
import { type LockClientOptions, readLockSpec } from "./client/options.ts";
import { Shutdown } from "./client/shutdown.ts";
import { Changes, type ChangesOptions } from "./recipes/changes.ts";
import { Election, type ElectOptions } from "./recipes/election.ts";
import type { FlightRun } from "./recipes/flight-client.ts";
import { type Leader, type ObserveOptions, observeLeader } from "./recipes/observer.ts";
import { type OnceResult, type RunOnceOptions, runOnceWith } from "./recipes/once.ts";
import { type SingleFlightOptions, SingleFlights } from "./recipes/single-flight.ts";

let coreIn: (locks: ClusterLocks) => ClientCore;

/**
 * A lock client that also offers leader election, `runOnce` and `singleFlight`. Created by `connectLocks`.
 *
 * @example
 * ```ts
 * await using election = locks.elect("scheduler");
 * for await (const { term, signal } of election) {
 *   try {
 *     await schedule({ fence: term, signal });
 *   } catch (error) {
 *     if (!signal.aborted) throw error; // the term has ended; the election continues
 *   }
 * }
 * ```
 */
export class ClusterLocks extends LockClient {
  static {
    coreIn = (locks) => locks.#core;
  }

  readonly #core: ClientCore;
  readonly #shutdown: Shutdown;
  readonly #elections: Map<string, Set<Election>> = new Map();
  #flights: SingleFlights | undefined;

  /**
   * Wraps a client core and takes ownership of it: closing this client closes the core.
   * @throws {ViewstampError} `InvalidOptions`
   */
  constructor(core: ClientCore, options: LockClientOptions = {}, shutdown: Shutdown = new Shutdown(core.environment)) {
    super(core, options, shutdown);
    this.#shutdown = shutdown;
    this.#core = core;
  }

  /**
   * Campaigns for the leadership of `name` until the election is closed. The leader is the exclusive holder of the lock
   * `name`, so `query` lists the leader and the candidates, and a steal removes the leader.
   *
   * @example
   * ```ts
   * await using election = locks.elect("scheduler");
   * for await (const { term, signal } of election) {
   *   try {
   *     await schedule({ fence: term, signal });
   *   } catch (error) {
   *     if (!signal.aborted) throw error; // the term has ended; the election continues
   *   }
   * }
   * ```
   *
   * @throws {TypeError} for an invalid name, signal or duration
   * @throws {DOMException} `NotSupportedError` for names that begin with "-"
   * @throws {ViewstampError} `InvalidInput` for a name that is too long; `InvalidOptions` for an unknown option
   */
  elect(name: string, options: ElectOptions = {}): Election {
    refuseUnknown(options, ["signal", "maxHoldMs", "lockDelayMs", "owner"], "elect");
    const { environment } = this.#core;
    const { signal, ...rest } = options;
    const spec = readLockSpec(name, signal === undefined || signal.aborted === true ? rest : { ...rest, signal });
    const { name: text, maxHoldMs, lockDelayMs, owner } = spec;
    const lockOptions = {
      lockDelayMs,
      ...(maxHoldMs !== undefined && { maxHoldMs }),
      ...(owner !== undefined && { owner }),
    };
    const acquire = (wanted: string, how: { readonly signal: AbortSignal }) =>
      this.acquire(wanted, { ...lockOptions, ...how });
    const trouble = () => this.#core.trouble;
    const returned = () => whenReturned(this, text);
    const { ended } = this.#shutdown;
    const isStopping = () => this.#shutdown.hasBegun;
    const elections = this.#elections;
    return new Election({ environment, ended, acquire, returned, trouble, isStopping, elections }, text, options);
  }

  /**
   * Yields the current leader of `name` (`undefined` if there is none), then each change. The cluster reports changes
   * while the caller waits for the next value; short terms can be missed. A cluster that has not upgraded is polled
   * every `intervalMs`. During an outage nothing is yielded. The iteration throws `WrongCluster` if the cluster was
   * recreated, and `Unauthorized` or `Forbidden` if the credential is refused.
   *
   * @example
   * ```ts
   * for await (const leader of locks.observe("scheduler")) console.log(leader?.owner ?? "nobody", "leads");
   * ```
   *
   * @throws the errors of `elect`
   */
  observe(name: string, options: ObserveOptions = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    return observeLeader(this.#core, this.#shutdown.ended, readLockSpec(name, undefined).name, options);
  }

  /**
   * Runs the callback unless any client has claimed this key within the last `ttlMs`. A claim never ends early. It ends
   * late after an outage whose length the cluster cannot prove, such as a reboot.
   *
   * The guarantee is at most once. The key is claimed before the callback runs, and stays claimed even if the callback
   * throws or its process dies.
   *
   * If a failover or pause delays the claim's reply beyond `ttlMs`, the client claims again before it runs the
   * callback. Runs therefore start in the order of their claims, but a run that lasts longer than `ttlMs` can overlap
   * the next one.
   *
   * You cannot list claims, or release a claim before it expires. The cluster holds at most 100,000 unexpired claims.
   * At that limit, a call with a new key rejects with `Overloaded`.
   *
   * @example
   * ```ts
   * const { ran } = await locks.runOnce(`report ${day}`, { ttlMs: 24 * 3600_000 }, () => sendReport(day));
   * ```
   *
   * @throws what the callback throws
   * @throws {TypeError} if the callback is not a function
   * @throws {ViewstampError} `InvalidInput`, `InvalidOptions`, `Overloaded`, `Closed`, `Unauthorized`, `Forbidden`,
   * `QuotaExceeded`, or `Timeout` (also if `ttlMs` is shorter than a round trip). The callback has not run, but if
   * `outcomeUnknown` is set the key may be claimed.
   */
  runOnce<T>(key: string, options: RunOnceOptions, callback: () => T): Promise<OnceResult<Awaited<T>>> {
    return requested((ending) =>
      this.#run(ending, () => runOnceWith(this.#core, this.#shutdown.drain, key, options, callback)),
    );
  }

  /**
   * Runs the callback in one caller of the whole cluster. The other callers of the key wait and resolve to an equal
   * value, as do those that call within `ttlMs` afterwards. The result is stored only if the runner still holds the
   * key's lock, which is separate from the lock of the same name. If the runner throws or dies, the next caller runs
   * its own callback, unless `retry` is `false`.
   *
   * The result may consist of plain objects, arrays, Map, Set, Uint8Array, Date and primitives, up to 128 KiB.
   *
   * Every caller gets its own copy of the result. Reading a result needs the right `locks:read:KEY`, and running the
   * callback needs `locks:write:KEY`. At the quota, a new run rejects with `QuotaExceeded`, but a stored result can
   * still be read.
   *
   * Do not call `singleFlight` with the same key from inside the callback, because the two calls would deadlock.
   *
   * If the process that runs the callback is paused until its session expires, another caller takes over. Two callbacks
   * may then run at once. The paused one finds its signal aborted, and its result is discarded.
   *
   * During a long outage of the cluster, a call rejects with `LockLost`, or with `Timeout` after the client's
   * `timeoutMs`. To wait longer, catch both errors and repeat the call.
   *
   * @example
   * ```ts
   * const token = await locks.singleFlight("oauth/token", { ttlMs: 50 * 60_000 }, ({ signal }) => refresh(signal));
   * ```
   *
   * @throws what this call's callback throws, or the signal's reason
   * @throws {TypeError} for an invalid callback or signal
   * @throws {ViewstampError} `FlightFailed` if another caller's run failed and is not retried; `LockLost` if this call
   * lost the lock during its run; `InvalidInput` for a bad key or result; `InvalidOptions`, `Timeout`,
   * `SessionExpired`, `Overloaded`, `Closed`, `Unauthorized`, `Forbidden`, `QuotaExceeded`
   */
  singleFlight<T>(key: string, options: SingleFlightOptions, callback: (run: FlightRun) => T): Promise<Awaited<T>> {
    return requested((ending) => {
      const flights = (this.#flights ??= new SingleFlights(this.#core, this.#shutdown));
      this.#run(ending, () => flights.call(key, options, callback));
    });
  }

  /**
   * Treats a recipe like a lock request: a drain refuses it, and a rejection by `close` is not reported as unhandled.
   */
  #run<T>({ resolve, reject, markHandled }: Ending<T>, start: () => Promise<T>): void {
    const fail = (error: unknown): void => {
      const isClosing = error instanceof ViewstampError && (error.code === "Closed" || isClosed(error));
      if (this.#shutdown.refusing.aborted && isClosing) markHandled();
      reject(error);
    };
    if (this.#shutdown.refusing.aborted) this.#core.environment.afterIteration(() => fail(closedError()));
    else start().then(resolve, fail);
  }
}

/** The client's clock and timers, for adapters. */
export function environmentOf(locks: ClusterLocks): Environment {
  return coreIn(locks).environment;
}

/** Lets a tool that lists the locks wait until the listing has changed. */
export function lockChanges(locks: ClusterLocks, options: Pick<ChangesOptions, "signal" | "onTrouble">): Changes {
  return new Changes(coreIn(locks), { ...options, query: "revision" });
}
