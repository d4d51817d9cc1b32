/**
 * Checks that replicated time never runs faster than true time, so that nothing expires early.
 * @module
 */
import type { Entry } from "../../../../src/kernel/protocol/entry.ts";
import type { ObservedCore } from "../../../../src/testing/simulator/oracle/observed.ts";

/** No clock is faster than this. */
const MAX_CLOCK_RATE = 1.01;
/** Times of entries are whole milliseconds. */
const ROUNDING_MS = 2;

interface Appended {
  readonly vid: number;
  readonly at: number;
}

export class Timeline {
  /** The view and true time of the last append at each log index. */
  readonly #appended: Map<number, Appended> = new Map();
  #last: { readonly time: number; readonly at: number } | undefined;

  /** A primary has just appended the entries after `after`. */
  recordAppend({ view, log }: ObservedCore, after: number, at: number): void {
    const vid = view?.vid ?? 0;
    for (let seqno = after + 1; seqno <= log.end; seqno++) this.#appended.set(seqno, { vid, at });
  }

  /** Checks the time of the next committed entry. */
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
