/**
 * When entries were stamped, by true time: what lasts by replicated time must not be over too soon.
 * @module
 */
import type { Entry } from "../../../src/protocol/entry.ts";
import type { ObservedCore } from "../../../src/simulator/oracle/observed.ts";

/** No clock is faster than this. */
const MAX_CLOCK_RATE = 1.01;
/** Times of entries are whole milliseconds. */
const ROUNDING_MS = 2;

interface Appended {
  readonly vid: number;
  readonly at: number;
}

export class Timeline {
  /** By seqno, the last entry that was stamped there. */
  readonly #appended: Map<number, Appended> = new Map();
  #last: { readonly time: number; readonly at: number } | undefined;

  /** A primary has stamped all after this place just now. */
  recordAppend({ view, log }: ObservedCore, after: number, at: number): void {
    const vid = view?.vid ?? 0;
    for (let seqno = after + 1; seqno <= log.end; seqno++) this.#appended.set(seqno, { vid, at });
  }

  /** The next entry of the history: what is wrong with its time. */
  faultOf({ vid, seqno, time }: Entry): string | undefined {
    const appended = this.#appended.get(seqno);
    this.#appended.delete(seqno);
    if (appended?.vid !== vid) return undefined;
    const { at } = appended;
    const last = this.#last;
    this.#last = { time, at };
    if (last === undefined || time - last.time <= (at - last.at) * MAX_CLOCK_RATE + ROUNDING_MS) return undefined;
    return `replicated time went on by ${time - last.time} ms within ${Math.round(at - last.at)} ms`;
  }
}
