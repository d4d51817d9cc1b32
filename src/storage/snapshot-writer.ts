/**
 * Writes a snapshot to its own file. The snapshot takes effect atomically, when the log records it.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import type { Done, SnapshotWriter } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { blockOf, type FileId, fileIdOf, headOf } from "./blocks.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { isFull } from "./exhaustion.ts";
import { snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import type { StoredSnapshot } from "./snapshot-reader.ts";
import { inSequence, then } from "./steps.ts";

/**
 * Frequent syncs keep each one short. A file system may flush this file's new bytes before it makes the log's growth
 * durable, so a long sync would stall the log.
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
  readonly record: (stored: StoredSnapshot, done: Done) => void;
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
    this.#run(done, (ended) =>
      inSequence(
        [
          (next) => this.#open(next),
          (next) => {
            this.#offsets.push(this.#bytes);
            this.#append(blockOf(chunk, this.#id, this.#bytes, 0), next);
          },
          (next) => (this.#unsynced < SYNC_EVERY_BYTES ? next(undefined) : this.#syncAndCheckSpace(next)),
        ],
        ended,
      ),
    );
  }

  commit(done: Done): void {
    this.#run(done, (ended) =>
      inSequence(
        [
          (next) => this.#open(next),
          (next) => this.#sync(next),
          (next) => this.#close(next),
          (next) => this.#options.disk.syncDirectory(next),
          (next) => this.#record(next),
        ],
        ended,
      ),
    );
  }

  abort(): void {
    if (this.#stage !== "writing") return;
    this.#stage = "aborted";
    if (!this.#isBusy) this.#discard();
  }

  /**
   * Runs one step at a time. An abort during a step takes effect after it, unless the log's record is already being
   * written.
   */
  #run(done: Done, step: (ended: Done) => void): void {
    if (this.#stage !== "writing" || this.#isBusy) {
      const error = new ViewstampError(
        "Closed",
        "this snapshot was already committed or aborted, or its previous write has not finished",
      );
      return this.#options.defer(() => done(error));
    }
    this.#isBusy = true;
    step((error) => {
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

  #open(next: Done): void {
    if (this.#file !== undefined) return next(undefined);
    this.#options.disk.create(
      this.#name,
      then(next, (file) => {
        this.#file = file;
        this.#isMade = true;
        this.#append(headOf("snapshot", this.#id), next);
      }),
    );
  }

  #append(bytes: Uint8Array, next: Done): void {
    this.#bytes += bytes.length;
    this.#unsynced += bytes.length;
    this.#file!.append(bytes, next);
  }

  #sync(next: Done): void {
    this.#unsynced = 0;
    this.#file!.sync(next);
  }

  #syncAndCheckSpace(next: Done): void {
    this.#sync((error) => (error === undefined ? checkFreeSpace(this.#options.disk, next) : next(error)));
  }

  #close(next: Done): void {
    const file = this.#file!;
    this.#file = undefined;
    file.close(next);
  }

  #record(next: Done): void {
    if (this.#stage === "aborted") return next(undefined);
    this.#stage = "committing";
    const { number, at, randomId, record } = this.#options;
    const note: SnapshotRef = { number, id: randomId, at, chunks: this.#offsets.length, bytes: this.#bytes };
    record({ note, offsets: this.#offsets }, (error) => {
      this.#stage = "ended";
      this.#options.ended();
      next(error);
    });
  }

  /** A file left behind by an error here is removed at the next open. */
  #discard(done: () => void = () => {}): void {
    const { disk, ended } = this.#options;
    const closing = this.#file === undefined ? [] : [(next: Done) => this.#close(next)];
    const removing = this.#isMade ? [(next: Done) => disk.remove(this.#name, next)] : [];
    inSequence([...closing, ...removing], () => {
      ended();
      done();
    });
  }
}

/** Fails with `ENOSPC` if so little space is free that a log on this disk would soon run out. */
export function checkFreeSpace(disk: Disk, done: Done): void {
  if (disk.freeBytes === undefined) return done(undefined);
  disk.freeBytes((_, bytes) => {
    const isEnough = bytes === undefined || bytes >= LOG_RESERVE_BYTES;
    const error = new Error(
      `not enough disk space for a snapshot: ${bytes} bytes are free. Free some space; quarantined files (aside-*) can be moved to another disk`,
    );
    done(isEnough ? undefined : Object.assign(error, { code: "ENOSPC" }));
  });
}

function aborted(): ViewstampError {
  return new ViewstampError("Closed", "this snapshot was aborted");
}
