/**
 * Reads and writes the file `key-history`, which lets a client's watch resume across a restart. The file lists the last
 * changes to keys before the newest snapshot. A file with another snapshot's id is ignored.
 *
 * Without the file, a watcher only has to read its keys again. So the file is never synced, a corrupt file counts as
 * missing, and a failed write does not fail the storage.
 * @module
 */
import { blockOf, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader } from "./disk.ts";
import { HISTORY_NAME } from "./names.ts";
import { readFileHead, readFirstBlock } from "./scan.ts";
import { call, closeQuietly, ignoringFailure, type Steps } from "./steps.ts";

/** With less free space than this, no history is written, because the log and the snapshots matter more. */
const MIN_FREE_BYTES = 32 << 20;

export class HistoryFile {
  readonly #disk: Disk;
  #exists: boolean;
  /** The newest history that is not yet written. */
  #queued: { readonly snapshotId: string; readonly history: Uint8Array | undefined } | undefined;
  #isWriting = false;

  constructor(disk: Disk, exists: boolean) {
    this.#disk = disk;
    this.#exists = exists;
  }

  /** Never fails. If a write is in progress, this only queues the history, and the running write stores it next. */
  *write(snapshotId: string, history: Uint8Array | undefined): Steps {
    this.#queued = { snapshotId, history };
    if (this.#isWriting) return;
    this.#isWriting = true;
    while (this.#queued !== undefined) {
      const next = this.#queued;
      this.#queued = undefined;
      yield* ignoringFailure(this.#replace(next.snapshotId, next.history));
    }
    this.#isWriting = false;
  }

  *#replace(snapshotId: string, history: Uint8Array | undefined): Steps {
    const disk = this.#disk;
    if (this.#exists) yield (done) => disk.remove(HISTORY_NAME, () => done(undefined));
    this.#exists = history !== undefined;
    if (history === undefined) return;
    if (disk.freeBytes && (yield* call<number>((done) => disk.freeBytes!(done))) < MIN_FREE_BYTES) return;
    const id = fileIdOf(snapshotId);
    const file = yield* call<DiskFile>((done) => disk.create(HISTORY_NAME, done));
    try {
      yield (done) => file.append(headOf("history", id), done);
      yield (done) => file.append(blockOf(history, id, HEAD_BYTES, 0), done);
    } finally {
      yield* closeQuietly(file);
    }
  }
}

/** Returns `undefined` unless the file is intact and belongs to the snapshot. `bytes` is the file's size. */
export function* readHistory(
  disk: DiskReader,
  bytes: number,
  snapshotId: string | undefined,
): Steps<Uint8Array | undefined> {
  const head = bytes === 0 ? undefined : yield* ignoringFailure(readFileHead(disk, HISTORY_NAME, "history"));
  if (head === undefined || head.id.toHex() !== snapshotId) return undefined;
  return (yield* ignoringFailure(readFirstBlock(disk, HISTORY_NAME, "history", bytes)))?.content;
}
