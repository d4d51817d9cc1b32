/**
 * The lock client together with elections, `runOnce` and `singleFlight`.
 * @module
 */

import type { ClientCore } from "../client/contract.ts";
import type { Environment } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { checkNumber, checkOption, MAX_TIMEOUT_MS, refuseUnknown } from "../protocol/option-checks.ts";
import { requested } from "./client/callback.ts";
import { claimsOf, endWaits, LockClient, whenReturned } from "./client/client.ts";
import { DEFAULT_GRACE_MS } from "./client/drain.ts";
import { isClosed } from "./client/errors.ts";
import { type LockClientOptions, readLockSpec } from "./client/options.ts";
import { Changes, type ChangesOptions } from "./recipes/changes.ts";
import { Election, type ElectOptions } from "./recipes/election.ts";
import type { FlightRun } from "./recipes/flight-client.ts";
import { type Leader, type ObserveOptions, observeLeader } from "./recipes/observer.ts";
import { type OnceResult, type RunOnceOptions, runOnceWith } from "./recipes/once.ts";
import { type SingleFlightOptions, SingleFlights } from "./recipes/single-flight.ts";

let coreIn: (locks: ClusterLocks) => ClientCore;

/** The first half of `close({ drainLocks: true })`, which `close` must follow. Requests for `spared` go on waiting. */
export let drainOf: (locks: ClusterLocks, graceMs: number, spared: string) => Promise<void> | undefined;

