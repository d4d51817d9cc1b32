/**
 * The bytes of one simulated file: those in the page cache, and those that the disk has.
 * @module
 */
import { BytePool } from "../../util/byte-pool.ts";
import type { Random } from "./random.ts";

interface ByteRange {
  readonly from: number;
  readonly to: number;
}

/** What a sync covers: all that was written before it began. */
export interface Covered {
  readonly length: number;
  readonly ranges: readonly ByteRange[];
  readonly truncations: number;
}

/** What a loss of power does to bytes that were not synced; of those reordered the beginning is missing, and the end is there. */
export const LOSSES = ["truncation lost", "writes lost", "writes torn", "writes reordered"] as const;
export type Loss = (typeof LOSSES)[number];

/** Most files stay shorter, and never grow into another buffer. */
const MIN_BUFFER_BYTES = 2048;

/** A run makes hundreds of files, and a buffer of its own for each costs more than all that is done with it. */
const pool = new BytePool(32 * MIN_BUFFER_BYTES);

export class Inode {
  #bytes: Uint8Array = pool.take(MIN_BUFFER_BYTES);
  #length = 0;
  #saved: Uint8Array = pool.take(MIN_BUFFER_BYTES);
  #savedLength = 0;
  /** Written since, and saved by the next sync. */
  #unsaved: readonly ByteRange[] = [];
  /** The least length since the last sync. */
  #shortest = 0;
  #truncations = 0;
  /** An append under way. */
  torn: { readonly at: number; readonly bytes: Uint8Array } | undefined;

  get length(): number {
    return this.#length;
  }

  /** The length without the zeros at the end, such as the padding of a log. */
  get dataLength(): number {
    return this.#bytes.subarray(0, this.#length).findLastIndex((byte) => byte !== 0) + 1;
  }

  append(bytes: Uint8Array): void {
    const at = this.#length;
    this.#length += bytes.length;
    this.#bytes = roomFor(this.#length, this.#bytes);
    this.#write(at, bytes);
  }

  overwrite(at: number, bytes: Uint8Array): void {
    if (at + bytes.length > this.#length) throw new Error("nothing stands there yet");
    this.#write(at, bytes);
  }

  read(offset: number, length: number): Uint8Array {
    return this.#bytes.slice(Math.min(offset, this.#length), Math.min(offset + length, this.#length));
  }

  truncate(length: number): void {
    if (length >= this.#length) return;
    this.#length = length;
    this.#shortest = Math.min(this.#shortest, length);
    this.#unsaved = this.#unsaved.filter(({ from }) => from < length);
    this.#truncations++;
  }

  /** What a sync that begins now will cover. */
  syncScope(): Covered {
    return { length: this.#length, ranges: this.#unsaved, truncations: this.#truncations };
  }

  synced(covered: Covered): void {
    // A truncation meanwhile makes it unclear what lies below: only the next sync covers it.
    if (covered.truncations !== this.#truncations) return;
    this.#saved = roomFor(covered.length, this.#saved);
    this.#saved.fill(0, Math.min(this.#shortest, covered.length), covered.length);
    for (const { from, to } of covered.ranges) this.#saved.set(this.#bytes.subarray(from, to), from);
    this.#savedLength = covered.length;
    this.#shortest = covered.length;
    this.#forget(covered);
  }

  /** The sync has failed: what it was to save can be read until the power goes, and no later one saves it. */
  dropped(covered: Covered): void {
    this.#forget(covered);
  }

  flip(at: number, bit: number): void {
    for (const bytes of [this.#bytes, this.#saved]) bytes[at] = (bytes[at] as number) ^ (1 << bit);
  }

  /** The process died in an append: any part of its bytes is in the file. */
  tear(random: Random): void {
    const torn = this.torn;
    this.torn = undefined;
    if (torn === undefined || torn.at !== this.#length) return;
    this.append(torn.bytes.subarray(0, random.integer(0, torn.bytes.length)));
  }

  /** The power went: what was saved is left, and any part of the rest; gives what became of that, if it was not all saved. */
  losePower(random: Random): Loss | undefined {
    if (this.#shortest < this.#savedLength && random.chance(0.5)) {
      // The truncation never came to the disk.
      this.#shortest = this.#savedLength;
      this.#leave(this.#savedLength, 0, 0);
      return "truncation lost";
    }
    if (this.#unsaved.length > 0 || this.#shortest < this.#length) return this.#loseSome(random);
    this.#leave(this.#length, 0, 0);
    return undefined;
  }

  #loseSome(random: Random): Loss | undefined {
    const length = this.#length;
    const min = this.#unsaved.reduce((first, { from }) => Math.min(first, from), this.#shortest);
    const cut = random.integer(min, length);
    switch (random.integer(0, 4)) {
      case 0:
        this.#leave(this.#shortest, 0, 0);
        return "writes lost";
      case 1:
        this.#leave(length, 0, length);
        return undefined;
      case 2:
        this.#leave(Math.max(this.#shortest, cut), 0, cut);
        return "writes torn";
      case 3:
        this.#leave(length, 0, cut);
        return "writes torn";
      default:
        this.#leave(length, cut, length);
        return "writes reordered";
    }
  }

  /** The file has this length, and of what was not saved only the bytes `from` to `to`; where nothing ever was are zeros. */
  #leave(length: number, from: number, to: number): void {
    const left = new Uint8Array(Math.max(MIN_BUFFER_BYTES, length));
    left.set(this.#saved.subarray(0, Math.min(this.#shortest, length)));
    for (const range of this.#unsaved) {
      const first = Math.max(from, range.from);
      left.set(this.#bytes.subarray(first, Math.max(first, Math.min(to, range.to))), Math.min(first, length));
    }
    this.#bytes = left;
    this.#saved = left.slice();
    this.#length = this.#savedLength = this.#shortest = length;
    this.#unsaved = [];
  }

  #write(at: number, bytes: Uint8Array): void {
    this.#bytes.set(bytes, at);
    const to = at + bytes.length;
    const unsaved = this.#unsaved.filter((one) => one.from !== at || one.to !== to);
    unsaved.push({ from: at, to });
    this.#unsaved = unsaved;
  }

  #forget({ ranges }: Covered): void {
    this.#unsaved = ranges === this.#unsaved ? [] : this.#unsaved.filter((one) => !ranges.includes(one));
  }
}

/** The same bytes, with zeros behind them, in a buffer that is long enough. */
function roomFor(length: number, bytes: Uint8Array): Uint8Array {
  if (length <= bytes.length) return bytes;
  const grown = pool.take(Math.max(length, 4 * bytes.length));
  grown.set(bytes);
  return grown;
}
