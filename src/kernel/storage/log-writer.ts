/**
 * Writes the log with group commit, and starts a new segment file when one is full. One batch is appended and synced at
 * a time, and the writes that arrive meanwhile form the next batch. Before a batch is acknowledged, the log's new
 * length is written to the *watermark* file, by which a later start detects a truncated log.
 * @module
 */

import type { Done } from "../protocol/storage.ts";
import { Batch } from "./batch.ts";
import type { Disk } from "./disk.ts";
import { PaddedFile } from "./padded-file.ts";
import type { PreviousFiles } from "./previous.ts";
import type { LogRecord } from "./records.ts";
import { makeSegment, type OpenSegment } from "./segment.ts";
import { catchError, closeQuietly, inSequence, run, type Steps } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";
import type { WatermarkFile } from "./watermark.ts";

/** The size limit of a batch. After a disk stall, checksumming the whole backlog would block the event loop. */
const BATCH_BYTES = 2 << 20;

export interface LogWriterOptions {
  readonly disk: Disk;
  readonly stored: StoredState;
  readonly segment: OpenSegment;
  readonly watermark: WatermarkFile;
  readonly previous: PreviousFiles;
  /** The size at which a new segment begins. */
  readonly segmentBytes: number;
  readonly paddingBytes: number;
  readonly randomId: () => string;
  /** Calls back soon, but not before it has returned. */
  readonly defer: (callback: () => void) => void;
  /** Called once, with the first error. Returns the error that all unacknowledged writes get. */
  readonly failed: (error: Error) => Error;
}

interface Waiting {
  readonly records: readonly LogRecord[];
  readonly done: Done;
}

export class LogWriter {
  readonly #options: LogWriterOptions;
  readonly #batch: Batch = new Batch();
  #segment: OpenSegment;
  #file: PaddedFile;
  /** The durable length of the segment. */
  #bytes: number;
  #queue: Waiting[] = [];
  /** The callbacks of the batch in progress. */
  #committing: Done[] = [];
  #isBusy = false;
  /** Once set, every write fails with this error. */
  #failure: Error | undefined;
  #idle: (() => void) | undefined;

  constructor(options: LogWriterOptions) {
    this.#options = options;
    this.#segment = options.segment;
    this.#file = this.#fileOf(options.segment);
    this.#bytes = options.segment.bytes;
  }

  write(records: readonly LogRecord[], done: Done): void {
    const failure = this.#failure;
    if (failure !== undefined) return this.#options.defer(() => done(failure));
    this.#queue.push({ records, done });
    this.#next();
  }

  /** Calls back when no write is in progress or queued, or at once after a failure. */
  whenIdle(callback: () => void): void {
    if (this.#failure !== undefined || (!this.#isBusy && this.#queue.length === 0)) callback();
    else this.#idle = callback;
  }

  /** Trims the zero padding from the segment, unless the log has failed and must not be written to again. */
  close(done: Done): void {
    const close = (failure?: Error): void =>
      this.#file.close((error) => this.#options.watermark.close((fault) => done(failure ?? error ?? fault)));
    if (this.#failure === undefined) this.#file.trim(close);
    else close();
  }

  #fileOf({ file, bytes, isPadded }: OpenSegment): PaddedFile {
    return new PaddedFile(file, bytes, isPadded ? this.#options.paddingBytes : 0);
  }

  #next(): void {
    if (this.#isBusy || this.#failure !== undefined) return;
    const { segmentBytes, paddingBytes } = this.#options;
    // A segment whose format allows no zero padding is ended early, so that a busy log soon gets a padded one.
    const maxBytes =
      !this.#segment.isPadded && paddingBytes > 0 ? Math.min(segmentBytes, paddingBytes / 8) : segmentBytes;
    const isFull = this.#bytes - this.#segment.from >= maxBytes;
    if (this.#queue.length === 0) this.#becameIdle();
    else if (isFull) run(this.#roll(), this.#ended);
    else this.#commit(this.#nextBatch());
  }

  /** Takes writes from the head of the queue: at least one, however large. */
  #nextBatch(): readonly Waiting[] {
    let bytes = 0;
    const end = this.#queue.findIndex(({ records }, index) => {
      bytes += bytesOf(records);
      return index > 0 && bytes > BATCH_BYTES;
    });
    return this.#queue.splice(0, end < 0 ? this.#queue.length : end);
  }

  #commit(waiting: readonly Waiting[]): void {
    const { stored, watermark, defer } = this.#options;
    this.#isBusy = true;
    this.#committing = waiting.map(({ done }) => done);
    const fault = catchError(() => {
      for (const { records } of waiting) for (const record of records) this.#take(record);
    });
    if (fault !== undefined) return defer(() => this.#fail(fault));
    const obsolete = stored.obsoleteSegments;
    const { id, number } = this.#segment;
    const file = this.#file;
    const written = this.#batch.finish(id, this.#bytes, this.#bytes);
    const bytes = this.#bytes + written.length;
    inSequence(
      [
        (next) => file.append(written, next),
        (next) => file.sync(next),
        (next) => watermark.write({ number, id, bytes }, next),
      ],
      (error) => {
        if (error !== undefined) return this.#fail(error);
        this.#bytes = bytes;
        this.#batch.clear();
        for (const done of this.#committing.splice(0)) done(undefined);
        if (obsolete.length === 0) this.#ended(undefined);
        else run(this.#retire(obsolete), this.#ended);
      },
    );
  }

  #take(record: LogRecord): void {
    this.#options.stored.apply(record);
    this.#batch.add(record);
  }

  /**
   * Starts a new segment, and only then seals the old one. So a sealed segment without a successor proves data loss.
   */
  *#roll(): Steps {
    this.#isBusy = true;
    const { disk, stored, randomId, paddingBytes } = this.#options;
    const old = this.#segment;
    const file = this.#file;
    const checkpoint = stored.checkpoint(old.number + 1, this.#bytes);
    const made = yield* makeSegment(disk, old.number + 1, checkpoint, randomId(), paddingBytes > 0);
    this.#batch.add({ kind: "seal", next: made.number });
    const seal = this.#batch.finish(old.id, this.#bytes, this.#bytes);
    try {
      yield (done) => file.trim(done);
      yield (done) => file.append(seal, done);
      yield (done) => file.sync(done);
      yield (done) => file.close(done);
    } catch (error) {
      yield* closeQuietly(made.file);
      throw error;
    }
    stored.closeSegment(old.number);
    this.#batch.clear();
    this.#segment = made;
    this.#file = this.#fileOf(made);
    this.#bytes = made.bytes;
    yield* this.#retire(stored.obsoleteSegments);
  }

  *#retire(segments: readonly number[]): Steps {
    for (const number of segments) yield* this.#options.previous.retireSegment(number);
  }

  readonly #ended: Done = (error) => {
    if (error !== undefined) return this.#fail(error);
    this.#isBusy = false;
    this.#next();
  };

  #becameIdle(): void {
    this.#idle?.();
    this.#idle = undefined;
  }

  #fail(error: Error): void {
    const reported = this.#options.failed(error);
    this.#failure = reported;
    const unanswered = [...this.#committing, ...this.#queue.map(({ done }) => done)];
    this.#committing = [];
    this.#queue = [];
    for (const done of unanswered) done(reported);
    this.#becameIdle();
  }
}

/** Returns the size of the entries. Other records are small, and are not counted. */
function bytesOf(records: readonly LogRecord[]): number {
  let bytes = 0;
  for (const record of records) {
    if (record.kind === "append") for (const entry of record.entries) bytes += entry.bytes.length;
  }
  return bytes;
}
