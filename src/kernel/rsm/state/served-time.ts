/**
 * Tracks when the cluster was last able to commit, as far as this node knows. While nothing can commit, clients cannot
 * renew their HTTP leases, but the cluster's clock keeps advancing. So the primary logs the length of such a pause. The
 * TTLs of leases and idempotency keys exclude that time.
 *
 * A new primary must estimate when the pause began. It takes the time of its last entry, and follows the later
 * heartbeats up to their first gap. Missed heartbeats make the pause look longer. A lease then gains at most one TTL.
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
