/**
 * Bounds the memory of the events that a node's watch streams are collecting or sending. An event can consist of
 * several pages, and is sent only when all of them have arrived.
 * @module
 */
import { HEAP_SHARES } from "../../../kernel/protocol/heap-shares.ts";

/** A full socket buffer takes this long to drain at about 150 kB a second. */
const STALL_MS = 10_000;

/** An event in memory, or a stream that keeps one there. */
export interface EventHolder {
  /** Ends each stream that has an event ready, but whose client has read none of it since `time`. */
  evictIfStalledSince(time: number): void;
}

interface Waiter {
  readonly bytes: number;
  readonly isWhole: boolean;
  readonly resume: () => void;
}

export class EventMemory {
  readonly #maxBytes: number;
  readonly #held: Map<EventHolder, number> = new Map();
  /** Oldest first. */
  readonly #waiting: Map<EventHolder, Waiter> = new Map();
  /** The sum of `#held`. */
  #bytes = 0;
  /**
   * One event at a time may have any size and is not counted. Otherwise several half-collected events could wait for
   * each other's memory for ever.
   */
  #unlimited: EventHolder | undefined;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(heapBytes: number) {
    this.#maxBytes = heapBytes * HEAP_SHARES.bursts.httpEvents;
  }

  /**
   * `isWhole` means that these bytes are a complete event. Half of the memory is reserved for such events, so that
   * large snapshots do not hold them up.
   */
  tryReserve(holder: EventHolder, bytes: number, isWhole: boolean): boolean {
    if (holder === this.#unlimited) return true;
    if (this.#bytes + bytes <= (isWhole ? this.#maxBytes : this.#maxBytes / 2)) {
      this.#held.set(holder, (this.#held.get(holder) ?? 0) + bytes);
      this.#bytes += bytes;
      return true;
    }
    if (this.#unlimited !== undefined) return false;
    this.#forget(holder);
    this.#unlimited = holder;
    return true;
  }

  /** Resolves once the bytes are reserved, or the holder is released. Call it after `tryReserve` has failed. */
  waitFor(holder: EventHolder, bytes: number, isWhole: boolean): Promise<void> {
    return new Promise((resume) => this.#waiting.set(holder, { bytes, isWhole, resume }));
  }

  release(holder: EventHolder): void {
    this.#waiting.get(holder)?.resume();
    this.#waiting.delete(holder);
    if (holder === this.#unlimited) this.#unlimited = undefined;
    else if (!this.#held.has(holder)) return;
    this.#forget(holder);
    for (const [waiter, { bytes, isWhole, resume }] of this.#waiting) {
      if (this.tryReserve(waiter, bytes, isWhole)) {
        this.#waiting.delete(waiter);
        resume();
      } else if (isWhole) return;
    }
  }

  /** While streams wait for memory, ends those whose clients have stopped reading in the middle of an event. */
  evictStalled(now: number): void {
    if (this.#waiting.size === 0 || now - this.#checkedAt < STALL_MS / 10) return;
    this.#checkedAt = now;
    for (const holder of [this.#unlimited, ...this.#held.keys()]) holder?.evictIfStalledSince(now - STALL_MS);
  }

  #forget(holder: EventHolder): void {
    this.#bytes -= this.#held.get(holder) ?? 0;
    this.#held.delete(holder);
  }
}
