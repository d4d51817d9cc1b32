/**
 * Tracks the batches of log entries that the primary has sent to one follower, and that are not yet acknowledged. The
 * primary uses their size and age for flow control, and to tell how far the follower lags.
 * @module
 */

interface Batch {
  /** The seqno of the batch's last entry. */
  readonly seqno: number;
  readonly bytes: number;
  readonly sentAt: number;
  /** The bytes in flight when the batch was sent, including the batch. */
  readonly queuedBytes: number;
}

export class InFlight {
  #batches: Batch[] = [];
  #bytes = 0;
  #msPerByte = Number.POSITIVE_INFINITY;

  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /** How long the follower will need for the bytes in flight, at the speed of its last acknowledgement. */
  get drainMs(): number {
    return this.#bytes === 0 ? 0 : this.#bytes * this.#msPerByte;
  }

  /** The age of the oldest batch. */
  lagMs(now: number): number {
    return now - (this.#batches[0]?.sentAt ?? now);
  }

  add(seqno: number, bytes: number, now: number): void {
    this.#bytes += bytes;
    this.#batches.push({ seqno, bytes, sentAt: now, queuedBytes: this.#bytes });
  }

  acknowledged(seqno: number, now: number): void {
    let done = 0;
    for (const batch of this.#batches) {
      if (batch.seqno > seqno) break;
      this.#bytes -= batch.bytes;
      if (batch.queuedBytes > 0) this.#msPerByte = (now - batch.sentAt) / batch.queuedBytes;
      done++;
    }
    this.#batches.splice(0, done);
  }

  clear(): void {
    this.#batches = [];
    this.#bytes = 0;
  }
}
