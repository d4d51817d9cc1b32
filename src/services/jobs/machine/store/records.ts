/**
 * Holds byte strings outside the heap (docs/internals/jobs.md#the-job-store). They are appended to segments. While a
 * snapshot may read a segment only the last byte of a record can change there, so the snapshot remembers just the
 * addresses and those bytes. Handles and addresses differ between replicas: no answer, account or snapshot may depend
 * on them.
 * @module
 */
import { putU32, u32At } from "../../../../kernel/protocol/codec/bytes.ts";

/** Names a record until it is freed, wherever compaction moves it. */
export type Handle = number;

/** The records as they were at one moment. */
export interface Frozen {
  /** Every handle is below this. */
  readonly handles: number;
  /** The result is valid until the next `put`. */
  read(handle: Handle): Uint8Array;
  /** Lets the store reuse the memory. A snapshot that never calls this leaves it to the garbage collector. */
  release(): void;
}

/** All that the tables know of where bodies are kept. */
export interface Records {
  /** Copies the bytes into a new record, or in place of `replaced`, whose handle it keeps. */
  put(bytes: Uint8Array, replaced?: Handle): Handle;
  free(handle: Handle): void;
  /** The result is valid until the next `put` or `free`. */
  read(handle: Handle): Uint8Array;
  /** Where that result lies. Comparisons use these, because they allocate nothing. */
  bufferOf(handle: Handle): Uint8Array;
  startOf(handle: Handle): number;
  lengthOf(handle: Handle): number;
  freeze(): Frozen;
}

const SEGMENT_BYTES = 512 * 1024;
/** A small state has smaller segments, so that the few that are partly empty stay small beside it. */
const MIN_SEGMENT_BYTES = 32 * 1024;
const SEGMENTS_OF_SMALL_STATE = 32;
/** A longer record has a segment to itself, which bounds the unused end of a shared one. */
const MAX_SHARED_BYTES = SEGMENT_BYTES / 32;
/** Each record is preceded by its handle (u32) and its length (u24). */
const PREFIX_BYTES = 7;
const ADDRESS_BYTES = 8;
/** Compaction keeps the freed bytes below this share of the live ones, plus two segments. */
const MAX_GARBAGE = 1 / 11;
const PAGE_BITS = 10;
const PAGE_HANDLES = 1 << PAGE_BITS;
const NO_SEGMENT = -1;

/** An upper bound on the memory of a record, with its share of garbage and of unused ends. */
export function recordMemory(length: number): number {
  return Math.ceil(((PREFIX_BYTES + length) * 9) / 8) + ADDRESS_BYTES;
}

interface Segment {
  readonly number: number;
  readonly bytes: Uint8Array;
  used: number;
  live: number;
  /** The snapshots that may still read it. */
  readers: number;
}

export class MemoryRecords implements Records {
  readonly #segments: (Segment | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /**
   * Two words for each handle: its segment above its last byte, and its start; or `NO_SEGMENT`, and the next free
   * handle.
   */
  #pages: Int32Array[] = [];
  #handles = 0;
  #freeHandle: Handle = -1;
  #head: Segment | undefined;
  /** An emptied segment. Reusing it spares the garbage collector, which frees such memory late. */
  #spare: Uint8Array | undefined;
  #segmentBytes = MIN_SEGMENT_BYTES;
  #live = 0;
  #garbage = 0;
  /** No search for a segment to compact is made below this much garbage, because the last one found none. */
  #searchAt = 0;

