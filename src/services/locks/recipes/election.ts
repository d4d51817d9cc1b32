/**
 * Leader election with an exclusive lock. A candidate queues for the lock, leads while it holds it, and queues again
 * after losing it. The term is the fencing token.
 * @module
 */

import { firstOf, type LinkedSignal, sleep } from "../../../kernel/client/aborts.ts";
import { type CheckedController, checkedController } from "../../../kernel/client/checked-signal.ts";
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import { backoffMs } from "../../../kernel/util/backoff.ts";
import { Use } from "../client/claim.ts";
import { lossOf, quoted, releasedError } from "../client/errors.ts";
import { showFields } from "../client/inspect.ts";
import type { AcquiredLock } from "../client/types.ts";
import { isFinal } from "./observer.ts";

/** Options of `elect`. */
export interface ElectOptions {
  /** Aborting this signal closes the election, as `close` does. */
  readonly signal?: AbortSignal;
  /**
   * Ends each term after this many milliseconds, with `data.reason` set to `maxHoldMs`. The candidate then rejoins the
   * end of the queue, and `lockDelayMs` does not apply. Default: no limit.
   */
  readonly maxHoldMs?: number;
  /**
   * If the leader's session expires, no leader is elected for this many milliseconds (at most 60,000), so that writes
   * in flight can finish or fail. Default 0.
   */
  readonly lockDelayMs?: number;
  /**
   * A label for this candidate, shown by `query` and `observe`. At most 256 characters. Default: the client's `owner`.
   */
  readonly owner?: string;
}

/** One term as leader. */
export interface Leadership {
  /** The name of the election. */
  readonly name: string;
  /** The fencing token of this term, which is greater than that of every earlier leader. Send it with each write. */
  readonly term: bigint;
  /**
   * Aborts when the term ends through loss, `resign` or `close`. Except for a steal, this happens before another leader
   * can be elected; in a paused process it happens on resuming.
   */
  readonly signal: AbortSignal;
  /**
   * Checks that this process still leads. Reads the clock, so it is correct even right after a pause.
   * @throws {ViewstampError} `LockLost` if the term has ended or may have ended
   */
  assertLeading(): void;
  /** Ends the term, and resolves once another leader can be elected. The candidate rejoins the end of the queue. */
  resign(): Promise<void>;
}

/** What an election needs from its lock client. */
export interface ElectionHost {
  readonly environment: Environment;
  /** Aborted when the client is closed. */
  readonly ended: AbortSignal;
  acquire(name: string, options: { readonly signal: AbortSignal }): Promise<AcquiredLock>;
  /** Resolves when the cluster has confirmed all releases and cancellations. Never rejects. */
  returned(): Promise<void>;
  /** Why calls are not being answered, or `undefined` if the client sees no problem. */
  trouble(): unknown;
  /** Whether the client has begun to close. */
  isStopping?(): boolean;
  /** The client's elections that have not ended, by name. They add and remove themselves. */
  readonly elections?: Map<string, Set<Election>>;
}

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 5000;
const WARN_AFTER_MS = 10_000;

