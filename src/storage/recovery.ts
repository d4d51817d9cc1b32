/**
 * Opens a data directory according to the verdict of `examination.ts`. It truncates a torn write, quarantines corrupt
 * data, and makes the state durable before returning it (docs/internals/storage.md).
 * @module
 */
import type { Done, DurableState } from "../protocol/storage.ts";
import { Batch } from "./batch.ts";
import { blockOf } from "./blocks.ts";
import type { Callback, Disk, DiskFile } from "./disk.ts";
import { examine, type Finding } from "./examination.ts";
import { isFull } from "./exhaustion.ts";
import { type Inventory, numberAbove, segmentName, snapshotName, watermarkName } from "./names.ts";
import { type QuarantineNote, quarantineFiles, renameQuarantined } from "./quarantine.ts";
import type { Replayed } from "./replay.ts";
import { makeSegment, type OpenSegment, type SegmentHead, sealSegment } from "./segment.ts";
import { infoOf, type StoredSnapshot } from "./snapshot-reader.ts";
import { inSequence, then } from "./steps.ts";
import { StoredState } from "./stored-state.ts";
import { createWatermark, type WatermarkFile } from "./watermark.ts";

export interface Recovered {
  readonly state: DurableState;
  readonly stored: StoredState;
  readonly segment: OpenSegment;
  readonly watermark: WatermarkFile;
  readonly snapshot: StoredSnapshot | undefined;
  /** The size of each file that the start found. */
  readonly bytesOf: ReadonlyMap<string, number>;
  readonly nextSnapshot: number;
}

export function recover(disk: Disk, randomId: () => string, done: Callback<Recovered>): void {
  examine(
    disk,
    { keepsEntries: true },
    then(
      (error) => done(error, undefined),
      (finding) => new Recovery(disk, randomId, finding, done).run(),
    ),
  );
}

class Recovery {
  readonly #disk: Disk;
  readonly #randomId: () => string;
  readonly #done: Callback<Recovered>;
  readonly #finding: Finding;
  readonly #inventory: Inventory;
  #note: QuarantineNote | undefined;

  constructor(disk: Disk, randomId: () => string, finding: Finding, done: Callback<Recovered>) {
    this.#disk = disk;
    this.#randomId = randomId;
    this.#done = done;
    this.#finding = finding;
    this.#inventory = finding.inventory;
    this.#note = finding.note;
  }

  /** Also completes an interrupted quarantine. */
  run(): void {
    const { files, note, verdict } = this.#finding;
    const cleaning = files.temporary.map((name) => (next: Done) => this.#disk.remove(name, next));
    const renaming = note === undefined ? [] : [(next: Done) => renameQuarantined(this.#disk, note.from, files, next)];
    inSequence([...cleaning, ...renaming], (error) => {
      if (error !== undefined) this.#fail(error);
      else if (verdict.type === "damaged") this.#quarantine(verdict.reason, verdict.clusterId);
      else if (verdict.type === "sound") this.#continue(verdict.replayed, verdict.snapshot);
      else this.#startEmpty();
    });
  }

  #fail(error: Error | undefined): void {
    this.#done(error, undefined);
  }

  /** Starts an empty log, in a directory that is empty or whose data is all quarantined. */
  #startEmpty(): void {
    const stored = new StoredState();
    const number = Math.max(1, this.#note?.from ?? 1);
    makeSegment(
      this.#disk,
      number,
      stored.checkpoint(number, 0),
      this.#randomId(),
      false,
      then(
        (error) => this.#fail(error),
        (segment) => this.#finish(stored, segment, undefined),
      ),
    );
  }

  #quarantine(reason: string, clusterId: string | undefined): void {
    const from = Math.max(this.#note?.from ?? 1, numberAbove(this.#inventory));
    const note: QuarantineNote = { clusterId: clusterId ?? this.#note?.clusterId, reason, from };
    quarantineFiles(this.#disk, note, this.#randomId(), this.#inventory, (error) => {
      if (error !== undefined) return this.#fail(error);
      this.#note = note;
      this.#startEmpty();
    });
  }

  /**
   * The bytes that were read may be only in the page cache, so they are synced before the state is returned. Blocks
   * above the watermark are rewritten first: after a failed sync they are readable, but another sync would not save
   * them.
   */
  #continue({ stored, last, before, end, aboveWatermark }: Replayed, snapshot: StoredSnapshot | undefined): void {
    const { isSeized } = this.#disk;
    const name = segmentName(last.number);
    const failed: Done = (error) => this.#fail(error);
    this.#disk.open(
      name,
      then(failed, (file) => {
        const steps = [
          ...(isSeized ? [] : this.#cut(file, name, end)),
          ...aboveWatermark.map(({ offset, content, watermark }) => (next: Done) => {
            file.overwrite(offset, blockOf(content, last.id, offset, watermark), next);
          }),
          (next: Done) => file.sync(next),
          (next: Done) => this.#disk.syncDirectory(next),
          ...(before === undefined ? [] : [(next: Done) => this.#seal(before, last, next)]),
          // Leftovers are removed before anything is appended, because they may fill the disk.
          ...this.#leftovers(snapshot),
        ];
        const { number, id, from, isPadded } = last;
        const segment = { number, id, file, from, bytes: end, isPadded };
        inSequence(steps, (error) => {
          if (error !== undefined) file.close(() => failed(error));
          else if (isSeized) file.close(() => this.#fence(stored, last, end, snapshot));
          else this.#complete(stored, segment, snapshot);
        });
      }),
    );
  }

  /**
   * A former owner's pending writes may still reach the old segment, where bytes after the recorded end are ignored.
   * They cannot reach a new segment. The old one is cut only once that end is recorded, because the cut may be late too.
   */
  #fence(stored: StoredState, last: SegmentHead, end: number, snapshot: StoredSnapshot | undefined): void {
    const number = last.number + 1;
    const checkpoint = stored.checkpoint(number, end);
    makeSegment(this.#disk, number, checkpoint, this.#randomId(), last.isPadded, (error, segment) => {
      if (segment === undefined) return this.#fail(error);
      stored.closeSegment(last.number);
      this.#seal(last, { ...segment, name: segmentName(number), checkpoint }, (fault) => {
        if (fault === undefined) this.#complete(stored, segment, snapshot);
        else segment.file.close(() => this.#fail(fault));
      });
    });
  }

  #complete(stored: StoredState, segment: OpenSegment, snapshot: StoredSnapshot | undefined): void {
    const { file, bytes } = segment;
    const added = this.#replacement(stored, snapshot, segment, bytes);
    if (added.length === 0) return this.#finish(stored, segment, snapshot);
    inSequence([(next) => file.append(added, next), (next) => file.sync(next)], (error) => {
      if (error === undefined) this.#finish(stored, { ...segment, bytes: bytes + added.length }, snapshot);
      else file.close(() => this.#fail(error));
    });
  }

  /** The `base` record that a crash prevented, if a snapshot was about to replace the log. */
  #replacement(
    stored: StoredState,
    snapshot: StoredSnapshot | undefined,
    { id }: OpenSegment,
    end: number,
  ): Uint8Array {
    if (snapshot === undefined || !stored.isReplacedBy(snapshot.note.at)) return new Uint8Array(0);
    const record = { kind: "base", at: snapshot.note.at } as const;
    stored.apply(record);
    const batch = new Batch();
    batch.add(record);
    return batch.finish(id, end, end);
  }

