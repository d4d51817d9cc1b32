/**
 * Computes when the primary may next do a batch of work for live queries. Each batch adds a pause in proportion to its
 * cost, so that subscribers cannot take all of the node's time from the writers.
 * @module
 */

/** Up to this much idle time is credited against the pause, so that a short burst of writes causes no delay. */
const CREDIT_MS = 20;

export class Pause {
  nextTime: number = Number.NEGATIVE_INFINITY;
  readonly #maxMs: number;

  constructor(maxMs: number) {
    this.#maxMs = maxMs;
  }

  extendTo(time: number): void {
    this.nextTime = Math.max(this.nextTime, time);
  }

  delay(ms: number, now: number): void {
    this.nextTime = Math.min(now + this.#maxMs, Math.max(this.nextTime, now - CREDIT_MS) + ms);
  }
}