/**
 * Campaigns from its creation until it is closed, and again after each lost term. Iterate over it to receive each term.
 * Losing leadership never causes a rejection or an exception.
 *
 * An outage of two thirds of `sessionTtlMs` can end a term, because a third may already have passed since the last
 * heartbeat.
 *
 * If another client steals the election's lock, the leader's writes can fail with `Fenced` before its signal aborts.
 * When you catch `Fenced`, call `resign` on the leadership and continue the loop.
 *
 * If the loop's body hangs, or throws without closing the election, this process still leads and no instance works. The
 * election logs a warning after 10 s if the process is elected again while an old body runs, or if it waits behind an
 * election of its own that it has not closed.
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
export class Election implements AsyncIterable<Leadership> {
  /** The name of the election. */
  readonly name: string;
  readonly #host: ElectionHost;
  readonly #stop: LinkedSignal;
  /** Resolves when the campaign has ended and another leader can be elected. */
  readonly #left: Promise<void>;
  #term: Term | undefined;
  /** Whether `#term` keeps other candidates from being elected. */
  #isLeading = false;
  #lastError: unknown;
  #isOver = false;
  /** The permanent error that ended the election. */
  #failure: unknown;
  /** The number of loop bodies that run. */
  #bodies = 0;
  /** Warns of a term that the program has not noticed. Reading `leadership` cancels it. */
  #idleTimer: Timer | undefined;
  #hasWarned = false;
  /** The client's elections of this name that have not ended, including this one. */
  readonly #candidates: Set<Election>;
  /** The number of loops that have not been left, or `undefined` before the first. */
  #loops: number | undefined;
  /** Runs while this election leads, all its loops have been left, and another of `#candidates` waits. */
  #blockingTimer: Timer | undefined;
  #hasWarnedOfBlocking = false;
  #changed: () => void = () => {};
  #change: Promise<void> = Promise.resolve();

  /** Starts to campaign. Use `locks.elect` instead of this constructor. */
  constructor(host: ElectionHost, name: string, { signal }: ElectOptions = {}) {
    this.name = name;
    this.#host = host;
    this.#nextChange();
    this.#stop = firstOf([host.ended, signal]);
    this.#candidates = (host.elections?.getOrInsert(name, new Set()) ?? new Set()).add(this);
    for (const candidate of this.#candidates) candidate.#watchBlocking();
    const done = this.#campaign().finally(() => {
      this.#candidates.delete(this);
      if (this.#candidates.size === 0) host.elections?.delete(name);
      for (const candidate of this.#candidates) candidate.#watchBlocking();
      this.#stop.release();
      this.#isOver = true;
      this.#notify();
    });
    // The lock may have been granted just before the campaign ended, so the cancellation must be confirmed too.
    this.#left = done.then(() => host.returned());
  }

  /** The current term, or `undefined` if this process is not the leader. */
  get leadership(): Leadership | undefined {
    this.#idleTimer?.cancel();
    return this.#term?.signal.aborted === false ? this.#term : undefined;
  }

  /**
   * Why the last attempt to campaign failed or the cluster is unreachable; `undefined` if there is no problem. The
   * election keeps trying, unless the error is one that the iteration throws.
   */
  get trouble(): unknown {
    // A queued candidate waits through an outage without an error, so only the client can report the outage.
    return this.#lastError ?? (this.#isOver ? undefined : this.#host.trouble());
  }

  /**
   * Ends the term, stops campaigning and ends all iterations. Resolves once another leader can be elected. A loop's
   * running body keeps the lead until it ends, and this then resolves at once, because that body may await it.
   */
  async close(): Promise<void> {
    this.#stop.abort();
    if (this.#isKeptForBody) return;
    if (this.#term?.isDraining === true) await this.#term.resign().catch(() => {});
    await this.#left;
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Yields each term of this process, until the election is closed. Campaigning continues while the loop body runs, and
   * a term that ends before the loop asks for it is skipped. Leaving the loop does not close the election.
   * @throws {ViewstampError} `WrongCluster` (the cluster was recreated or restored), `WrongProtocol`, `Unauthorized`,
   * `Forbidden` or `QuotaExceeded`, or the error that stopped the only node of `open`. The election has then ended.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Leadership, void, undefined> {
    let last: Leadership | undefined;
    this.#countLoop(1);
    try {
      for (;;) {
        const change = this.#change;
        const now = this.leadership;
        if (now !== undefined && now !== last) {
          last = now;
          const term = now as Term;
          term.use?.beginCallback();
          this.#bodies++;
          try {
            yield now;
          } finally {
            this.#bodies--;
            // A loop ends its iterator in the same way whether the body has thrown or has left by `break`.
            await term.use?.endCallback(false);
            if (this.#stop.signal.aborted && !term.isDraining && !this.#isKeptForBody) void term.resign();
          }
        } else if (!this.#isOver) await change;
        else if (this.#failure === undefined) return;
        else throw this.#failure;
      }
    } finally {
      this.#countLoop(-1);
    }
  }

  get #isKeptForBody(): boolean {
    return this.#term?.use?.hasCallback === true;
  }

  async #campaign(): Promise<void> {
    const { signal } = this.#stop;
    for (let failures = 0; !signal.aborted;) {
      try {
        const lock = await this.#host.acquire(this.name, { signal });
        failures = 0;
        this.#lastError = undefined;
        await this.#lead(lock);
      } catch (error) {
        if (signal.aborted) return;
        this.#lastError = error;
        if (isFinal(error)) {
          this.#failure = error;
          return;
        }
        await sleep(this.#host.environment, backoffMs(MIN_PAUSE_MS, failures++, { maxMs: MAX_PAUSE_MS }), signal);
      }
    }
  }

  async #lead(lock: AcquiredLock): Promise<void> {
    const { signal } = this.#stop;
    const term = new Term(lock);
    let keptTimer: Timer | undefined;
    const resign = (): void => {
      if (term.isDraining) return;
      if (!this.#isKeptForBody) return void term.resign();
      const isStopping = this.#host.isStopping?.() === true;
      keptTimer = this.#host.environment.setTimer(WARN_AFTER_MS, () => this.#warnOfKeptTerm(), true);
      term.abort(isStopping ? lossOf(term.name, term.term, "closed") : releasedError(term.name, term.term));
    };
    this.#term = term;
    this.#isLeading = true;
    if (this.#bodies > 0 && !this.#hasWarned)
      this.#idleTimer = this.#host.environment.setTimer(WARN_AFTER_MS, () => this.#warnOfIdleTerm(term), true);
    this.#watchBlocking();
    signal.addEventListener("abort", resign);
    if (signal.aborted) resign();
    this.#notify();
    await term.over;
    this.#isLeading = false;
    this.#watchBlocking();
    this.#idleTimer?.cancel();
    keptTimer?.cancel();
    signal.removeEventListener("abort", resign);
  }

  #warnOfKeptTerm(): void {
    console.warn(
      `viewstamp: the election of ${quoted(this.name)} was closed ${WARN_AFTER_MS / 1000} s ago, but its loop's body ` +
        "still runs, and keeps the lead until it ends. End the body when its signal aborts, or call resign()",
    );
  }

  /** The campaign goes on, because a body may poll its election for ever. */
  #warnOfIdleTerm(term: Term): void {
    if (this.#bodies === 0 || term.signal.aborted) return;
    this.#hasWarned = true;
    console.warn(
      `viewstamp: this process has led ${quoted(this.name)} for ${WARN_AFTER_MS / 1000} s, but its loop's body of an ` +
        "earlier term still runs, so no work has begun for this term. If that body hangs, end this process. " +
        "End the body when its signal aborts",
    );
  }

  #countLoop(change: 1 | -1): void {
    this.#loops = (this.#loops ?? 0) + change;
    this.#watchBlocking();
  }

  /** Only warns, because a program may leave its loop and go on leading. */
  #watchBlocking(): void {
    if (this.#isLeading && this.#loops === 0 && this.#candidates.size > 1) {
      this.#blockingTimer ??= this.#host.environment.setTimer(WARN_AFTER_MS, () => this.#warnOfBlocking(), true);
    } else {
      this.#blockingTimer?.cancel();
      this.#blockingTimer = undefined;
    }
  }

  #warnOfBlocking(): void {
    if (this.#hasWarnedOfBlocking || this.#term?.signal.aborted !== false) return;
    this.#hasWarnedOfBlocking = true;
    console.warn(
      `viewstamp: an election of ${quoted(this.name)} has waited ${WARN_AFTER_MS / 1000} s for another of the same ` +
        "client, which still leads although its loop has been left. Call election.close() in a finally block around the loop",
    );
  }

  #notify(): void {
    this.#changed();
    this.#nextChange();
  }

  #nextChange(): void {
    this.#change = new Promise((resolve) => {
      this.#changed = resolve;
    });
  }
}

