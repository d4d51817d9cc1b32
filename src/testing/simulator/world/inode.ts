/**
 * One simulated file: its bytes in the page cache, and its bytes on the disk.
 * @module
 */
import { BytePool } from "../../../kernel/util/byte-pool.ts";
import type { Random } from "./random.ts";

interface ByteRange {
  readonly from: number;
  readonly to: number;
}

/** The writes that a sync covers: those made before it began. */
export interface Covered {
  readonly length: number;
  readonly ranges: readonly ByteRange[];
  readonly truncations: number;
}

/** What a power loss can do to unsynced bytes. Reordered means that later bytes survive and earlier ones do not. */
export const LOSSES = ["truncation lost", "writes lost", "writes torn", "writes reordered"] as const;
export type Loss = (typeof LOSSES)[number];

/** Most files stay below this size, so their buffers never grow. */
const MIN_BUFFER_BYTES = 2048;

/** A run creates hundreds of files, and separate buffers would cost more than all their I/O. */
const pool = new BytePool(32 * MIN_BUFFER_BYTES);

export class Inode {
  #bytes: Uint8Array = pool.take(MIN_BUFFER_BYTES);
  #length = 0;
  #saved: Uint8Array = pool.take(MIN_BUFFER_BYTES);
  #savedLength = 0;
  /** The ranges that the next sync will save. */
  #unsaved: readonly ByteRange[] = [];
  /** The file's smallest length since the last sync. */
  #shortest = 0;
  #truncations = 0;
  /** The append in progress, which a crash may tear. */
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
    this.#bytes = withCapacity(this.#length, this.#bytes);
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
    // After a truncation during the sync it is unclear what was saved, so only the next sync counts.
    if (covered.truncations !== this.#truncations) return;
    this.#saved = withCapacity(covered.length, this.#saved);
    this.#saved.fill(0, Math.min(this.#shortest, covered.length), covered.length);
    for (const { from, to } of covered.ranges) this.#saved.set(this.#bytes.subarray(from, to), from);
    this.#savedLength = covered.length;
    this.#shortest = covered.length;
    this.#forget(covered);
  }

  /** A sync has failed. Its bytes stay readable until a power loss, but no later sync saves them. */
  dropped(covered: Covered): void {
    this.#forget(covered);
  }

  flip(at: number, bit: number): void {
    for (const bytes of [this.#bytes, this.#saved]) bytes[at] = (bytes[at] as number) ^ (1 << bit);
  }

  /** The process died during an append, so a random prefix of its bytes is in the file. */
  tear(random: Random): void {
    const torn = this.torn;
    this.torn = undefined;
    if (torn === undefined || torn.at !== this.#length) return;
    this.append(torn.bytes.subarray(0, random.integer(0, torn.bytes.length)));
  }

  /** Keeps the saved bytes and a random part of the others. Returns the kind of loss, if there was one. */
  losePower(random: Random): Loss | undefined {
    if (this.#shortest < this.#savedLength && random.chance(0.5)) {
      // The truncation never reached the disk.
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

  /** Sets the file to `length` bytes: the saved ones, the unsaved ones between `from` and `to`, and zeros elsewhere. */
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

/** Returns a buffer of at least `length` bytes that begins with `bytes`. */
function withCapacity(length: number, bytes: Uint8Array): Uint8Array {
  if (length <= bytes.length) return bytes;
  const grown = pool.take(Math.max(length, 4 * bytes.length));
  grown.set(bytes);
  return grown;
}
