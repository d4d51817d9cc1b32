/**
 * Replays the segments of a log, oldest first. Any contradiction is corruption: a checkpoint that does not match the
 * previous segment, a record that cannot follow, a sealed last segment, or a last segment shorter than its watermark.
 * @module
 */

import type { Entry } from "../protocol/entry.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Done } from "../protocol/storage.ts";
import type { Callback, DiskReader } from "./disk.ts";
import { Corruption } from "./errors.ts";
import { LazyEntry } from "./lazy-entry.ts";
import { type Inventory, segmentName } from "./names.ts";
import { readRecords } from "./records.ts";
import { type Block, scanTorn, scanWhole } from "./scan.ts";
import { encodeCheckpoint, readSegmentHead, type SegmentHead } from "./segment.ts";
import { errorOf, inSequence, type Step } from "./steps.ts";
import { StoredState } from "./stored-state.ts";
import { readWatermark, type Watermark } from "./watermark.ts";

export interface Replayed {
  readonly stored: StoredState;
  readonly last: SegmentHead;
  /** The segment before the last, if it still exists. */
  readonly before: SegmentHead | undefined;
  /** Where to truncate the last segment: its size, unless its end is torn. */
  readonly end: number;
  /** The last blocks, which no watermark proves to be durable. */
  readonly aboveWatermark: readonly Block[];
}

export class LogReplay {
  readonly #disk: DiskReader;
  readonly #inventory: Inventory;
  readonly #keepsEntries: boolean;
  readonly #heads: SegmentHead[] = [];
  #stored: StoredState | undefined;
  #watermark: Watermark | undefined;
  #end = 0;
  #aboveWatermark: readonly Block[] = [];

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

  /** The state so far; after corruption, up to that point. `undefined` if not even the first checkpoint is readable. */
  get stored(): StoredState | undefined {
    return this.#stored;
  }

  run(done: Callback<Replayed>): void {
    const { segments, snapshots } = this.#inventory;
    const lacksAll = snapshots.length === 0 ? "" : ", and the snapshot cannot be identified without it";
    if (segments.length === 0) return done(new Corruption(`the log is missing${lacksAll}`), undefined);
    const reads = segments.map(
      (number): Step =>
        (next) =>
          this.#readHead(number, next),
    );
    inSequence([(next) => this.#readWatermark(next), ...reads, (next) => this.#compareStrays(next)], (fault) => {
      // The segments before a corrupt header are still read, for a forced recovery.
      const isRead = fault === undefined || (fault instanceof Corruption && this.#heads.length < segments.length);
      if (!isRead) return done(fault, undefined);
      const scans = this.#heads.map(
        (_, index): Step =>
          (next) =>
            this.#scan(index, next),
      );
      inSequence(scans, (failure) => {
        const error = failure instanceof Corruption ? (fault ?? failure) : (failure ?? fault);
        if (error !== undefined) return done(error, undefined);
        const [last, before] = [this.#heads.at(-1)!, this.#heads.at(-2)];
        done(undefined, { stored: this.#stored!, last, before, end: this.#end, aboveWatermark: this.#aboveWatermark });
      });
    });
  }

  #readWatermark(next: Done): void {
    readWatermark(this.#disk, this.#inventory, (error, watermark) => {
      this.#watermark = watermark;
      next(error);
    });
  }

  #readHead(number: number, next: Done): void {
    readSegmentHead(this.#disk, number, this.#bytesOf(number), (error, head) => {
      if (head !== undefined) this.#heads.push(head);
      next(error);
    });
  }

  /**
   * Segments before a gap are obsolete only if the later ones continue them. A later segment that starts a new log was
   * copied here, and either log may be the newer one.
   */
  #compareStrays(next: Done): void {
    const [first] = this.#heads;
    const [stray] = this.#inventory.strays;
    const isBeginning = stray !== undefined && first!.checkpoint.previousBytes === 0;
    next(
      isBeginning
        ? new Corruption(`${first!.name} starts a new log, but ${segmentName(stray)} of another log is also present`)
        : undefined,
    );
  }

  #scan(index: number, next: Done): void {
    const head = this.#heads[index]!;
    const follower = this.#heads[index + 1];
    this.#stored ??= new StoredState(head.checkpoint);
    const stored = this.#stored;
    if (index === 0 && !this.#keepsEntries) stored.forgetEntries();
    const fault = index === 0 ? undefined : continues(head, stored);
    if (fault !== undefined) return next(fault);
    const take = (block: Block): void => replay(head, block, stored);
    if (follower === undefined) {
      this.#scanLast(head, take, next);
    } else {
      scanWhole(this.#disk, { ...head, limit: follower.checkpoint.previousBytes }, take, (error) => {
        stored.closeSegment(head.number);
        next(error);
      });
    }
  }

  #scanLast(head: SegmentHead, take: (block: Block) => void, next: Done): void {
    const watermark = this.#watermark;
    let durableBytes = watermark !== undefined && isOf(watermark, head) ? watermark.bytes : 0;
    // A running node may have grown the file since it was measured. Otherwise, a file shorter than its watermark was
    // truncated.
    const range = { ...head, limit: Math.max(this.#bytesOf(head.number), durableBytes) };
    const keep = (block: Block): void => {
      take(block);
      durableBytes = Math.max(durableBytes, block.watermark);
      this.#aboveWatermark = [...this.#aboveWatermark, block].filter(({ offset }) => offset >= durableBytes);
    };
    scanTorn(this.#disk, range, durableBytes, keep, (error, end) => {
      this.#end = end ?? 0;
      next(error ?? (watermark === undefined ? undefined : contradicts(watermark, head)));
    });
  }

  #bytesOf(number: number): number {
    return this.#inventory.bytesOf.get(segmentName(number)) ?? 0;
  }
}

function isOf({ number, id }: Watermark, last: SegmentHead): boolean {
  return number === last.number && id.every((byte, at) => byte === last.id[at]);
}

/** The watermark may refer to an older segment than the last, but never to a newer one. */
function contradicts(watermark: Watermark, last: SegmentHead): Corruption | undefined {
  if (watermark.number > last.number) return new Corruption(`${segmentName(watermark.number)} is missing`);
  if (watermark.number < last.number || isOf(watermark, last)) return undefined;
  return new Corruption(`${last.name} was replaced by a different file`);
}

/** A segment's checkpoint must equal the result of replaying the earlier segments. */
function continues({ name, checkpoint }: SegmentHead, stored: StoredState): Corruption | undefined {
  const recorded = encodeCheckpoint(checkpoint);
  const expected = encodeCheckpoint(stored.checkpoint(checkpoint.number, checkpoint.previousBytes));
  const isSame = recorded.length === expected.length && recorded.every((byte, at) => byte === expected[at]);
  return isSame ? undefined : new Corruption(`${name} does not continue the previous log segment`);
}

function asLazy(entry: Entry): Entry {
  return new LazyEntry(entry);
}

function replay({ name }: SegmentHead, { content, offset }: Block, stored: StoredState): void {
  const fault = errorOf(() => {
    for (const record of readRecords(content)) {
      if (record.kind === "seal") throw new Corruption(`${segmentName(record.next)} is missing`);
      stored.apply(record.kind === "append" ? { ...record, entries: record.entries.map(asLazy) } : record);
    }
  });
  if (fault instanceof ViewstampError) throw new Corruption(`${name} at byte ${offset}: ${fault.message}`);
  if (fault !== undefined) throw fault;
}
