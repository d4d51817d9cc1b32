/**
 * Reads the log's segment files at a start, oldest first, and rebuilds the stored state from their records. Any
 * contradiction counts as corruption: a segment whose first block does not match the previous segment, a record that
 * cannot follow the earlier ones, a missing last segment, or a log shorter than its acknowledged length.
 * @module
 */

import { LazyEntry } from "../protocol/codec/lazy-entry.ts";
import type { Entry } from "../protocol/entry.ts";
import type { DiskReader } from "./disk.ts";
import { Corruption, isInvalidContent } from "./errors.ts";
import { type Inventory, segmentName } from "./names.ts";
import { encodeCheckpoint, readRecords } from "./records.ts";
import { type Block, scanTorn, scanWhole } from "./scan.ts";
import { readSegmentHead, type SegmentHead } from "./segment.ts";
import { catching, type Steps } from "./steps.ts";
import { StoredState } from "./stored-state.ts";
import { readWatermark, type Watermark } from "./watermark.ts";

export interface Replayed {
  readonly stored: StoredState;
  readonly last: SegmentHead;
  /** The segment before the last, if it still exists. */
  readonly before: SegmentHead | undefined;
  /** Where to truncate the last segment: its size, unless its end is torn. */
  readonly end: number;
  /** The last blocks, which are not known to be durable: they lie beyond every recorded durable length (watermark). */
  readonly aboveWatermark: readonly Block[];
}

export class LogReplay {
  readonly #disk: DiskReader;
  readonly #inventory: Inventory;
  readonly #keepsEntries: boolean;
  readonly #heads: SegmentHead[] = [];
  #stored: StoredState | undefined;

  constructor(disk: DiskReader, inventory: Inventory, keepsEntries: boolean) {
    this.#disk = disk;
    this.#keepsEntries = keepsEntries;
    this.#inventory = inventory;
  }

  /** The cluster id as far as it has been read, even if the log is corrupt. */
  get clusterId(): string | undefined {
    const known = [this.#stored?.facts, ...this.#heads.map((head) => head.checkpoint.facts)];
    return known.map((facts) => facts?.identity?.clusterId).find((id) => id !== undefined);
  }

  /** The state up to the end of the log or the first corruption; `undefined` if no segment header was readable. */
  get stored(): StoredState | undefined {
    return this.#stored;
  }

  *run(): Steps<Replayed> {
    const { segments, snapshots } = this.#inventory;
    const lacksAll = snapshots.length === 0 ? "" : ", and the snapshot cannot be identified without it";
    if (segments.length === 0) throw new Corruption(`the log is missing${lacksAll}`);
    const watermark = yield* readWatermark(this.#disk, this.#inventory);
    for (const number of segments) {
      const head = yield* catching(Corruption, readSegmentHead(this.#disk, number, this.#bytesOf(number)));
      if (head instanceof Corruption) {
        // The segments before a corrupt header are still read, for a forced recovery.
        if (this.#heads.length > 0) yield* catching(Corruption, this.#scan(watermark));
        throw head;
      }
      this.#heads.push(head);
    }
    this.#checkStrays();
    return yield* this.#scan(watermark);
  }

  /**
   * Segments before a gap in the numbers are obsolete only if the later segments continue the same log. If those start
   * a new log, files were copied into the directory, and either log may be the newer.
   */
  #checkStrays(): void {
    const first = this.#heads[0]!;
    const [stray] = this.#inventory.strays;
    if (stray !== undefined && first.checkpoint.previousBytes === 0)
      throw new Corruption(`${first.name} starts a new log, but ${segmentName(stray)} of another log is also present`);
  }

  *#scan(watermark: Watermark | undefined): Steps<Replayed> {
    let head = this.#heads[0]!;
    const stored = new StoredState(head.checkpoint);
    this.#stored = stored;
    if (!this.#keepsEntries) stored.forgetEntries();
    for (const follower of this.#heads.slice(1)) {
      const range = { ...head, limit: follower.checkpoint.previousBytes };
      yield* scanWhole(this.#disk, range, (block) => replay(head, block, stored));
      stored.closeSegment(head.number);
      checkContinues(follower, stored);
      head = follower;
    }
    return yield* this.#scanLast(head, stored, watermark);
  }

  *#scanLast(head: SegmentHead, stored: StoredState, watermark: Watermark | undefined): Steps<Replayed> {
    let durableBytes = watermark !== undefined && isOf(watermark, head) ? watermark.bytes : 0;
    let aboveWatermark: readonly Block[] = [];
    // Read at least to the watermark, because a running node may have grown the file since it was listed. If the file
    // really is shorter, the scan reports corruption.
    const range = { ...head, limit: Math.max(this.#bytesOf(head.number), durableBytes) };
    const end = yield* scanTorn(this.#disk, range, durableBytes, (block) => {
      replay(head, block, stored);
      durableBytes = Math.max(durableBytes, block.watermark);
      aboveWatermark = [...aboveWatermark, block].filter(({ offset }) => offset >= durableBytes);
    });
    if (watermark !== undefined) checkWatermark(watermark, head);
    return { stored, last: head, before: this.#heads.at(-2), end, aboveWatermark };
  }

  #bytesOf(number: number): number {
    return this.#inventory.bytesOf.get(segmentName(number)) ?? 0;
  }
}

function isOf({ number, id }: Watermark, last: SegmentHead): boolean {
  return number === last.number && id.every((byte, at) => byte === last.id[at]);
}

/** The watermark may refer to an older segment than the last, but never to a newer one. */
function checkWatermark(watermark: Watermark, last: SegmentHead): void {
  if (watermark.number > last.number) throw new Corruption(`${segmentName(watermark.number)} is missing`);
  if (watermark.number === last.number && !isOf(watermark, last))
    throw new Corruption(`${last.name} was replaced by a different file`);
}

/** A segment's checkpoint must equal the result of replaying the earlier segments. */
function checkContinues({ name, checkpoint }: SegmentHead, stored: StoredState): void {
  const recorded = encodeCheckpoint(checkpoint);
  const expected = encodeCheckpoint(stored.checkpoint(checkpoint.number, checkpoint.previousBytes));
  const isSame = recorded.length === expected.length && recorded.every((byte, at) => byte === expected[at]);
  if (!isSame) throw new Corruption(`${name} does not continue the previous log segment`);
}

function asLazy(entry: Entry): Entry {
  return new LazyEntry(entry);
}

function replay({ name }: SegmentHead, { content, offset }: Block, stored: StoredState): void {
  try {
    for (const record of readRecords(content)) {
      if (record.kind === "seal") throw new Corruption(`${segmentName(record.next)} is missing`);
      stored.apply(record.kind === "append" ? { ...record, entries: record.entries.map(asLazy) } : record);
    }
  } catch (error) {
    throw isInvalidContent(error) ? new Corruption(`${name} at byte ${offset}: ${error.message}`) : error;
  }
}
