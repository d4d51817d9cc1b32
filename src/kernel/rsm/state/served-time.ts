/**
 * Tracks the last moment at which, as far as this node knows, the cluster could commit. The cluster's clock also
 * advances while it cannot, but clients cannot renew their HTTP leases then. So the primary logs the length of such a
 * pause, and leases and idempotency keys do not count it.
 *
 * A new primary knows when the pause began from its last entry and the unbroken heartbeats after it. If it has missed
 * some, a lease only lasts longer, by at most its TTL.
 * @module
 */
import type { Heartbeat } from "../../protocol/messages.ts";

export class ServedTime {
  #until = 0;
  /** The last view that this node has led. */
  #ledVid = 0;

  get until(): number {
    return this.#until;
  }

  advance(time: number): void {
    this.#until = Math.max(this.#until, time);
  }

  /**
   * After a gap of more than `maxGapMs`, heartbeats prove nothing until an entry has been executed, because the primary
   * logs a pause before any other entry.
   */
  heard({ time, impaired }: Heartbeat, executedTime: number, maxGapMs: number): void {
    this.advance(executedTime);
    // This also follows a view that continues from a lower time.
    if (!impaired && time - this.#until <= maxGapMs) this.#until = time;
  }

  /**
   * This node's view `vid` has become active at the time `present`. Its last entry is of view `lastVid` and has the
   * time `lastTime`. If this node appended that entry, it knows better when the commits stopped.
   */
  begin(vid: number, present: number, lastVid: number, lastTime: number): void {
    if (this.#ledVid < lastVid) this.advance(lastTime);
    // A view may continue from a lower time than an earlier one announced.
    this.#until = Math.min(this.#until, present);
    this.#ledVid = vid;
  }
}
