/**
 * Provides *awake time*: monotonic time minus the pauses of this process. Timeouts use it, so that a node that was
 * frozen does not blame its peers for the silence. A pause is detected when an event arrives long after the node's next
 * tick was due.
 * @module
 */

export class AwakeClock {
  readonly #tickMs: number;
  readonly #unnoticedPauseMs: number;
  #steppedAt: number;
  #pausedMs = 0;

  constructor(now: number, tickMs: number, unnoticedPauseMs: number) {
    this.#steppedAt = now;
    this.#tickMs = tickMs;
    this.#unnoticedPauseMs = unnoticedPauseMs;
  }

  /** The sum of the pauses so far. */
  get pausedMs(): number {
    return this.#pausedMs;
  }

  /** Records an event at monotonic time `now` and returns its awake time. `dueAt` is the next tick's deadline. */
  at(now: number, dueAt: number): number {
    const lateMs = now - Math.max(this.#steppedAt + this.#tickMs, this.monotonic(dueAt));
    this.#steppedAt = now;
    if (lateMs > this.#unnoticedPauseMs) this.#pausedMs += lateMs;
    return now - this.#pausedMs;
  }

  /** Converts an awake time since the last pause back to monotonic time. */
  monotonic(awake: number): number {
    return awake + this.#pausedMs;
  }
}
