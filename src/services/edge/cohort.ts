/**
 * Keeps the calls that began in one task in step, so that their first attempts and their retries can share requests.
 *
 * Only microtasks pass while a cohort forms, and calls never change their cohort. So in a Worker all that a cohort
 * shares belongs to one incoming request.
 * @module
 */
import type { Environment, Timer } from "../../kernel/protocol/environment.ts";

type Clock = Pick<Environment, "random" | "randomId" | "setTimer">;

/** A cohort is complete after this many rounds of microtasks without a new call. */
const QUIET_ROUNDS = 16;
/** How long attempts that have their credential wait for the credentials of the others. */
const LINGER_MS = 10;

export function newKey(clock: Clock): string {
  return clock.randomId() + clock.randomId();
}

/** Forms the cohorts of one client. */
export class Cohorts {
  #forming: Promise<Cohort> | undefined;
  #round = 0;
  #lastRound = 0;

  /**
   * A Worker can be terminated while a cohort forms, which drops its microtasks. So a call joins a cohort only after it
   * has seen the rounds advance.
   */
  async join(clock: Clock): Promise<Cohort> {
    const round = this.#round;
    await undefined;
    this.#lastRound = this.#round + QUIET_ROUNDS;
    if (round === this.#round) this.#forming = this.#form(clock);
    return this.#forming as Promise<Cohort>;
  }

  async #form(clock: Clock): Promise<Cohort> {
    while (this.#round++ < this.#lastRound) await undefined;
    return new Cohort(clock);
  }
}

/** Adds a user of some work. */
type Shared = (callback: (result: never) => void) => Timer;

export class Cohort {
  /** Picks the first address if the primary is unknown, and the jitter of the retries. */
  readonly random: number;
  readonly #clock: Clock;
  readonly #shared: Map<string, Shared> = new Map();
  readonly #ready: (() => void)[] = [];
  #keyPrefix: string | undefined;
  #keys = 0;
  #unready = 0;
  #linger: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.random = clock.random();
  }

  /**
   * A new idempotency key. Randomness is slow, so a cohort draws it once. Once for each client would not do, because
   * a platform can clone a function from a snapshot.
   */
  newKey(): string {
    this.#keyPrefix ??= newKey(this.#clock);
    return this.#keyPrefix + this.#keys++;
  }

  /** Settles as `pending` does, but in the same microtask round as the other calls that are in here. */
  async together<T>(pending: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#linger?.cancel();
      this.#linger = undefined;
      for (const resolve of this.#ready.splice(0)) resolve();
    };
    this.#unready++;
    try {
      return await pending;
    } finally {
      await new Promise<void>((resolve) => {
        this.#ready.push(resolve);
        if (--this.#unready === 0) release();
        else this.#linger ??= this.#clock.setTimer(LINGER_MS, release);
      });
    }
  }

  /**
   * Starts some work unless it already runs under this key, and stops it once all its users have cancelled. Each
   * callback runs in the asynchronous context of its own call, from which a credential function may read its user.
   */
  share<T>(key: string, start: (done: (result: T) => void) => Timer, callback: (result: T) => void): Timer {
    return (this.#shared.get(key) ?? this.#begin(key, start))(callback);
  }

  #begin<T>(key: string, start: (done: (result: T) => void) => Timer): Shared {
    let work: Timer;
    let users = 0;
    const end = (): void => {
      work.cancel();
      if (this.#shared.get(key) === shared) this.#shared.delete(key);
    };
    const result = new Promise<T>((resolve) => {
      work = start((value) => {
        end();
        resolve(value);
      });
    });
    const shared: Shared = (callback) => {
      let isWanted = true;
      users++;
      void result.then((value) => isWanted && callback(value as never));
      return {
        cancel() {
          if (isWanted && --users === 0) end();
          isWanted = false;
        },
      };
    };
    this.#shared.set(key, shared);
    return shared;
  }
}