  #seal(before: SegmentHead, last: SegmentHead, next: Done): void {
    sealSegment(this.#disk, before, this.#inventory.bytesOf.get(before.name) ?? 0, last, next);
  }

  #cut(file: DiskFile, name: string, end: number): ((next: Done) => void)[] {
    return this.#inventory.bytesOf.get(name) === end ? [] : [(next) => file.truncate(end, next)];
  }

  /** Removes snapshots that were replaced or never recorded, and obsolete segments. */
  #leftovers(snapshot: StoredSnapshot | undefined): ((next: Done) => void)[] {
    const { strays, snapshots } = this.#inventory;
    const obsolete = snapshots.filter((number) => number !== snapshot?.note.number);
    const names = [...strays.map(segmentName), ...obsolete.map(snapshotName)];
    return names.map((name) => (next) => this.#disk.remove(name, (fault) => next(isFull(fault) ? undefined : fault)));
  }

  #finish(stored: StoredState, segment: OpenSegment, snapshot: StoredSnapshot | undefined): void {
    const from = this.#note?.from ?? 0;
    const watermarks = this.#inventory.watermarks.filter((one) => one >= from);
    // If there are several watermark files, the last is recreated and the others are removed.
    const number = watermarks.pop() ?? segment.number;
    createWatermark(this.#disk, number, segment, this.#randomId(), (error, watermark) => {
      if (watermark === undefined) {
        segment.file.close(() => this.#fail(error));
        return;
      }
      const cleaning = watermarks.map((one) => (next: Done) => this.#disk.remove(watermarkName(one), next));
      inSequence(cleaning, (fault) => {
        if (fault === undefined) this.#deliver(stored, segment, watermark, snapshot);
        else segment.file.close(() => watermark.close(() => this.#fail(fault)));
      });
    });
  }

  #deliver(
    stored: StoredState,
    segment: OpenSegment,
    watermark: WatermarkFile,
    snapshot: StoredSnapshot | undefined,
  ): void {
    const setAside =
      this.#note === undefined ? undefined : { clusterId: this.#note.clusterId, reason: this.#note.reason };
    const state = stored.durableState(snapshot === undefined ? undefined : infoOf(snapshot), setAside);
    stored.forgetEntries();
    this.#disk.fenced?.();
    this.#done(undefined, {
      state,
      stored,
      segment,
      watermark,
      snapshot,
      bytesOf: this.#inventory.bytesOf,
      // The new number must also exceed those of leftover snapshots that could not be removed.
      nextSnapshot: Math.max(segment.number, ...this.#inventory.snapshots) + 1,
    });
  }
}
