/**
 * Retains a single node's previous snapshot and the log after it, so that a forced recovery can rebuild a corrupt newest
 * snapshot. The files are renamed, so no start reads them or depends on them (docs/internals/storage.md).
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { Disk } from "./disk.ts";
import { isFull } from "./exhaustion.ts";
import { originalOfPrevious, previousName, segmentName, snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import { inSequence } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";

export class PreviousFiles {
  readonly #disk: Disk;
  readonly #stored: StoredState;
  readonly #isEnabled: boolean;
  /** The log is retained after this index. A start does not know it, and so may retain a segment too many. */
  #after = 0;

  constructor(disk: Disk, stored: StoredState, isEnabled: boolean) {
    this.#disk = disk;
    this.#stored = stored;
    this.#isEnabled = isEnabled;
  }

  /** A newer snapshot is recorded. The log's base does not pass `old` before `done`, so no retained file is still needed. */
  replaceSnapshot(old: SnapshotRef | undefined, done: Done): void {
    this.#after = old?.at.seqno ?? 0;
    if (old === undefined) return this.#removeAllBut(undefined, done);
    const name = snapshotName(old.number);
    inSequence([(next) => this.#retire(name, true, next), (next) => this.#removeAllBut(name, next)], done);
  }

  retireSegment(number: number, done: Done): void {
    this.#retire(segmentName(number), this.#stored.forgetSegment(number) > this.#after, (error) => {
      // `drop` may have listed the files during the renaming.
      if (error === undefined && this.#after === Number.POSITIVE_INFINITY) this.drop(done);
      else done(error);
    });
  }

  /** Retains nothing until the next snapshot. */
  drop(done: Done): void {
    this.#after = Number.POSITIVE_INFINITY;
    this.#removeAllBut(undefined, done);
  }

  #retire(name: string, isNeeded: boolean, done: Done): void {
    const disk = this.#disk;
    // On a full disk even a removal can fail. A later start removes the file.
    const ended: Done = (error) => done(isFull(error) ? undefined : error);
    const isSingle = this.#stored.facts.view?.acceptors.length === 1;
    if (!this.#isEnabled || !isNeeded || !isSingle) return disk.remove(name, ended);
    disk.rename(name, previousName(name), (error) => {
      // If a power loss undid this change but not a later one, the next start would remove the file as a leftover.
      if (error === undefined) disk.syncDirectory(ended);
      else if (isFull(error)) disk.remove(name, ended);
      else done(error);
    });
  }

  /** Errors are ignored, because the node does not need these files, and the next snapshot tries again. */
  #removeAllBut(spared: string | undefined, done: Done): void {
    if (!this.#isEnabled) return done(undefined);
    this.#disk.list((_, files = []) => {
      const old = files.filter(({ name }) => ![undefined, spared].includes(originalOfPrevious(name)));
      const removals = old.map((file) => (next: Done) => this.#disk.remove(file.name, () => next(undefined)));
      inSequence(removals, done);
    });
  }
}
