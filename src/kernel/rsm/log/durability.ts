/**
 * Tracks how much of the log is durable. The log may be truncated while a write is in progress. That write then does
 * not count for the truncated indexes, because they may have new entries.
 * @module
 */

interface PendingAppend {
  readonly write: number;
  readonly bytes: number;
  seqno: number;
}

export class LogDurability {
  #seqno: number;
  #write = 0;
  #truncateWrite = 0;
  #pending: PendingAppend[] = [];
  #pendingBytes = 0;
  /** The writes in progress, oldest first. */
  #issued: { readonly write: number; readonly at: number }[] = [];
  #finishedAt = Number.NEGATIVE_INFINITY;

  constructor(seqno: number) {
    this.#seqno = seqno;
  }

  /** The log is durable through this seqno. */
  get seqno(): number {
    return this.#seqno;
  }

  /** All writes through this number are durable. */
  get write(): number {
    return this.#write;
  }

  /** Whether every truncation is durable. */
  get isTruncated(): boolean {
    return this.#write >= this.#truncateWrite;
  }

  /** The size of the entries that the storage has been given and has not yet made durable. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  issued(write: number, now: number): void {
    this.#issued.push({ write, at: now });
  }

  /** The age of the oldest write in progress, or 0. */
  waitedMs(now: number): number {
    return now - (this.#issued[0]?.at ?? now);
  }

  /** How long the disk has had work but completed none. Unlike `waitedMs`, this excludes waiting for earlier syncs. */
  stalledMs(now: number): number {
    return Math.min(this.waitedMs(now), now - this.#finishedAt);
  }

  appended(write: number, seqno: number, bytes: number): void {
    this.#pending.push({ write, seqno, bytes });
    this.#pendingBytes += bytes;
  }

  truncated(write: number, seqno: number): void {
    this.#truncateWrite = write;
    this.#seqno = Math.min(this.#seqno, seqno);
    for (const append of this.#pending) append.seqno = Math.min(append.seqno, seqno);
  }

  /** A durable snapshot covers the log through `seqno`. With `keepsTail`, the later entries stay in the log. */
  restarted(seqno: number, keepsTail: boolean): void {
    this.#seqno = keepsTail ? Math.max(this.#seqno, seqno) : seqno;
    if (keepsTail) return;
    this.#pending = [];
    this.#pendingBytes = 0;
  }

  durable(write: number, now: number): void {
    this.#finishedAt = now;
    this.#write = Math.max(this.#write, write);
    while ((this.#issued[0]?.write ?? Number.POSITIVE_INFINITY) <= write) this.#issued.shift();
    let done = 0;
    for (const append of this.#pending) {
      if (append.write > write) break;
      this.#seqno = Math.max(this.#seqno, append.seqno);
      this.#pendingBytes -= append.bytes;
      done++;
    }
    if (done > 0) this.#pending.splice(0, done);
  }
}
