/**
 * Opens a data directory according to the verdict of `examination.ts`. It truncates a torn write, quarantines corrupt
 * data, and makes the state durable before returning it (docs/internals/storage.md).
 * @module
 */
import type { Done, DurableState } from "../protocol/storage.ts";
import { Batch } from "./batch.ts";
import { blockOf } from "./blocks.ts";
import type { Disk, DiskFile, Got } from "./disk.ts";
import { examine, type Finding } from "./examination.ts";
import { type MarkFile, makeMark } from "./mark.ts";
import { type Inventory, markName, numberAbove, RESULT_NAME, segmentName, snapshotName } from "./names.ts";
import { Remembered } from "./remembered.ts";
import type { Replayed } from "./replay.ts";
import { isFull } from "./scarcity.ts";
import { makeSegment, type OpenSegment, type SegmentHead, sealSegment } from "./segment.ts";
import { type Note, renameAside, setFilesAside } from "./set-aside.ts";
import { infoOf, type StoredSnapshot } from "./snapshot-reader.ts";
import { inTurn, then } from "./steps.ts";

export interface Recovered {
  readonly state: DurableState;
  readonly remembered: Remembered;
  readonly segment: OpenSegment;
  readonly mark: MarkFile;
  readonly snapshot: StoredSnapshot | undefined;
  readonly hasResult: boolean;
  readonly nextSnapshot: number;
}

export function recover(disk: Disk, randomId: () => string, done: Got<Recovered>): void {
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
  readonly #done: Got<Recovered>;
  readonly #finding: Finding;
  readonly #inventory: Inventory;
  #note: Note | undefined;

  constructor(disk: Disk, randomId: () => string, finding: Finding, done: Got<Recovered>) {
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
    const renaming = note === undefined ? [] : [(next: Done) => renameAside(this.#disk, note.from, files, next)];
    inTurn([...cleaning, ...renaming], (error) => {
      if (error !== undefined) this.#fail(error);
      else if (verdict.type === "damaged") this.#setAside(verdict.reason, verdict.clusterId);
      else if (verdict.type === "sound") this.#continue(verdict.replayed, verdict.snapshot);
      else this.#beginAnew();
    });
  }

  #fail(error: Error | undefined): void {
    this.#done(error, undefined);
  }

  /** Starts an empty log, in a directory that is empty or whose data is all quarantined. */
  #beginAnew(): void {
    const remembered = new Remembered();
    const number = Math.max(1, this.#note?.from ?? 1);
    makeSegment(
      this.#disk,
      number,
      remembered.checkpoint(number, 0),
      this.#randomId(),
      false,
      then(
        (error) => this.#fail(error),
        (segment) => this.#finish(remembered, segment, undefined),
      ),
    );
  }

  #setAside(reason: string, clusterId: string | undefined): void {
    const from = Math.max(this.#note?.from ?? 1, numberAbove(this.#inventory));
    const note: Note = { clusterId: clusterId ?? this.#note?.clusterId, reason, from };
    setFilesAside(this.#disk, note, this.#randomId(), this.#inventory, (error) => {
      if (error !== undefined) return this.#fail(error);
      this.#note = note;
      this.#beginAnew();
    });
  }

  /**
   * The bytes that were read may be only in the page cache, so they are synced before the state is returned. Blocks
   * above the watermark are rewritten first: after a failed sync they are readable, but another sync would not save
   * them.
   */
  #continue({ remembered, last, before, end, unmarked }: Replayed, snapshot: StoredSnapshot | undefined): void {
    const added = this.#replacement(remembered, snapshot, last, end);
    const name = segmentName(last.number);
    const failed: Done = (error) => this.#fail(error);
    this.#disk.open(
      name,
      then(failed, (file) => {
        const steps = [
          ...this.#cut(file, name, end),
          ...unmarked.map(({ offset, content, mark }) => (next: Done) => {
            file.overwrite(offset, blockOf(content, last.id, offset, mark), next);
          }),
          (next: Done) => file.sync(next),
          (next: Done) => this.#disk.syncDirectory(next),
          ...(before === undefined ? [] : [(next: Done) => this.#seal(before, last, next)]),
          // Leftovers are removed before anything is appended, because they may fill the disk.
          ...this.#leftovers(snapshot),
          ...(added.length === 0 ? [] : [(next: Done) => file.append(added, next), (next: Done) => file.sync(next)]),
        ];
        const { number, id, from, isPadded } = last;
        const segment = { number, id, file, from, bytes: end + added.length, isPadded };
        inTurn(steps, (error) => {
          if (error === undefined) this.#finish(remembered, segment, snapshot);
          else file.close(() => failed(error));
        });
      }),
    );
  }

  /** The `base` record that a crash prevented, if a snapshot was about to replace the log. */
  #replacement(
    remembered: Remembered,
    snapshot: StoredSnapshot | undefined,
    { id }: SegmentHead,
    end: number,
  ): Uint8Array {
    if (snapshot === undefined || !remembered.isReplacedBy(snapshot.note.at)) return new Uint8Array(0);
    const record = { kind: "base", at: snapshot.note.at } as const;
    remembered.apply(record);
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
    const needless = snapshots.filter((number) => number !== snapshot?.note.number);
    const names = [...strays.map(segmentName), ...needless.map(snapshotName)];
    return names.map((name) => (next) => this.#disk.remove(name, (fault) => next(isFull(fault) ? undefined : fault)));
  }

  #finish(remembered: Remembered, segment: OpenSegment, snapshot: StoredSnapshot | undefined): void {
    const from = this.#note?.from ?? 0;
    const marks = this.#inventory.marks.filter((one) => one >= from);
    // If there are several watermark files, the last is recreated and the others are removed.
    const number = marks.pop() ?? segment.number;
    makeMark(this.#disk, number, segment, this.#randomId(), (error, mark) => {
      if (mark === undefined) {
        segment.file.close(() => this.#fail(error));
        return;
      }
      const cleaning = marks.map((one) => (next: Done) => this.#disk.remove(markName(one), next));
      inTurn(cleaning, (fault) => {
        if (fault === undefined) this.#give(remembered, segment, mark, snapshot);
        else segment.file.close(() => mark.close(() => this.#fail(fault)));
      });
    });
  }

  #give(remembered: Remembered, segment: OpenSegment, mark: MarkFile, snapshot: StoredSnapshot | undefined): void {
    const setAside =
      this.#note === undefined ? undefined : { clusterId: this.#note.clusterId, reason: this.#note.reason };
    const state = remembered.durableState(snapshot === undefined ? undefined : infoOf(snapshot), setAside);
    remembered.forgetEntries();
    this.#done(undefined, {
      state,
      remembered,
      segment,
      mark,
      snapshot,
      hasResult: this.#inventory.bytesOf.has(RESULT_NAME),
      // Also above leftover snapshots that could not be removed.
      nextSnapshot: Math.max(segment.number, ...this.#inventory.snapshots) + 1,
    });
  }
}
