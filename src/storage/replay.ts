/**
 * Replays the segments of a log, oldest first. Any contradiction is corruption: a checkpoint that does not match the
 * previous segment, a record that cannot follow, a sealed last segment, or a last segment shorter than its watermark.
 * @module
 */

import type { Entry } from "../protocol/entry.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Done } from "../protocol/storage.ts";
import type { DiskReader, Got } from "./disk.ts";
import { Damage } from "./faults.ts";
import { type Mark, readMark } from "./mark.ts";
import { type Inventory, segmentName } from "./names.ts";
import { ReadEntry } from "./read-entry.ts";
import { readRecords } from "./records.ts";
import { Remembered } from "./remembered.ts";
import { type Block, scanTorn, scanWhole } from "./scan.ts";
import { encodeCheckpoint, readSegmentHead, type SegmentHead } from "./segment.ts";
import { errorOf, inTurn, type Step } from "./steps.ts";

export interface Replayed {
  readonly remembered: Remembered;
  readonly last: SegmentHead;
  /** The segment before the last, if it still exists. */
  readonly before: SegmentHead | undefined;
  /** Where to truncate the last segment: its size, unless its end is torn. */
  readonly end: number;
  /** The last blocks, which no watermark proves to be durable. */
  readonly unmarked: readonly Block[];
}

export class Replay {
  readonly #disk: DiskReader;
  readonly #inventory: Inventory;
  readonly #keepsEntries: boolean;
  readonly #heads: SegmentHead[] = [];
  #remembered: Remembered | undefined;
  #mark: Mark | undefined;
  #end = 0;
  #unmarked: readonly Block[] = [];

  constructor(disk: DiskReader, inventory: Inventory, keepsEntries: boolean) {
    this.#disk = disk;
    this.#keepsEntries = keepsEntries;
    this.#inventory = inventory;
  }

  /** The cluster id as far as it has been read, even if the log is corrupt. */
  get clusterId(): string | undefined {
    const known = [this.#remembered?.facts, ...this.#heads.map((head) => head.checkpoint.facts)];
    return known.map((facts) => facts?.identity?.clusterId).find((id) => id !== undefined);
  }

  /** The state so far; after corruption, up to that point. `undefined` if not even the first checkpoint is readable. */
  get remembered(): Remembered | undefined {
    return this.#remembered;
  }

  run(done: Got<Replayed>): void {
    const { segments, snapshots } = this.#inventory;
    const lacksAll = snapshots.length === 0 ? "" : ", and the snapshot cannot be identified without it";
    if (segments.length === 0) return done(new Damage(`the log is missing${lacksAll}`), undefined);
    const reads = segments.map(
      (number): Step =>
        (next) =>
          this.#readHead(number, next),
    );
    inTurn([(next) => this.#readMark(next), ...reads, (next) => this.#compareStrays(next)], (fault) => {
      // The segments before a corrupt header are still read, for a forced recovery.
      const isRead = fault === undefined || (fault instanceof Damage && this.#heads.length < segments.length);
      if (!isRead) return done(fault, undefined);
      const scans = this.#heads.map(
        (_, index): Step =>
          (next) =>
            this.#scan(index, next),
      );
      inTurn(scans, (failure) => {
        const error = failure instanceof Damage ? (fault ?? failure) : (failure ?? fault);
        if (error !== undefined) return done(error, undefined);
        const [last, before] = [this.#heads.at(-1)!, this.#heads.at(-2)];
        done(undefined, { remembered: this.#remembered!, last, before, end: this.#end, unmarked: this.#unmarked });
      });
    });
  }

  #readMark(next: Done): void {
    readMark(this.#disk, this.#inventory, (error, mark) => {
      this.#mark = mark;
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
        ? new Damage(`${first!.name} starts a new log, but ${segmentName(stray)} of another log is also present`)
        : undefined,
    );
  }

  #scan(index: number, next: Done): void {
    const head = this.#heads[index]!;
    const follower = this.#heads[index + 1];
    this.#remembered ??= new Remembered(head.checkpoint);
    const remembered = this.#remembered;
    if (index === 0 && !this.#keepsEntries) remembered.forgetEntries();
    const fault = index === 0 ? undefined : continues(head, remembered);
    if (fault !== undefined) return next(fault);
    const take = (block: Block): void => replay(head, block, remembered);
    if (follower === undefined) {
      this.#scanLast(head, take, next);
    } else {
      scanWhole(this.#disk, { ...head, limit: follower.checkpoint.previousBytes }, take, (error) => {
        remembered.closeSegment(head.number);
        next(error);
      });
    }
  }

  #scanLast(head: SegmentHead, take: (block: Block) => void, next: Done): void {
    const mark = this.#mark;
    let marked = mark !== undefined && isOf(mark, head) ? mark.bytes : 0;
    // A running node may have grown the file since it was measured. Otherwise, a file shorter than its watermark was
    // truncated.
    const range = { ...head, limit: Math.max(this.#bytesOf(head.number), marked) };
    const keep = (block: Block): void => {
      take(block);
      marked = Math.max(marked, block.mark);
      this.#unmarked = [...this.#unmarked, block].filter(({ offset }) => offset >= marked);
    };
    scanTorn(this.#disk, range, marked, keep, (error, end) => {
      this.#end = end ?? 0;
      next(error ?? (mark === undefined ? undefined : contradicts(mark, head)));
    });
  }

  #bytesOf(number: number): number {
    return this.#inventory.bytesOf.get(segmentName(number)) ?? 0;
  }
}

function isOf({ number, id }: Mark, last: SegmentHead): boolean {
  return number === last.number && id.every((byte, at) => byte === last.id[at]);
}

/** The watermark may refer to an older segment than the last, but never to a newer one. */
function contradicts(mark: Mark, last: SegmentHead): Damage | undefined {
  if (mark.number > last.number) return new Damage(`${segmentName(mark.number)} is missing`);
  if (mark.number < last.number || isOf(mark, last)) return undefined;
  return new Damage(`${last.name} was replaced by a different file`);
}

/** A segment's checkpoint must equal the result of replaying the earlier segments. */
function continues({ name, checkpoint }: SegmentHead, remembered: Remembered): Damage | undefined {
  const said = encodeCheckpoint(checkpoint);
  const expected = encodeCheckpoint(remembered.checkpoint(checkpoint.number, checkpoint.previousBytes));
  const isSame = said.length === expected.length && said.every((byte, at) => byte === expected[at]);
  return isSame ? undefined : new Damage(`${name} does not continue the previous log segment`);
}

function asRead(entry: Entry): Entry {
  return new ReadEntry(entry);
}

function replay({ name }: SegmentHead, { content, offset }: Block, remembered: Remembered): void {
  const fault = errorOf(() => {
    for (const record of readRecords(content)) {
      if (record.kind === "seal") throw new Damage(`${segmentName(record.next)} is missing`);
      remembered.apply(record.kind === "append" ? { ...record, entries: record.entries.map(asRead) } : record);
    }
  });
  if (fault instanceof ViewstampError) throw new Damage(`${name} at byte ${offset}: ${fault.message}`);
  if (fault !== undefined) throw fault;
}
