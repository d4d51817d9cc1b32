/**
 * Monotonic time without this process's own pauses. A long gap between events means that this process was paused, and
 * must not count as silence of its peers.
 * @module
 */

export class AwakeClock {
  readonly #tickMs: number;
  readonly #longestGapMs: number;
  #steppedAt: number;
  #pausedMs = 0;

  constructor(now: number, tickMs: number, longestGapMs: number) {
    this.#steppedAt = now;
    this.#tickMs = tickMs;
    this.#longestGapMs = longestGapMs;
  }

  /** Records an event at the monotonic time `now`, and returns its awake time. */
  at(now: number): number {
    const gap = now - this.#steppedAt;
    this.#steppedAt = now;
    if (gap > this.#longestGapMs) this.#pausedMs += gap - this.#tickMs;
    return now - this.#pausedMs;
  }

  /** Converts the awake time of the current event back to monotonic time. */
  monotonic(awake: number): number {
    return awake + this.#pausedMs;
  }
}
