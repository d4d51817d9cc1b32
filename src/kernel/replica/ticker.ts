/**
 * Sets the timer for the next `tick` event of a node's replication logic. Most commits postpone the next tick, and
 * resetting the timer each time would be costly. So a pending timer is only ever moved to an earlier time. If it fires
 * before the tick is due, it is set again.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";

/** A timer may fire this much early. */
const EARLY_MS = 1;

export interface TickerOptions {
  readonly environment: Environment;
  readonly core: { readonly nextTickAt: number };
  readonly tick: () => void;
  /** Called with the delay by which the timer fired late. */
  readonly late: (ms: number) => void;
}

export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  /** When the timer fires. `Infinity` if none is set; `-Infinity` while stopped, so that `follow` sets none. */
  #firesAt = Number.NEGATIVE_INFINITY;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#firesAt = Number.POSITIVE_INFINITY;
    this.#options.tick();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#firesAt = Number.NEGATIVE_INFINITY;
  }

  /** Call after each event that the replication logic has handled. */
  follow(now: number): void {
    const { core, environment } = this.#options;
    const { nextTickAt } = core;
    if (nextTickAt >= this.#firesAt) return;
    this.#firesAt = nextTickAt;
    this.#timer?.cancel();
    this.#timer = environment.setTimer(Math.max(0, Math.ceil(nextTickAt - now)), this.#fired);
  }

  readonly #fired = (): void => {
    const { core, environment, late, tick } = this.#options;
    const now = environment.now();
    late(Math.max(0, now - this.#firesAt));
    this.#firesAt = Number.POSITIVE_INFINITY;
    if (core.nextTickAt - now <= EARLY_MS) tick();
    else this.follow(now);
  };
}
