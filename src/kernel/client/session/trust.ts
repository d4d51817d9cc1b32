/**
 * Computes how long a client may rely on something with a TTL, such as its session (docs/internals/replication.md). The
 * client's trust always ends before the TTL expires in the cluster. This is true even if the clocks drift or the
 * client's computer was suspended.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";

/** The wall and monotonic clocks are not read at the same instant, so a smaller jump between them is noise. */
const MIN_JUMP_MS = 2;

/**
 * A monotonic clock that includes the time for which the computer was suspended. The system's monotonic clock may stop
 * then, so a forward jump of the wall clock counts as suspension. A backward jump could cancel out a suspension, but
 * only if this clock is not read between the two events.
 */
export class SuspendAwareClock {
  static readonly #ofEnvironment: WeakMap<Environment, SuspendAwareClock> = new WeakMap();

  readonly #environment: Environment;
  /** The wall clock minus the monotonic clock, as of the last jump. */
  #wallOffset: number;
  #suspendedMs = 0;

  /** Returns the environment's shared clock. Keep-alives read it often, which detects jumps for all of its users. */
  static of(environment: Environment): SuspendAwareClock {
    return SuspendAwareClock.#ofEnvironment.getOrInsertComputed(environment, () => new SuspendAwareClock(environment));
  }

  private constructor(environment: Environment) {
    this.#environment = environment;
    this.#wallOffset = environment.wallNow() - environment.now();
  }

  /** A lower bound on the time: a difference that may be noise does not count as suspension. */
  earliest(): number {
    const now = this.#environment.now();
    this.#detectJump(now);
    return now + this.#suspendedMs;
  }

  /** An upper bound on the time: a difference that may be noise counts as suspension. */
  latest(): number {
    const now = this.#environment.now();
    return now + Math.max(0, this.#detectJump(now)) + this.#suspendedMs;
  }

  /** Converts a time of this clock to one of `environment.now()`, assuming no further suspension. */
  toMonotonic(moment: number): number {
    return moment - this.#suspendedMs;
  }

  /** Records a jump of the wall clock. Returns the remaining difference that is too small to count as one. */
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

  /** The cluster's TTL cannot expire before this time, by `environment.now()`. */
  get until(): number {
    return this.#clock.toMonotonic(this.#until);
  }

  /** Extends the deadline after a confirmation. `sent` is the time just before the request was sent. */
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
