/**
 * How long a client may believe in what the cluster keeps for it for a time, its session above all: always less long than the
 * cluster keeps it (docs/internals/replication.md).
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";

/** Clocks are read one after the other and to the millisecond: no more than that is sleep, or a clock that was set. */
const MIN_JUMP_MS = 2;

/**
 * The monotonic clock made whole: on a machine that is suspended it may stand still, and then the wall clock has run ahead of
 * it. A wall clock that is set back hides no sleep of before or after, as long as the clock is looked at in between.
 */
export class SuspendAwareClock {
  static readonly #ofEnvironment: WeakMap<Environment, SuspendAwareClock> = new WeakMap();

  readonly #environment: Environment;
  /** By so much the wall clock was ahead when it was last found to have moved by itself. */
  #wallOffset: number;
  #suspendedMs = 0;

  /** There is one for each: who only waits does not look at it in between, but each keep-alive does. */
  static of(environment: Environment): SuspendAwareClock {
    let clock = SuspendAwareClock.#ofEnvironment.get(environment);
    if (clock === undefined)
      SuspendAwareClock.#ofEnvironment.set(environment, (clock = new SuspendAwareClock(environment)));
    return clock;
  }

  private constructor(environment: Environment) {
    this.#environment = environment;
    this.#wallOffset = environment.wallNow() - environment.now();
  }

  /** Now, or a little earlier: what is not surely sleep does not count. */
  earliest(): number {
    const now = this.#environment.now();
    this.#detectJump(now);
    return now + this.#suspendedMs;
  }

  /** Now, or a little later: what may be sleep counts. */
  latest(): number {
    const now = this.#environment.now();
    return now + Math.max(0, this.#detectJump(now)) + this.#suspendedMs;
  }

  /** A moment of this clock as `environment.now()` will show it, if the machine does not sleep before. */
  toMonotonic(moment: number): number {
    return moment - this.#suspendedMs;
  }

  /** How far the wall clock has moved by itself, less than counts. */
  #detectJump(now: number): number {
    const ahead = this.#environment.wallNow() - now;
    const moved = ahead - this.#wallOffset;
    if (Math.abs(moved) < MIN_JUMP_MS) return moved;
    this.#wallOffset = ahead;
    this.#suspendedMs += Math.max(0, moved);
    return 0;
  }
}

export class Trust {
  readonly #clock: SuspendAwareClock;
  readonly #ttlMs: number;
  #until: number;

  constructor(clock: SuspendAwareClock, ttlMs: number, opening: number, driftPercent: number) {
    this.#clock = clock;
    this.#ttlMs = ttlMs;
    this.#until = opening + this.#shortened(driftPercent);
  }

  /** Until this moment (`environment.now()`) the cluster cannot have ended it. */
  get until(): number {
    return this.#clock.toMonotonic(this.#until);
  }

  /** The cluster has confirmed it after `sent`: the moment *before* the question left, not the answer's. */
  confirm(sent: number, driftPercent: number): void {
    this.#until = Math.max(this.#until, sent + this.#shortened(driftPercent));
  }

  isOver(): boolean {
    return this.#clock.latest() >= this.#until;
  }

  #shortened(driftPercent: number): number {
    return this.#ttlMs * (1 - driftPercent / 100);
  }
}
