/**
 * Computes how long a client waits before it dials or sends again. The first retry is immediate, and later ones wait
 * exponentially longer, with jitter.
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

  /** Makes the next try immediate. */
  reset(): void {
    this.#tries = 0;
  }

  /** Whether the delay has reached its maximum. */
  get isLong(): boolean {
    return this.#tries > 0 && backoffMs(FIRST_MS, this.#tries - 1) >= MAX_BACKOFF_MS;
  }

  tried(): void {
    this.#tries++;
  }

  /** The wait before the next try in milliseconds, 0 for the first. Each call draws new jitter. */
  delay(): number {
    if (this.#tries === 0) return 0;
    return backoffMs(FIRST_MS, this.#tries - 1, { maxMs: MAX_BACKOFF_MS, jitter: this.#environment.random() });
  }
}

/** Stops the client from sending for a back-off period after a refusal. */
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

  /** Starts a pause. Refusals that arrive during a pause do not extend it. */
  start(): void {
    if (this.#paused) return;
    this.#paused = true;
    const wait = this.#backoff.delay();
    this.#backoff.tried();
    if (wait === 0) this.#environment.afterIteration(() => this.#end());
    else this.#timer = this.#environment.setTimer(wait, () => this.#end());
  }

  /** Ends the pause without calling back. */
  cancel(): void {
    this.#paused = false;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Resets the back-off, because the primary has served a request. */
  progress(): void {
    this.#backoff.reset();
  }

  #end(): void {
    if (!this.#paused) return;
    this.cancel();
    this.#over();
  }
}
