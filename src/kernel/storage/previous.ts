/**
 * Retains the previous snapshot, and the log after it, on a node that has no peers. If the newest snapshot becomes
 * corrupt, `viewstamp recover` can rebuild the state from them. The files are renamed, so a normal start never reads
 * them (docs/internals/storage.md).
 * @module
 */

import type { Disk } from "./disk.ts";
import { isGone } from "./errors.ts";
import { isFull, unlessFull } from "./exhaustion.ts";
import { originalOfPrevious, previousName, segmentName, snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import { listFiles } from "./scan.ts";
import { ignoringFailure, type Steps } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";

export class PreviousFiles {
  readonly #disk: Disk;
  readonly #stored: StoredState;
  readonly #isEnabled: boolean;
  /** Entries after this index are retained. It is 0 after a start, so one segment too many may be retained. */
  #after = 0;

  constructor(disk: Disk, stored: StoredState, isEnabled: boolean) {
    this.#disk = disk;
    this.#stored = stored;
    this.#isEnabled = isEnabled;
  }

  /** Retains `old` and deletes the older retained files. The live log still reaches back to `old` at this point. */
  *replaceSnapshot(old: SnapshotRef | undefined): Steps {
    this.#after = old?.at.seqno ?? 0;
    const name = old && snapshotName(old.number);
    if (name !== undefined) yield* this.#retire(name, true);
    yield* this.#removeAllBut(name);
  }

  *retireSegment(number: number): Steps {
    yield* this.#retire(segmentName(number), this.#stored.forgetSegment(number) > this.#after);
    // A concurrent `drop` may have listed the directory before this rename, and missed the file.
    if (this.#after === Number.POSITIVE_INFINITY) yield* this.drop();
  }

  /** Deletes all retained files, and retains no more until the next snapshot. */
  *drop(): Steps {
    this.#after = Number.POSITIVE_INFINITY;
    yield* this.#removeAllBut(undefined);
  }

  /** Renames the file to `previous-*` if it must be retained, and otherwise deletes it. A missing file is no error. */
  *#retire(name: string, isNeeded: boolean): Steps {
    const disk = this.#disk;
    const isSingle = this.#stored.facts.view?.acceptors.length === 1;
    if (this.#isEnabled && isNeeded && isSingle) {
      try {
        yield (done) => disk.rename(name, previousName(name), done);
        // Sync now. If a power loss undid the rename, the next start could delete the file as a leftover.
        return yield* unlessFull((done) => disk.syncDirectory(done));
      } catch (error) {
        if (!isFull(error) && !isGone(error)) throw error;
      }
    }
    yield* unlessFull((done) => disk.remove(name, (error) => done(isGone(error) ? undefined : error)));
  }

  /** Errors are ignored, because the node does not need these files, and the next snapshot tries again. */
  *#removeAllBut(spared: string | undefined): Steps {
    if (!this.#isEnabled) return;
    const files = (yield* ignoringFailure(listFiles(this.#disk))) ?? [];
    const old = files.filter(({ name }) => ![undefined, spared].includes(originalOfPrevious(name)));
    for (const { name } of old) yield (done) => this.#disk.remove(name, () => done(undefined));
  }
}
