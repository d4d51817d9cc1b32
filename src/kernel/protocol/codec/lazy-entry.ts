/**
 * Represents a log entry that a starting node has read from disk. Most fields are decoded only on access. A log may
 * have hundreds of thousands of entries, each needed only once. If all were decoded at the start, the garbage collector
 * would pause the process to move them.
 * @module
 */

import type { Entry, EntryKind } from "../entry.ts";
import type { Viewstamp } from "../view.ts";
import { readEntry } from "./entry-codec.ts";

/**
 * The entry that was decoded last from each buffer. A caller that reads one field usually reads others. The map is
 * weak, because one entry would otherwise keep a whole segment in memory.
 */
const lastDecoded = new WeakMap<ArrayBufferLike, { readonly at: LazyEntry; readonly whole: Entry }>();

export class LazyEntry implements Entry {
  readonly kind: EntryKind;
  readonly vid: number;
  readonly seqno: number;
  readonly #source: ArrayBufferLike;
  readonly #start: number;

  constructor({ kind, vid, seqno, bytes }: Entry) {
    this.kind = kind;
    this.vid = vid;
    this.seqno = seqno;
    this.#source = bytes.buffer;
    this.#start = bytes.byteOffset;
  }

  get time(): number {
    return this.#whole.time;
  }

  get session(): Viewstamp {
    return this.#whole.session;
  }

  get number(): number {
    return this.#whole.number;
  }

  get acknowledgedThrough(): number {
    return this.#whole.acknowledgedThrough;
  }

  get body(): Uint8Array {
    return this.#whole.body;
  }

  get bytes(): Uint8Array {
    return this.#whole.bytes;
  }

  /** The entry as plain data, which is quicker for a caller that reads its fields many times. */
  decoded(): Entry {
    return readEntry(new Uint8Array(this.#source), this.#start).entry;
  }

  get #whole(): Entry {
    const last = lastDecoded.get(this.#source);
    if (last?.at === this) return last.whole;
    const whole = this.decoded();
    lastDecoded.set(this.#source, { at: this, whole });
    return whole;
  }
}
