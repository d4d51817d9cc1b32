/**
 * Replicated time: never a wall clock. It goes on with the monotonic clock of each primary, from the latest that is known of the
 * one before, by its entries or its heartbeats: so it counts when nothing is asked, too. Between two entries it is never more than
 * what has truly passed.
 * @module
 */
import type { AwakeClock } from "../awake-clock.ts";

export class ReplicatedTime {
  readonly #clock: AwakeClock;
  /** The latest that was told in a view, by its primary after it had become active; only that of the newest such view. */
  #told = { vid: 0, time: 0 };
  /** When this primary's view became active, by the monotonic clock, and what time it was. */
  #activation: { readonly vid: number; readonly at: number; readonly time: number } | undefined;

  constructor(clock: AwakeClock) {
    this.#clock = clock;
  }

  /** The primary of an active view has said what time it is. A later one may have gone on from less. */
  heard(vid: number, time: number): void {
    if (vid < this.#told.vid) return;
    this.#told = { vid, time: vid === this.#told.vid ? Math.max(this.#told.time, time) : time };
  }

  /**
   * This primary's view has just become active; its last entry was stamped in view `lastVid`, at `lastTime`. What was told in an
   * earlier view than that does not count: the entries of that view may have gone on from less.
   */
  begin(vid: number, now: number, lastVid: number, lastTime: number): void {
    const told = this.#told.vid >= lastVid ? this.#told.time : 0;
    this.#activation = { vid, at: this.#clock.monotonic(now), time: Math.max(told, lastTime) };
  }

  /** It is over. */
  end(): void {
    this.#activation = undefined;
  }

  /**
   * What it is now, at the primary of an active view. This process's pauses count: under load there may be many, and what should
   * last for a second would last for several.
   */
  at(now: number): number {
    if (this.#activation === undefined) return this.#told.time;
    const { vid, at, time } = this.#activation;
    this.heard(vid, Math.floor(time + (this.#clock.monotonic(now) - at)));
    return this.#told.time;
  }
}
