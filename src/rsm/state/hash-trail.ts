/**
 * The running hash at recent places, so that primary and backup can be compared at the same one.
 * @module
 */

const PLACES = 4096;

export class HashTrail {
  /** Of all places from the first to the last, one after another; of more than `PLACES` the latest. */
  #hashes: number[] = [];
  #first = 1;
  #last = 0;
  /** The primary's hash at a place not reached here yet. */
  #awaited: { readonly seqno: number; readonly hash: number } | undefined;
  #differs = false;

  note(seqno: number, hash: number): void {
    if (seqno !== this.#last + 1) {
      this.#hashes = [];
      this.#first = seqno;
    }
    this.#last = seqno;
    this.#hashes[(seqno - this.#first) % PLACES] = hash;
    if (this.#awaited?.seqno === seqno && this.#awaited.hash !== hash) this.#differs = true;
  }

  /** Whether this replica is known to differ, at this place or at one compared earlier. */
  compare(seqno: number, hash: number): boolean {
    if (seqno >= this.#first && seqno <= this.#last) {
      const isKept = seqno > this.#last - PLACES;
      if (isKept && this.#hashes[(seqno - this.#first) % PLACES] !== hash) this.#differs = true;
    } else {
      this.#awaited = { seqno, hash };
    }
    return this.#differs;
  }
}
