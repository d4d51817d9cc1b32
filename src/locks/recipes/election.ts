/**
 * Leadership as a long-held exclusive lock: a candidate stands in line, leads while it holds the lock, and stands in line
 * again when it has lost it. The term is the fencing token.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";
import { backoffMs } from "../../util/backoff.ts";
import { type CheckedController, checkedController } from "../client/checked-signal.ts";
import { releasedError } from "../client/errors.ts";
import { showFacts } from "../client/shown.ts";
import type { AcquiredLock } from "../client/types.ts";
import { isForeign } from "./observer.ts";
import { firstOf, pause } from "./pause.ts";

/** Options of `elect`. */
export interface ElectOptions {
  /** Ends the candidacy, as `close` does. */
  readonly signal?: AbortSignal;
  /**
   * A term lasts for this many milliseconds at most: then it is lost, `data.reason` is `maxHoldMs`, and the candidate stands
   * in line again, behind all others. Default: no limit.
   */
  readonly maxHoldMs?: number;
  /**
   * If the leader's session is lost (it is dead or cut off, and has not resigned), nobody is elected for so many
   * milliseconds after that, at most 60 000: time for what it has sent to arrive or fail. Default 0.
   */
  readonly lockDelayMs?: number;
  /** Who stands for election, shown to people and to those who observe. At most 256 characters. Default: the `owner` of the client. */
  readonly owner?: string;
}

/** One term of office. */
export interface Leadership {
  /** Of the election. */
  readonly name: string;
  /** The fencing token of this term: greater than that of every earlier leader. Send it along with each write. */
  readonly term: bigint;
  /**
   * Aborted when the term is over: lost (before another can be elected, a steal apart; in a process that stands still, as soon
   * as it wakes), resigned or closed.
   */
  readonly signal: AbortSignal;
  /**
   * Looks at the clock itself, so it is right even in a process that has just woken up.
   * @throws {ViewstampError} `LockLost` unless this process surely leads at this moment
   */
  assertLeading(): void;
  /** Ends the term; resolves once another can be elected. The candidate stands in line again, behind all others. */
  resign(): Promise<void>;
}

/** What an election is held with. */
export interface ElectionHost {
  readonly environment: Environment;
  /** Aborted when the client is closed. */
  readonly ended: AbortSignal;
  acquire(name: string, options: { readonly signal: AbortSignal }): Promise<AcquiredLock>;
  /** Resolves when the cluster knows of all that was given back or given up; never rejects. */
  returned(): Promise<void>;
  /** Why the cluster takes no calls now, as far as is known. */
  trouble(): unknown;
}

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 5000;

/**
 * A candidacy: it stands for election from the moment it is made until it is closed, and again after each loss. Iterate
 * over it to be told of each term. Nothing in it rejects or throws because leadership was lost.
 *
 * @example
 * ```ts
 * await using election = locks.elect("scheduler");
 * for await (const { term, signal } of election) {
 *   try {
 *     await schedule({ fence: term, signal });
 *   } catch (error) {
 *     if (!signal.aborted) throw error; // the term is over, and it stands for election again
 *   }
 * }
 * ```
 */
export class Election implements AsyncIterable<Leadership> {
  /** As it was asked for. */
  readonly name: string;
  readonly #host: ElectionHost;
  readonly #stop: ReturnType<typeof firstOf>;
  /** It stands no more, and another can be elected. */
  readonly #left: Promise<void>;
  #term: Term | undefined;
  #trouble: unknown;
  #isOver = false;
  /** Why it will never lead again, whatever it tries. */
  #failure: unknown;
  #changed: () => void = () => {};
  #change: Promise<void> = Promise.resolve();

  /** Begins to campaign; `elect` checks the name before. */
  constructor(host: ElectionHost, name: string, { signal }: ElectOptions = {}) {
    this.name = name;
    this.#host = host;
    this.#nextChange();
    this.#stop = firstOf([host.ended, signal]);
    const done = this.#campaign().finally(() => {
      this.#stop.release();
      this.#isOver = true;
      this.#tell();
    });
    // It may have been elected just then, and not have heard of it.
    this.#left = done.then(() => host.returned());
  }

  /** The term that this process has now, if it leads. */
  get leadership(): Leadership | undefined {
    return this.#term?.signal.aborted === false ? this.#term : undefined;
  }

  /**
   * Why the last attempt to stand for election failed, or why the cluster cannot be reached now; `undefined` when all is well.
   * It is tried again.
   */
  get trouble(): unknown {
    // In line one waits for as long as it takes, also for a cluster that is not there: no attempt fails by that.
    return this.#trouble ?? (this.#isOver ? undefined : this.#host.trouble());
  }

  /** Resigns and stands no more; iterations end. Resolves once another can be elected. */
  async close(): Promise<void> {
    this.#stop.abort();
    await this.#left;
  }

  /** Closes: for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Each term of this process. The candidacy goes on while the loop is busy: the next term may have begun before it is asked for,
   * and one that is over by then is left out. Ends when the candidacy is closed. Leaving the loop closes nothing.
   * @throws {ViewstampError} `WrongCluster` (it was founded or restored anew) or `WrongProtocol`: this client can
   * never lead again, and the candidacy has ended
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Leadership, void, undefined> {
    let last: Leadership | undefined;
    for (;;) {
      const change = this.#change;
      const now = this.leadership;
      if (now !== undefined && now !== last) {
        last = now;
        yield now;
      } else if (!this.#isOver) await change;
      else if (this.#failure === undefined) return;
      else throw this.#failure;
    }
  }

  async #campaign(): Promise<void> {
    const { signal } = this.#stop;
    for (let failures = 0; !signal.aborted; ) {
      try {
        const lock = await this.#host.acquire(this.name, { signal });
        failures = 0;
        this.#trouble = undefined;
        await this.#lead(lock);
      } catch (error) {
        if (signal.aborted) return;
        this.#trouble = error;
        if (isForeign(error)) {
          this.#failure = error;
          return;
        }
        await pause(this.#host.environment, backoffMs(MIN_PAUSE_MS, failures++, { maxMs: MAX_PAUSE_MS }), signal);
      }
    }
  }

  async #lead(lock: AcquiredLock): Promise<void> {
    const { signal } = this.#stop;
    const term = new Term(lock);
    const resign = (): void => void term.resign();
    signal.addEventListener("abort", resign);
    if (signal.aborted) resign();
    this.#term = term;
    this.#tell();
    await term.over;
    signal.removeEventListener("abort", resign);
  }

  #tell(): void {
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
    showFacts(Term, ({ name, term }) => ({ name, term }));
  }

  /** Settles when another can be elected, as far as this term was in the way; never rejects. */
  readonly over: Promise<void>;
  readonly #lock: AcquiredLock;
  readonly #controller: CheckedController = checkedController(() => this.#check());
  #settle: (end: Promise<void> | undefined) => void = () => {};
  #returned: Promise<void> | undefined;

  constructor(lock: AcquiredLock) {
    this.#lock = lock;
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

  assertLeading(): void {
    this.#lock.assertHeld();
  }

  resign(): Promise<void> {
    // Whoever works under this term hears of its end before the next one's begins; if it is lost already, of that.
    if (!this.signal.aborted) this.#controller.abort(releasedError(this.name, this.term));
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
