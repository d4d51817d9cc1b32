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
import { inSequence, type Step } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";

export class PreviousFiles {
  readonly #disk: Disk;
  readonly #stored: StoredState;
  /** The log is retained after this index. A start does not know it, and so may retain a segment too many. */
  #after = 0;
  /** Changes run in order, so that a removal never takes a file that was retained after it. The first is running. */
  readonly #changes: (() => void)[] = [];

  constructor(disk: Disk, stored: StoredState) {
    this.#disk = disk;
    this.#stored = stored;
  }

  /** A newer snapshot is recorded. No file that is retained so far has an entry after `old`. */
  replaceSnapshot(old: SnapshotRef | undefined, done: Done): void {
    this.#after = old?.at.seqno ?? 0;
    const name = old && snapshotName(old.number);
    const retiring: Step[] = name === undefined ? [] : [(next) => this.#retire(name, true, next)];
    this.#change([...retiring, (next) => this.#removeAllBut(name, next)], done);
  }

  retireSegment(number: number, holdsThrough: number, done: Done): void {
    const isNeeded = holdsThrough > this.#after;
    this.#change([(next) => this.#retire(segmentName(number), isNeeded, next)], done);
  }

  /** Retains nothing until the next snapshot. */
  drop(): void {
    this.#after = Number.POSITIVE_INFINITY;
    this.#change([(next) => this.#removeAllBut(undefined, next)], () => {});
  }

  whenIdle(done: () => void): void {
    this.#change([], done);
  }

  #retire(name: string, isNeeded: boolean, done: Done): void {
    const disk = this.#disk;
    if (!isNeeded || this.#stored.facts.view?.acceptors.length !== 1) return disk.remove(name, done);
    disk.rename(name, previousName(name), (error) => (isFull(error) ? disk.remove(name, done) : done(error)));
  }

  /** Errors are ignored, because the node does not need these files, and the next snapshot tries again. */
  #removeAllBut(spared: string | undefined, done: Done): void {
    this.#disk.list((_, files = []) => {
      const old = files.filter(({ name }) => ![undefined, spared].includes(originalOfPrevious(name)));
      const removals = old.map((file) => (next: Done) => this.#disk.remove(file.name, () => next(undefined)));
      inSequence(removals, done);
    });
  }

  #change(steps: readonly Step[], done: Done): void {
    const run = (): void =>
      inSequence(steps, (error) => {
        this.#changes.shift();
        this.#changes[0]?.();
        done(error);
      });
    if (this.#changes.push(run) === 1) run();
  }
}