  /** The memory that is held, without what only snapshots retain. */
  get allocatedBytes(): number {
    const segments = this.#segments.reduce((sum, segment) => sum + (segment?.bytes.length ?? 0), 0);
    return segments + (this.#spare?.length ?? 0) + this.#pages.length * PAGE_HANDLES * ADDRESS_BYTES;
  }

  put(bytes: Uint8Array, replaced?: Handle): Handle {
    if (replaced !== undefined) {
      if (this.#overwrite(replaced, bytes)) return replaced;
      this.#vacate(replaced);
    }
    const handle = replaced ?? this.#newHandle();
    const size = PREFIX_BYTES + bytes.length;
    const segment = size > MAX_SHARED_BYTES ? this.#newSegment(new Uint8Array(size)) : this.#headFor(size);
    putU32(segment.bytes, segment.used + 3, bytes.length);
    putU32(segment.bytes, segment.used, handle);
    segment.bytes.set(bytes, segment.used + PREFIX_BYTES);
    this.#place(handle, segment, size);
    this.#live += size;
    return handle;
  }

  free(handle: Handle): void {
    this.#vacate(handle);
    this.#freeHandle = handle;
    if (this.#live > 0 || this.#pages.length === 1) return;
    this.#pages = [];
    this.#handles = 0;
    this.#freeHandle = -1;
  }

  read(handle: Handle): Uint8Array {
    const bytes = this.bufferOf(handle);
    const start = this.startOf(handle);
    return bytes.subarray(start, start + lengthBefore(bytes, start));
  }

  bufferOf(handle: Handle): Uint8Array {
    return this.#segments[segmentIn(this.#pages, handle)]!.bytes;
  }

  startOf(handle: Handle): number {
    return startIn(this.#pages, handle);
  }

  lengthOf(handle: Handle): number {
    return lengthBefore(this.bufferOf(handle), this.startOf(handle));
  }

  freeze(): Frozen {
    const pages = this.#pages.map((page) => page.slice());
    const segments = this.#segments.slice();
    for (const segment of segments) if (segment !== undefined) segment.readers++;
    return {
      handles: this.#handles,
      read(handle) {
        const { bytes } = segments[segmentIn(pages, handle)]!;
        const start = startIn(pages, handle);
        const end = start + lengthBefore(bytes, start);
        const last = firstWordIn(pages, handle) & 0xff;
        return bytes[end - 1] === last ? bytes.subarray(start, end) : bytes.slice(start, end).fill(last, -1);
      },
      release: () => {
        for (const segment of segments.splice(0)) if (segment !== undefined) segment.readers--;
        this.#searchAt = 0;
      },
    };
  }

  /** Returns false if the record has to move. */
  #overwrite(handle: Handle, record: Uint8Array): boolean {
    if (record.length !== this.lengthOf(handle)) return false;
    const segment = this.#segments[segmentIn(this.#pages, handle)]!;
    const start = this.startOf(handle);
    if (segment.readers > 0)
      for (let at = 0; at < record.length - 1; at++) if (segment.bytes[start + at] !== record[at]) return false;
    segment.bytes.set(record, start);
    this.#point(handle, segment, start, start + record.length);
    return true;
  }

  #vacate(handle: Handle): void {
    const segment = this.#segments[segmentIn(this.#pages, handle)]!;
    const size = PREFIX_BYTES + this.lengthOf(handle);
    this.#setAddress(handle, NO_SEGMENT, this.#freeHandle);
    segment.live -= size;
    this.#live -= size;
    this.#garbage += size;
    if (segment.live === 0 && segment !== this.#head) this.#discard(segment);
    if (this.#garbage > Math.max(this.#searchAt, this.#live * MAX_GARBAGE + 2 * this.#segmentBytes)) this.#compact();
  }

  /** Empties the segment with the largest share of garbage. One that a snapshot retains would only be held twice. */
  #compact(): void {
    let victim: Segment | undefined;
    let largest = MAX_GARBAGE / 2;
    for (const segment of this.#segments) {
      if (segment === undefined || segment === this.#head) continue;
      const share = 1 - segment.live / segment.used;
      if (share > largest && (segment.readers === 0 || share > 1 / 2)) [victim, largest] = [segment, share];
    }
    this.#searchAt = victim === undefined ? this.#garbage + this.#segmentBytes : 0;
    if (victim === undefined) return;
    const { bytes, used, number } = victim;
    for (let at = 0; at < used;) {
      const handle = u32At(bytes, at);
      const start = at + PREFIX_BYTES;
      const end = start + lengthBefore(bytes, start);
      if (handle < this.#handles && segmentIn(this.#pages, handle) === number && this.startOf(handle) === start) {
        const head = this.#headFor(end - at);
        head.bytes.set(bytes.subarray(at, end), head.used);
        this.#place(handle, head, end - at);
      }
      at = end;
    }
    this.#discard(victim);
  }

  #headFor(size: number): Segment {
    const full = this.#head;
    if (full !== undefined && full.used + size <= full.bytes.length) return full;
    if (full?.live === 0) this.#discard(full);
    let length = SEGMENT_BYTES;
    while (length > MIN_SEGMENT_BYTES && length * SEGMENTS_OF_SMALL_STATE > this.#live) length /= 2;
    this.#segmentBytes = length;
    this.#head = this.#newSegment(this.#spare?.length === length ? this.#spare : new Uint8Array(length));
    this.#spare = undefined;
    return this.#head;
  }

  #newSegment(bytes: Uint8Array): Segment {
    const number = this.#freeNumbers.pop() ?? this.#segments.length;
    return (this.#segments[number] = { number, bytes, used: 0, live: 0, readers: 0 });
  }

  #discard({ number, bytes, used, live, readers }: Segment): void {
    this.#segments[number] = undefined;
    this.#freeNumbers.push(number);
    this.#garbage -= used - live;
    if (readers === 0 && bytes.length === this.#segmentBytes) this.#spare = bytes;
  }

  #place(handle: Handle, segment: Segment, size: number): void {
    this.#point(handle, segment, segment.used + PREFIX_BYTES, segment.used + size);
    segment.used += size;
    segment.live += size;
  }

  #point(handle: Handle, { number, bytes }: Segment, start: number, end: number): void {
    this.#setAddress(handle, (number << 8) | bytes[end - 1]!, start);
  }

  #newHandle(): Handle {
    const handle = this.#freeHandle;
    if (handle >= 0) {
      this.#freeHandle = this.startOf(handle);
      return handle;
    }
    if (this.#handles % PAGE_HANDLES === 0) this.#pages.push(new Int32Array(2 * PAGE_HANDLES));
    return this.#handles++;
  }

  #setAddress(handle: Handle, segment: number, start: number): void {
    const page = this.#pages[handle >> PAGE_BITS]!;
    page[2 * (handle & (PAGE_HANDLES - 1))] = segment;
    page[2 * (handle & (PAGE_HANDLES - 1)) + 1] = start;
  }
}

function segmentIn(pages: readonly Int32Array[], handle: Handle): number {
  return firstWordIn(pages, handle) >> 8;
}

function firstWordIn(pages: readonly Int32Array[], handle: Handle): number {
  return pages[handle >> PAGE_BITS]![2 * (handle & (PAGE_HANDLES - 1))]!;
}

function startIn(pages: readonly Int32Array[], handle: Handle): number {
  return pages[handle >> PAGE_BITS]![2 * (handle & (PAGE_HANDLES - 1)) + 1]!;
}

function lengthBefore(bytes: Uint8Array, start: number): number {
  return (bytes[start - 3]! << 16) | (bytes[start - 2]! << 8) | bytes[start - 1]!;
}
