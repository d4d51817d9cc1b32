/**
 * Limits a client's calls in flight while another node relays its connection to the primary. The primary normally
 * delays large replies to a slow client. But a relay reads at full speed, and must disconnect the client if its queue
 * overflows. So the client asks for no more reply bytes than a relay can queue.
 * @module
 */

/** The reply bytes that may be outstanding, separately for commands and queries. A relay queues up to 16 MiB. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** The assumed size of a reply before any has arrived. */
const FIRST_REPLY_BYTES = 128 * 1024;
/** The estimate rises at once with a large reply, and falls by this factor with each smaller one. */
const DECAY = 0.95;

export class ReplyWindow {
  #replyBytes: number = FIRST_REPLY_BYTES;

  /** The number of calls that may be in flight. */
  get size(): number {
    return Math.ceil(WINDOW_BYTES / this.#replyBytes);
  }

  received(bytes: number): void {
    this.#replyBytes = Math.max(1, bytes, this.#replyBytes * DECAY);
  }
}
