/**
 * How long to wait before trying again: the first retry is immediate, then longer each time, with seeded jitter.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";
import { backoffMs } from "../../util/backoff.ts";

const FIRST_MS = 5;
export const MAX_BACKOFF_MS = 200;

export class Backoff {
  readonly #environment: Environment;
  #tries = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** Something went well, or there is news: the next try need not wait. */
  reset(): void {
    this.#tries = 0;
  }

  /** Whether the next try waits as long as any. */
  get isLong(): boolean {
    return this.#tries > 0 && backoffMs(FIRST_MS, this.#tries - 1) >= MAX_BACKOFF_MS;
  }

  tried(): void {
    this.#tries++;
  }

  /** How many milliseconds the next try waits, 0 for the first. Each call rolls the dice again. */
  delay(): number {
    if (this.#tries === 0) return 0;
    return backoffMs(FIRST_MS, this.#tries - 1, { maxMs: MAX_BACKOFF_MS, jitter: this.#environment.random() });
  }
}

/** Holds everything back after a refusal, for as long as the back-off says. */
export class SendPause {
  readonly #environment: Environment;
  readonly #over: () => void;
  readonly #backoff: Backoff;
  #paused = false;
  #timer: Timer | undefined;

  constructor(environment: Environment, over: () => void) {
    this.#environment = environment;
    this.#over = over;
    this.#backoff = new Backoff(environment);
  }

  get isPaused(): boolean {
    return this.#paused;
  }

  /** There was a refusal. Several in one turn count as one. */
  start(): void {
    if (this.#paused) return;
    this.#paused = true;
    const wait = this.#backoff.delay();
    this.#backoff.tried();
    if (wait === 0) this.#environment.afterIteration(() => this.#end());
    else this.#timer = this.#environment.setTimer(wait, () => this.#end());
  }

  /** Ends it without a word. */
  cancel(): void {
    this.#paused = false;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The last try went well. */
  progress(): void {
    this.#backoff.reset();
  }

  #end(): void {
    if (!this.#paused) return;
    this.cancel();
    this.#over();
  }
}
