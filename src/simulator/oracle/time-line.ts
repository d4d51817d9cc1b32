/**
 * When entries were stamped, by true time: what lasts by replicated time must not be over too soon.
 * @module
 */
import type { Entry } from "../../protocol/entry.ts";
import type { CoreEye } from "./observed.ts";

/** No clock is faster than this. */
const FASTEST = 1.01;
/** Times of entries are whole milliseconds. */
const ROUNDED_MS = 2;

interface Stamp {
  readonly vid: number;
  readonly at: number;
}

export class TimeLine {
  /** By seqno, the last entry that was stamped there. */
  readonly #stamps: Map<number, Stamp> = new Map();
  #last: { readonly time: number; readonly at: number } | undefined;

  /** A primary has stamped all after this place just now. */
  stamped({ view, log }: CoreEye, after: number, at: number): void {
    const vid = view?.vid ?? 0;
    for (let seqno = after + 1; seqno <= log.end; seqno++) this.#stamps.set(seqno, { vid, at });
  }

  /** The next entry of the history: what is wrong with its time. */
  faultOf({ vid, seqno, time }: Entry): string | undefined {
    const stamp = this.#stamps.get(seqno);
    this.#stamps.delete(seqno);
    if (stamp?.vid !== vid) return undefined;
    const { at } = stamp;
    const last = this.#last;
    this.#last = { time, at };
    if (last === undefined || time - last.time <= (at - last.at) * FASTEST + ROUNDED_MS) return undefined;
    return `replicated time went on by ${time - last.time} ms within ${Math.round(at - last.at)} ms`;
  }
}
