/**
 * Gives the replication logic this node's wall time, although that logic may not read a clock. Each tick event brings
 * the wall time, and between ticks it is extrapolated from the monotonic time.
 * @module
 */
import type { AwakeClock } from "../awake-clock.ts";

export class WallClock {
  readonly #clock: AwakeClock;
  #skewMs: number | undefined;

  constructor(clock: AwakeClock) {
    this.#clock = clock;
  }

  /** Wall time minus monotonic time; `undefined` before the first tick. It changes when the wall clock is set. */
  get skewMs(): number | undefined {
    return this.#skewMs;
  }

  ticked(wallNow: number, now: number): void {
    this.#skewMs = wallNow - this.monotonic(now);
  }

  /** The monotonic time in whole milliseconds. Unlike `now`, it includes this process's pauses. */
  monotonic(now: number): number {
    return Math.floor(this.#clock.monotonic(now));
  }

  read(now: number): number | undefined {
    return this.#skewMs === undefined ? undefined : Math.floor(this.#skewMs + this.monotonic(now));
  }
}
