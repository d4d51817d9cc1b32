/**
 * Writes a snapshot to its own file. The snapshot takes effect atomically, when the log records it.
 * @module
 */

import { ViewstampError } from "../protocol/errors.ts";
import type { Done, SnapshotWriter } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { BLOCK_HEAD_BYTES, type FileId, fileIdOf, headOf, sealBlock } from "./blocks.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { isFull } from "./exhaustion.ts";
import { snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import type { StoredSnapshot } from "./snapshot-reader.ts";
import { call, ignoringFailure, run, type Steps } from "./steps.ts";

/**
 * The snapshot is synced this often, to keep each sync short. A file system may flush this file's new bytes before it
 * syncs the log, so a large backlog would stall commits.
 */
export const SYNC_EVERY_BYTES: number = 1 << 20;

/** A snapshot must leave this much disk space free, because the log is written meanwhile. */
const LOG_RESERVE_BYTES = 4 << 20;

export interface SnapshotWriterOptions {
  readonly disk: Disk;
  readonly number: number;
  readonly at: Viewstamp;
  readonly randomId: string;
  /** Records the snapshot in the log, which makes it the newest. */
  readonly record: (stored: StoredSnapshot) => Steps;
  /** Called with every error. Returns the error to report to the caller. */
  readonly failed: (error: Error) => Error;
  readonly defer: (callback: () => void) => void;
  /** Called when the writer has ended and its file is closed. */
  readonly ended: () => void;
}

type Stage = "writing" | "committing" | "aborted" | "ended";

export class SnapshotFileWriter implements SnapshotWriter {
  readonly #options: SnapshotWriterOptions;
  readonly #name: string;
  readonly #id: FileId;
  readonly #offsets: number[] = [];
  /** Reused for each chunk, because chunks are written one at a time. */
  #buffer = new Uint8Array(0);
  #file: DiskFile | undefined;
  #isMade = false;
  #bytes = 0;
  #unsynced = 0;
  #stage: Stage = "writing";
  #isBusy = false;

  constructor(options: SnapshotWriterOptions) {
    this.#options = options;
    this.#name = snapshotName(options.number);
    this.#id = fileIdOf(options.randomId);
  }

  write(chunk: Uint8Array, done: Done): void {
    this.#run(this.#write(chunk), done);
  }

  commit(done: Done): void {
    this.#run(this.#commit(), done);
  }

  abort(): void {
    if (this.#stage !== "writing") return;
    this.#stage = "aborted";
    if (!this.#isBusy) this.#discard();
  }

  /**
   * Runs one write or commit at a time. An abort takes effect when that operation ends, but is ignored once the commit
   * has begun to record the snapshot in the log.
   */
  #run(steps: Steps, done: Done): void {
    if (this.#stage !== "writing" || this.#isBusy) {
      const error = new ViewstampError(
        "Closed",
        "this snapshot was already committed or aborted, or its previous write has not finished",
      );
      return this.#options.defer(() => done(error));
    }
    this.#isBusy = true;
    run(steps, (error) => {
      this.#isBusy = false;
      const reported = error === undefined ? undefined : this.#options.failed(error);
      if (isFull(error) && this.#stage === "writing") {
        // Free the space before reporting the error, because the log needs it.
        this.#stage = "aborted";
        this.#discard(() => done(reported));
        return;
      }
      if (this.#stage === "aborted") this.#discard();
      done(reported ?? (this.#stage === "aborted" ? aborted() : undefined));
    });
  }

  *#write(chunk: Uint8Array): Steps {
    yield* this.#open();
    this.#offsets.push(this.#bytes);
    yield* this.#append(this.#blockOf(chunk));
    if (this.#unsynced < SYNC_EVERY_BYTES) return;
    yield* this.#sync();
    yield* checkFreeSpace(this.#options.disk);
  }

  #blockOf(chunk: Uint8Array): Uint8Array {
    const length = BLOCK_HEAD_BYTES + chunk.length;
    if (length > this.#buffer.length) this.#buffer = new Uint8Array(length);
    this.#buffer.set(chunk, BLOCK_HEAD_BYTES);
    sealBlock(this.#buffer, 0, length, this.#id, this.#bytes, 0);
    return this.#buffer.subarray(0, length);
  }

  *#commit(): Steps {
    const { disk, number, at, randomId, record, ended } = this.#options;
    yield* this.#open();
    yield* this.#sync();
    yield* this.#close();
    yield (done) => disk.syncDirectory(done);
    if (this.#stage === "aborted") return;
    this.#stage = "committing";
    const note: SnapshotRef = { number, id: randomId, at, chunks: this.#offsets.length, bytes: this.#bytes };
    try {
      yield* record({ note, offsets: this.#offsets });
    } finally {
      this.#stage = "ended";
      ended();
    }
  }

  *#open(): Steps {
    if (this.#file !== undefined) return;
    this.#file = yield* call<DiskFile>((done) => this.#options.disk.create(this.#name, done));
    this.#isMade = true;
    yield* this.#append(headOf("snapshot", this.#id));
  }

  *#append(bytes: Uint8Array): Steps {
    this.#bytes += bytes.length;
    this.#unsynced += bytes.length;
    yield (done) => this.#file!.append(bytes, done);
  }

  *#sync(): Steps {
    this.#unsynced = 0;
    yield (done) => this.#file!.sync(done);
  }

  *#close(): Steps {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) yield (done) => file.close(done);
  }

  /** Deletes the unfinished file. If that fails, the next start deletes it. */
  #discard(done: () => void = () => {}): void {
    run(this.#remove(), () => {
      this.#options.ended();
      done();
    });
  }

  *#remove(): Steps {
    yield* this.#close();
    if (this.#isMade) yield (done) => this.#options.disk.remove(this.#name, done);
  }
}

/** Throws `ENOSPC` if so little space is free that a log on this disk would soon run out. */
export function* checkFreeSpace(disk: Disk): Steps {
  if (disk.freeBytes === undefined) return;
  const bytes = yield* ignoringFailure(call<number>((done) => disk.freeBytes!(done)));
  if (bytes === undefined || bytes >= LOG_RESERVE_BYTES) return;
  const error = new Error(
    `not enough disk space for a snapshot: ${bytes} bytes are free. Free some space; quarantined files (aside-*) can be moved to another disk`,
  );
  throw Object.assign(error, { code: "ENOSPC" });
}

function aborted(): ViewstampError {
  return new ViewstampError("Closed", "this snapshot was aborted");
}
