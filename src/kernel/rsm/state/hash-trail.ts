/**
 * Remembers the hash of a replica's results at each recent log index. Replicas execute at different speeds, and with
 * this history their hashes can still be compared at the same index.
 * @module
 */
import type { HashSeries, SeqnoRange } from "../../protocol/results.ts";

const LENGTH = 4096;

export class HashTrail {
  /** A ring buffer with the last `LENGTH` hashes of the indexes from `#first` to `#last`. */
  #hashes: number[];
  readonly #first: number;
  #last: number;

  constructor(seqno: number, hash: number) {
    this.#hashes = [hash];
    this.#first = seqno;
    this.#last = seqno;
  }

  copy(): HashTrail {
    const copy = new HashTrail(this.#first, 0);
    copy.#hashes = [...this.#hashes];
    copy.#last = this.#last;
    return copy;
  }

  /** Adds the hash at the next index. */
  push(hash: number): void {
    this.#last++;
    this.#hashes[(this.#last - this.#first) % LENGTH] = hash;
  }

  /** `undefined` if the index is not reached yet or no longer retained. */
  at(seqno: number): number | undefined {
    const isRetained = seqno >= this.#first && seqno <= this.#last && seqno > this.#last - LENGTH;
    return isRetained ? this.#hashes[(seqno - this.#first) % LENGTH] : undefined;
  }

  /** The part of the range that is retained. */
  within(range: SeqnoRange): HashSeries {
    const from = Math.max(range.from, this.#first, this.#last - LENGTH + 1);
    const length = Math.max(0, Math.min(range.through, this.#last) - from + 1);
    return { from, hashes: Array.from({ length }, (_, at) => this.at(from + at)!) };
  }
}
