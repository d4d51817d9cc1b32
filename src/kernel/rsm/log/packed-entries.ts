/**
 * Packs consecutive log entries into one byte array, to save memory. An executed entry is needed again only if another
 * node has to catch up. An unpacked entry takes about 350 extra bytes, and the garbage collector moves it twice.
 * @module
 */
import { readEntry } from "../../protocol/codec/entry-codec.ts";
import type { Entry } from "../../protocol/entry.ts";

/** Entries per pack. Small enough that entries are usually packed before the garbage collector has moved them. */
export const PACK_ENTRIES: number = 64;

/** In a larger pack the object overhead is a small part of the memory, so copying would cost more than it saves. */
const MAX_PACK_BYTES = 128 * 1024;

export class PackedEntries {
  readonly #firstSeqno: number;
  readonly #bytes: Uint8Array;
  readonly #starts: readonly number[];

  private constructor(firstSeqno: number, encoded: readonly Uint8Array[], length: number) {
    const bytes = new Uint8Array(length);
    let end = 0;
    this.#firstSeqno = firstSeqno;
    this.#bytes = bytes;
    this.#starts = encoded.map((one) => {
      bytes.set(one, end);
      end += one.length;
      return end - one.length;
    });
  }

  /** `undefined` if the entries are too long to be worth packing. */
  static of(firstSeqno: number, encoded: readonly Uint8Array[]): PackedEntries | undefined {
    const length = encoded.reduce((sum, one) => sum + one.length, 0);
    return length > MAX_PACK_BYTES ? undefined : new PackedEntries(firstSeqno, encoded, length);
  }

  entry(seqno: number): Entry {
    return readEntry(this.#bytes, this.#starts[seqno - this.#firstSeqno]).entry;
  }
}
