/**
 * The slowest recent acknowledgement of one backup.
 * @module
 */

/** A sample counts for at least one window and, while samples keep coming, at most two. That spans snapshots and full GCs. */
const WINDOW_MS = 120_000;

export class AckPace {
  #windowEndsAt = Number.NEGATIVE_INFINITY;
  #current = 0;
  #previous = 0;

  get slowestMs(): number {
    return Math.max(this.#current, this.#previous);
  }

  record(ms: number, now: number): void {
    if (now >= this.#windowEndsAt) {
      this.#windowEndsAt = now + WINDOW_MS;
      this.#previous = this.#current;
      this.#current = 0;
    }
    if (ms > this.#current) this.#current = ms;
  }
}
