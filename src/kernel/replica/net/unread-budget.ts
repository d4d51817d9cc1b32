/**
 * Bounds the bytes that wait to be sent on all client connections together, so that clients that do not read cannot
 * exhaust the node's memory. Above half of the budget, long answers are refused and stalled connections are closed.
 * Above the whole budget, the connections with the longest queues are closed.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";

/** A connection that counts against the budget. */
export interface Reader {
  readonly queuedBytes: number;
  cutOff(reason: string): void;
}

/** A connection has stalled if its queue has not been seen empty for this long. */
const STALLED_MS = 5000;

/** While the budget is not exceeded, all queues are recounted at most this often. */
const RECOUNT_MS = 10;

export class UnreadBudget {
  readonly maxBytes: number;
  readonly #environment: Pick<Environment, "now">;
  /** The connections with unsent bytes when last counted. Draining is not reported, so counts may be too high. */
  readonly #queues: Map<Reader, { bytes: number; readonly since: number }> = new Map();
  #bytes = 0;
  #recountedAt = Number.NEGATIVE_INFINITY;

  constructor(maxBytes: number, environment: Pick<Environment, "now">) {
    this.maxBytes = maxBytes;
    this.#environment = environment;
  }

  /** Whether a further long answer may be queued. */
  hasCapacity(): boolean {
    this.#enforce();
    return this.#bytes <= this.maxBytes / 2;
  }

  /** Call after a connection's queue has grown. This may close it or other connections. */
  grew(reader: Reader): void {
    this.#count(reader, reader.queuedBytes);
    this.#enforce();
  }

  closed(reader: Reader): void {
    this.#count(reader, 0);
  }

  #count(reader: Reader, bytes: number): void {
    const queue = this.#queues.get(reader);
    this.#bytes += bytes - (queue?.bytes ?? 0);
    if (bytes === 0) this.#queues.delete(reader);
    else if (queue === undefined) this.#queues.set(reader, { bytes, since: this.#environment.now() });
    else queue.bytes = bytes;
  }

  #enforce(): void {
    if (this.#bytes <= this.maxBytes / 2) return;
    const now = this.#environment.now();
    if (this.#bytes <= this.maxBytes && now - this.#recountedAt < RECOUNT_MS) return;
    this.#recountedAt = now;
    for (const reader of this.#queues.keys()) this.#count(reader, reader.queuedBytes);
    for (const [reader, { bytes, since }] of [...this.#queues].sort(([, a], [, b]) => b.bytes - a.bytes)) {
      if (this.#bytes <= (now - since > STALLED_MS ? this.maxBytes / 2 : this.maxBytes)) continue;
      this.closed(reader);
      reader.cutOff(`it has left ${bytes} bytes unread, and all clients together may leave ${this.maxBytes}`);
    }
  }
}
