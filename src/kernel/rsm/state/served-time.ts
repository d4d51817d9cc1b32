/**
 * Tracks the last moment at which, as far as this node knows, the cluster could commit. The cluster's clock keeps
 * advancing while nothing can commit, but clients cannot renew their HTTP leases then. So the primary logs the length
 * of such a pause, and leases and idempotency keys do not count it.
 *
 * A new primary infers the start of the pause from its last entry and the heartbeats that followed without a gap. If it
 * has missed some heartbeats, it overestimates the pause, and a lease lasts longer by at most its TTL.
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
   * Records a heartbeat. After a gap of more than `maxGapMs`, heartbeats are ignored until another entry is executed:
   * only then is the pause known to be logged, because the primary logs a pause before any other entry.
   */
  heard({ time, impaired }: Heartbeat, executedTime: number, maxGapMs: number): void {
    this.advance(executedTime);
    // This can lower `#until`, because a new view may restart the clock from a lower time.
    if (!impaired && time - this.#until <= maxGapMs) this.#until = time;
  }

  /**
   * Called when this node's view `vid` becomes active at time `present`. `lastVid` and `lastTime` describe the last log
   * entry. Its time is ignored if this node has led that view or a later view, and so knows when commits stopped.
   */
  begin(vid: number, present: number, lastVid: number, lastTime: number): void {
    if (this.#ledVid < lastVid) this.advance(lastTime);
    // A view may restart the clock from a lower time than an earlier view announced.
    this.#until = Math.min(this.#until, present);
    this.#ledVid = vid;
  }
}
