/**
 * Reads and writes the file `progress`, in which a node leaves two facts for its next start:
 * - The hash of its latest results. The next start uses the hash to notice edited code.
 * - The handler that a replay is executing. If that handler crashes the process, the next start can name it.
 *
 * The file has one record, which is overwritten in place. The file is never synced, so that no reply waits for a sync.
 * A torn or corrupt file counts as missing.
 * @module
 */

import * as v from "valibot";
import { encodeValue } from "../protocol/codec/values.ts";
import { incarnation, type Schema, viewstamp } from "../protocol/codec/wire-schemas.ts";
import type { NodeProgress } from "../protocol/node-storage.ts";
import type { Done } from "../protocol/storage.ts";
import { blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader } from "./disk.ts";
import { PROGRESS_NAME } from "./names.ts";
import { readRecord, recordedResult } from "./result-file.ts";
import { readFileHead } from "./scan.ts";
import { call, closeQuietly, ignoringFailure, type Steps } from "./steps.ts";

/** Larger than any record. The whole file is written up front, so that later writes succeed on a full disk. */
const FILE_BYTES = 2048;

const progressSchema: Schema<NodeProgress> = v.object({
  answered: v.optional(recordedResult),
  executing: v.optional(v.object({ at: viewstamp, incarnation, handler: v.string() })),
});

export function readProgress(disk: DiskReader): Steps<NodeProgress | undefined> {
  return readRecord(disk, PROGRESS_NAME, FILE_BYTES, progressSchema);
}

export class ProgressFile {
  readonly #disk: Disk;
  /** The file's size when the storage opened; `undefined` if there was no file. */
  readonly #foundBytes: number | undefined;
  #open: { readonly file: DiskFile; readonly id: FileId } | undefined;
  #writes = 0;
  #whenIdle: (() => void) | undefined;

  constructor(disk: Disk, foundBytes: number | undefined) {
    this.#disk = disk;
    this.#foundBytes = foundBytes;
  }

  /** Reuses an intact file, so that the previous process's record survives until the first write. */
  *open(randomId: () => string): Steps {
    const disk = this.#disk;
    const head =
      this.#foundBytes === FILE_BYTES ? yield* ignoringFailure(readFileHead(disk, PROGRESS_NAME, "result")) : undefined;
    if (head !== undefined) {
      this.#open = { file: yield* call<DiskFile>((done) => disk.open(PROGRESS_NAME, done)), id: head.id };
      return;
    }
    if (this.#foundBytes !== undefined) yield (done) => disk.remove(PROGRESS_NAME, done);
    const id = fileIdOf(randomId());
    const bytes = new Uint8Array(FILE_BYTES);
    bytes.set([...headOf("result", id), ...blockAround({}, id)]);
    const file = yield* call<DiskFile>((done) => disk.create(PROGRESS_NAME, done));
    try {
      yield (done) => file.append(bytes, done);
    } catch (error) {
      yield* closeQuietly(file);
      throw error;
    }
    this.#open = { file, id };
  }

  write(progress: NodeProgress, done: Done): void {
    if (this.#open === undefined) return;
    this.#writes++;
    this.#open.file.overwrite(HEAD_BYTES, blockAround(progress, this.#open.id), (error) => {
      done(error);
      if (--this.#writes === 0) this.#whenIdle?.();
    });
  }

  /** Waits for the pending writes. */
  close(closed: () => void): void {
    const file = this.#open?.file;
    this.#open = undefined;
    this.#whenIdle = () => (file === undefined ? closed() : file.close(() => closed()));
    if (this.#writes === 0) this.#whenIdle();
  }
}

function blockAround(progress: NodeProgress, id: FileId): Uint8Array {
  return blockOf(encodeValue(progress), id, HEAD_BYTES, HEAD_BYTES);
}