class Term implements Leadership {
  static {
    showFields(Term, ({ name, term }) => ({ name, term }));
  }

  /** Resolves when this term no longer keeps another leader from being elected. Never rejects. */
  readonly over: Promise<void>;
  readonly #lock: AcquiredLock;
  readonly #controller: CheckedController = checkedController(() => this.#check());
  #settle: (end: Promise<void> | undefined) => void = () => {};
  #returned: Promise<void> | undefined;

  constructor(lock: AcquiredLock) {
    this.#lock = lock;
    // `maxHoldMs` is the ordinary end of a term, and the candidate queues again at once.
    this.use?.skipDelayAtLimit();
    this.over = new Promise((resolve) => {
      this.#settle = resolve;
    });
    lock.signal.addEventListener("abort", () => this.#lost(), { once: true });
    if (lock.signal.aborted) this.#lost();
  }

  get name(): string {
    return this.#lock.name;
  }

  get term(): bigint {
    return this.#lock.token;
  }

  get signal(): AbortSignal {
    this.#check();
    return this.#controller.signal;
  }

  /** `undefined` if the election's host is not a lock client. */
  get use(): Use | undefined {
    return this.#lock instanceof Use ? this.#lock : undefined;
  }

  /** Whether the term has ended for the program, while the drain decides when the lock is released. */
  get isDraining(): boolean {
    return this.use?.stopError !== undefined;
  }

  assertLeading(): void {
    this.#lock.assertHeld();
    // A closed election ends the term, but keeps the lock for its loop's body.
    if (this.signal.aborted) throw this.signal.reason;
  }

  /** An earlier loss keeps its own reason. */
  abort(reason: Error): void {
    // Reading a signal would count as the body's use of it.
    this.use?.checkExpiry();
    this.#controller.abort(this.use?.stopError ?? this.use?.loss ?? reason);
  }

  resign(): Promise<void> {
    // The signal aborts before the release, so the leader knows before the next term begins.
    this.abort(releasedError(this.name, this.term));
    this.#returned ??= this.#lock.release();
    this.#settle(this.#returned.catch(() => {}));
    return this.#returned;
  }

  #check(): void {
    if (this.#lock.signal.aborted) this.#lost();
  }

  #lost(): void {
    this.#controller.abort(this.#lock.signal.reason);
    this.#settle(undefined);
  }
}
