/**
 * Tracks the shape of the log without its entries: where it begins, and the *span* of indexes that each view has
 * appended. The storage uses it to check that each record can follow the earlier ones.
 * @module
 */
import type { Span } from "../protocol/messages.ts";
import { ORIGIN, sameViewstamp, type Viewstamp } from "../protocol/view.ts";
import { Contradiction } from "./errors.ts";

export class LogShape {
  #base: Viewstamp;
  #spans: Span[];

  constructor(base: Viewstamp = ORIGIN, spans: readonly Span[] = []) {
    this.#base = base;
    this.#spans = [...spans];
  }

  get base(): Viewstamp {
    return this.#base;
  }

  get spans(): readonly Span[] {
    return this.#spans;
  }

  get end(): Viewstamp {
    const last = this.#spans.at(-1);
    return last === undefined ? this.#base : { vid: last.vid, seqno: last.lastSeqno };
  }

  contains(at: Viewstamp): boolean {
    if (at.seqno <= this.#base.seqno) return sameViewstamp(at, this.#base);
    return this.#spans[this.#spanAt(at.seqno)]?.vid === at.vid;
  }

  append({ vid, seqno }: Viewstamp): void {
    const end = this.end;
    if (seqno !== end.seqno + 1 || vid < end.vid)
      throw new Contradiction(`entry ${vid}.${seqno} is appended after ${end.vid}.${end.seqno}`);
    if (this.#spans.length > 0 && vid === end.vid) this.#spans.pop();
    this.#spans.push({ vid, lastSeqno: seqno });
  }

  truncate(seqno: number): void {
    if (seqno < this.#base.seqno)
      throw new Contradiction(`the log is cut at ${seqno}, before its base ${this.#base.seqno}`);
    const index = this.#spanAt(seqno);
    const span = this.#spans[index];
    if (span === undefined) return;
    const before = index === 0 ? this.#base.seqno : this.#spans[index - 1]!.lastSeqno;
    this.#spans.length = index;
    if (seqno > before) this.#spans.push({ vid: span.vid, lastSeqno: seqno });
  }

  /** Makes the log begin after `at`, and returns whether it contained `at`. If it did not, all entries are dropped. */
  rebase(at: Viewstamp): boolean {
    if (at.seqno < this.#base.seqno)
      throw new Contradiction(`the log's base goes back from ${this.#base.seqno} to ${at.seqno}`);
    const contained = this.contains(at);
    this.#spans = contained ? this.#spans.filter((span) => span.lastSeqno > at.seqno) : [];
    this.#base = at;
    return contained;
  }

  /** The index of the span that contains `seqno`. */
  #spanAt(seqno: number): number {
    let low = 0;
    let high = this.#spans.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#spans[middle]!.lastSeqno < seqno) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
