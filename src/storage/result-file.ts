/**
 * The file `served-result`: the newest served result, in one sector that is overwritten in place. Without it a node only
 * skips a check and holds an upgrade longer, so a torn or corrupt file counts as none, and a failed write does not fail the storage.
 * @module
 */
import * as v from "valibot";
import { Reader } from "../protocol/codec/bytes.ts";
import { servedResult } from "../protocol/codec/result-schemas.ts";
import { encodeValue, readValue } from "../protocol/codec/values.ts";
import { count, incarnation, parse, type Schema } from "../protocol/codec/wire-schemas.ts";
import type { RecordedResult } from "../protocol/results.ts";
import type { Done } from "../protocol/storage.ts";
import { BLOCK_HEAD_BYTES, blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader } from "./disk.ts";
import { RESULT_NAME, temporaryName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { readBlock, readFileId } from "./scan.ts";
import { errorOf, then } from "./steps.ts";

const FILE_BYTES = 512;

const recordSchema: Schema<RecordedResult> = v.object({
  served: servedResult,
  entryVid: count,
  incarnation,
  firstStarts: v.exactOptional(v.record(v.string(), count)),
});

interface Queued {
  readonly record: RecordedResult;
  readonly sync: boolean;
  readonly done: Done;
}

export class ResultFile {
  readonly #disk: Disk;
  readonly #randomId: () => string;
  #open: { readonly file: DiskFile; readonly id: FileId } | undefined;
  #isWriting = false;
  /** If several records arrive while a write is in progress, only the newest is written next. */
  #queued: Queued | undefined;
  #whenIdle: (() => void) | undefined;

  constructor(disk: Disk, randomId: () => string) {
    this.#disk = disk;
    this.#randomId = randomId;
  }

  write(record: RecordedResult, sync: boolean, done: Done): void {
    this.#queued = { record, sync: sync || this.#queued?.sync === true, done };
    if (!this.#isWriting) this.#next();
  }

  /** Waits for the pending writes. */
  close(closed: () => void): void {
    this.#whenIdle = () => {
      if (this.#open === undefined) closed();
      else this.#open.file.close(() => closed());
    };
    if (!this.#isWriting) this.#whenIdle();
  }

  #next(): void {
    const queued = this.#queued;
    this.#queued = undefined;
    this.#isWriting = queued !== undefined;
    if (queued === undefined) return this.#whenIdle?.();
    const done: Done = (error) => {
      queued.done(error);
      this.#next();
    };
    if (this.#open === undefined) return this.#create(queued.record, done);
    const { file, id } = this.#open;
    file.overwrite(HEAD_BYTES, blockAround(queued.record, id), (error) => {
      if (error === undefined && queued.sync) file.sync(done);
      else done(error);
    });
  }

  /** The file from an earlier process run stays until the new file is complete. */
  #create(record: RecordedResult, done: Done): void {
    const id = fileIdOf(this.#randomId());
    const bytes = Uint8Array.from([...headOf("result", id), ...blockAround(record, id)]);
    const failed: Done = (error) =>
      this.#disk.remove(temporaryName(RESULT_NAME, this.#disk.lockNumber), () => done(error));
    makeFile(
      this.#disk,
      RESULT_NAME,
      bytes,
      then(failed, (file) => {
        this.#open = { file, id };
        done(undefined);
      }),
    );
  }
}

export function readResult(disk: DiskReader, done: (record: RecordedResult | undefined) => void): void {
  const none: Done = () => done(undefined);
  readFileId(
    disk,
    RESULT_NAME,
    "result",
    then(none, (id) =>
      readBlock(disk, { name: RESULT_NAME, id, from: HEAD_BYTES, limit: FILE_BYTES }, (_error, block) => {
        let record: RecordedResult | undefined;
        errorOf(() => {
          if (block !== undefined) record = parse(recordSchema, readValue(new Reader(block.content)), "result");
        });
        done(record);
      }),
    ),
  );
}

function blockAround(record: RecordedResult, id: FileId): Uint8Array {
  const content = new Uint8Array(FILE_BYTES - HEAD_BYTES - BLOCK_HEAD_BYTES);
  content.set(encodeValue(record));
  return blockOf(content, id, HEAD_BYTES, HEAD_BYTES);
}