/** @internal */
export interface LockCloseOptions {
  /** Keeps each lock until its callback has ended. Signals still abort at once. Default `false`. */
  readonly drainLocks?: boolean | undefined;
  /** How many milliseconds `drainLocks` waits. Default 8000, because Docker kills a process after 10 s. */
  readonly graceMs?: number | undefined;
}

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
    drainOf = (locks, graceMs, spared) => locks.#drain(graceMs, spared);
  }

  readonly #core: ClientCore;
  /** Aborts when closing begins, which ends all waits. */
  readonly #end: AbortController = new AbortController();
  /** Aborts when the locks are given up. Only a drain separates that from `#end`. */
  readonly #closed: AbortController = new AbortController();
  #flights: SingleFlights | undefined;
  #closedAfterDrain: Promise<void> | undefined;

  /**
   * Wraps a client core and takes ownership of it: closing this client closes the core.
   * @throws {ViewstampError} `InvalidOptions`
   */
  constructor(core: ClientCore, options: LockClientOptions = {}) {
    super(core, options);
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
    const isStopping = () => claimsOf(this).drain.isDue;
    return new Election(
      { environment, ended: this.#end.signal, acquire, returned, trouble, isStopping },
      text,
      options,
    );
  }

  /**
   * Yields the current leader of `name` (`undefined` if there is none), then each change. The cluster reports changes while
   * the caller waits for the next value; short terms can be missed. A cluster that has not upgraded is polled every
   * `intervalMs`. During an outage nothing is yielded. The iteration throws `WrongCluster` if the cluster was recreated,
   * and `Unauthorized` or `Forbidden` if the credential is refused.
   *
   * @example
   * ```ts
   * for await (const leader of locks.observe("scheduler")) console.log(leader?.owner ?? "nobody", "leads");
   * ```
   *
   * @throws the errors of `elect`
   */
  observe(name: string, options: ObserveOptions = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    return observeLeader(this.#core, this.#end.signal, readLockSpec(name, undefined).name, options);
  }

  /**
   * Runs the callback unless any client has claimed this key within the last `ttlMs`. A claim never ends early. It ends
   * late after an outage whose length the cluster cannot prove, such as a reboot (docs/guides/kv.md).
   *
   * The guarantee is at most once. The key is claimed before the callback runs, and stays claimed even if the callback
   * throws or its process dies.
   *
   * If a failover or pause delays the claim's reply beyond `ttlMs`, the client claims again before it runs the
   * callback. Runs therefore start in the order of their claims, but a run that lasts longer than `ttlMs` can overlap
   * the next one.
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
    return quietOnClose(() => [
      this.#refusal() ?? runOnceWith(this.#core, claimsOf(this).drain, key, options, callback),
      this.#end.signal,
    ]);
  }

  /**
   * Runs the callback in one caller of the whole cluster. The other callers of the key wait and resolve to an equal
   * value, as do those that call within `ttlMs` afterwards. The result is stored only if the runner still holds the
   * key's lock, which is separate from the lock of the same name. If the runner throws or dies, the next caller runs
   * its own callback, unless `retry` is `false`.
   *
   * The result may consist of plain objects, arrays, Map, Set, Uint8Array, Date and primitives, up to 128 KiB.
   *
   * @example
   * ```ts
   * const token = await locks.singleFlight("oauth/token", { ttlMs: 50 * 60_000 }, ({ signal }) => refresh(signal));
   * ```
   *
   * @throws what this call's callback throws, or the signal's reason
   * @throws {TypeError} for an invalid callback or signal
   * @throws {ViewstampError} `FlightFailed` if another caller's run failed and is not retried; `LockLost` if this call
   * lost the lock during its run; `WrongMachine` until the cluster runs version 2 of the lock machine; `InvalidInput`
   * for a bad key or result; `InvalidOptions`, `Timeout`, `SessionExpired`, `Overloaded`, `Closed`, `Unauthorized`,
   * `Forbidden`, `QuotaExceeded`
   */
  singleFlight<T>(key: string, options: SingleFlightOptions, callback: (run: FlightRun) => T): Promise<Awaited<T>> {
    return quietOnClose(() => {
      this.#flights ??= new SingleFlights(this.#core, {
        ended: this.#end.signal,
        closed: this.#closed.signal,
        drain: claimsOf(this).drain,
      });
      return [this.#refusal() ?? this.#flights.call(key, options, callback), this.#end.signal];
    });
  }

  /**
   * With `drainLocks`, waiting requests reject and signals abort at once, but each lock stays held until its callback
   * has ended, for at most `graceMs`.
   * @example
   * ```ts
   * process.once("SIGTERM", () => locks.close({ drainLocks: true }));
   * ```
   * @throws {ViewstampError} `InvalidOptions`
   */
  override close(options: LockCloseOptions): Promise<void>;
  // `bind`, `call` and spies take their type from the last overload.
  /** Ends this client's elections and observers, then closes the client. During a drain, it waits for that. */
  override close(): Promise<void>;
  override close(options?: LockCloseOptions): Promise<void> {
    // Programs pass `close` as a listener, so an argument without `drainLocks` may be anything.
    return options?.drainLocks === undefined ? this.#close() : this.#closeWith(options);
  }

  async #closeWith(options: LockCloseOptions): Promise<void> {
    refuseUnknown(options, ["drainLocks", "graceMs"], "close");
    const { drainLocks, graceMs = DEFAULT_GRACE_MS } = options;
    checkOption(typeof drainLocks === "boolean", "drainLocks", "true or false", drainLocks);
    checkNumber("graceMs", graceMs, 0, MAX_TIMEOUT_MS);
    if (drainLocks) void this.#drain(graceMs);
    await this.#close();
  }

  #refusal(): Promise<never> | undefined {
    const { drain } = claimsOf(this);
    return drain.over === undefined ? undefined : new Promise((_, reject) => drain.refuse(reject));
  }

  #drain(graceMs: number, spared?: string): Promise<void> | undefined {
    const claims = claimsOf(this);
    if (claims.drain.over === undefined && !this.#end.signal.aborted) {
      endWaits(this);
      claims.beginDrain(graceMs, spared);
      this.#end.abort();
    }
    return claims.drain.over;
  }

  #close(): Promise<void> {
    const { over } = claimsOf(this).drain;
    if (over !== undefined) return (this.#closedAfterDrain ??= over.then(() => this.#closeDrained()));
    endWaits(this);
    this.#end.abort();
    this.#closed.abort();
    return super.close();
  }

  async #closeDrained(): Promise<void> {
    const claims = claimsOf(this);
    const released = claims.releaseUnlessCutOff();
    if (released !== undefined) await claims.drain.sent(released);
    this.#closed.abort();
    if (released !== undefined) {
      claims.close();
      this.#core.abandon?.();
    }
    await super.close();
  }
}

/**
 * A rejection that `close` causes is intended, so it is not reported as unhandled. `start` runs inside the promise, so a
 * method that was detached from its client rejects instead of throwing.
 */
function quietOnClose<T>(start: () => readonly [call: Promise<T>, closing: AbortSignal]): Promise<T> {
  return requested(({ resolve, reject, markHandled }) => {
    const [call, closing] = start();
    call.then(resolve, (error: unknown) => {
      const isClosing = error instanceof ViewstampError && (error.code === "Closed" || isClosed(error));
      if (closing.aborted && isClosing) markHandled();
      reject(error);
    });
  });
}

/** The client's clock and timers, for adapters. */
export function environmentOf(locks: ClusterLocks): Environment {
  return coreIn(locks).environment;
}

/** Lets a tool that lists the locks wait until the listing has changed. */
export function lockChanges(locks: ClusterLocks, options: Pick<ChangesOptions, "signal" | "onTrouble">): Changes {
  return new Changes(coreIn(locks), { ...options, query: "revision" });
}
