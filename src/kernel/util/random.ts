/**
 * Generates pseudo-random numbers from a seed, for the jitter of timeouts. The replication logic must be deterministic
 * for the simulator, so it cannot use `Math.random`.
 * @module
 */

/** Mulberry32 (Tommy Ettinger, 2017): small, fast, good enough for jitter; never for secrets. */
export class SeededRandom {
  #state: number;

  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  /** The next number in [0, 1). */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296;
  }
}
