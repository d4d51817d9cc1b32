/**
 * Creates, seals and opens the segments of the log.
 * @module
 */
import { Reader, Writer } from "../protocol/codec/bytes.ts";
import type { Done } from "../protocol/storage.ts";
import { Batch } from "./batch.ts";
import { blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Callback, Disk, DiskFile, DiskReader } from "./disk.ts";
import { Corruption, Unreadable } from "./errors.ts";
import { segmentName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { type Checkpoint, readCheckpoint, readRecords, writeCheckpoint } from "./records.ts";
import { type Block, readBlock, readFileHead, scanBlocks } from "./scan.ts";
import { errorOf, inSequence, then } from "./steps.ts";

/** The segment that is being written. */
export interface OpenSegment {
  readonly number: number;
  readonly id: FileId;
  readonly file: DiskFile;
  /** The length of its header and checkpoint. */
  readonly from: number;
  /** Its durable length. */
  readonly bytes: number;
  /** Whether its format allows padding. */
  readonly isPadded: boolean;
}

export interface SegmentHead {
  readonly number: number;
  readonly name: string;
  readonly id: FileId;
  readonly isPadded: boolean;
  readonly checkpoint: Checkpoint;
  /** Where the blocks after the checkpoint begin. */
  readonly from: number;
}

export function encodeCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const writer = new Writer();
  writeCheckpoint(writer, checkpoint);
  return writer.finish();
}

/** Durably creates a segment that begins with the checkpoint. */
export function makeSegment(
  disk: Disk,
  number: number,
  checkpoint: Checkpoint,
  randomId: string,
  isPadded: boolean,
  done: Callback<OpenSegment>,
): void {
  const id = fileIdOf(randomId);
  const content = encodeCheckpoint(checkpoint);
  const block = blockOf(content, id, HEAD_BYTES, HEAD_BYTES);
  const bytes = new Uint8Array(HEAD_BYTES + block.length);
  bytes.set(headOf("log", id, isPadded));
  bytes.set(block, HEAD_BYTES);
  const failed: Done = (error) => done(error, undefined);
  makeFile(
    disk,
    segmentName(number),
    bytes,
    then(failed, (file) => done(undefined, { number, id, file, from: bytes.length, bytes: bytes.length, isPadded })),
  );
}

/**
 * Writes the seal that a crash prevented. Without a seal, the segment would pass for the last one if its successor were
 * lost. Bytes after the length in the successor's checkpoint are ignored, so repeating this is safe.
 */
export function sealSegment(disk: Disk, { name, id }: SegmentHead, limit: number, next: SegmentHead, done: Done): void {
  const from = next.checkpoint.previousBytes;
  const seal = new Batch();
  seal.add({ kind: "seal", next: next.number });
  const bytes = seal.finish(id, from, from);
  const sealNow = (file: DiskFile): void =>
    inSequence(
      [(then) => file.truncate(from, then), (then) => file.append(bytes, then), (then) => file.sync(then)],
      (error) => file.close((failure) => done(error ?? failure)),
    );
  let isSealed = false;
  const checkSeal = ({ content }: Block): void => {
    for (const { kind } of readRecords(content)) isSealed ||= kind === "seal";
  };
  scanBlocks(disk, { name, id, from, limit }, checkSeal, (error) => {
    // An unreadable seal is rewritten, like an incomplete one.
    if (error !== undefined && !(error instanceof Unreadable)) done(error);
    else if (isSealed) done(undefined);
    else disk.open(name, then(done, sealNow));
  });
}

/** Segments are created atomically, so an unreadable header is corruption and never a torn write. */
export function readSegmentHead(disk: DiskReader, number: number, limit: number, done: Callback<SegmentHead>): void {
  const name = segmentName(number);
  const failed: Done = (error) => done(error, undefined);
  readFileHead(
    disk,
    name,
    "log",
    then(failed, ({ id, isPadded }) =>
      readBlock(
        disk,
        { name, id, from: HEAD_BYTES, limit },
        then(failed, (block) => {
          let checkpoint: Checkpoint | undefined;
          const fault = errorOf(() => {
            if (block !== undefined) checkpoint = decodeCheckpoint(block.content);
          });
          const wasWritten = checkpoint?.number;
          if (fault !== undefined || checkpoint === undefined)
            done(new Corruption(`the header of ${name} is corrupt`), undefined);
          else if (wasWritten !== undefined && wasWritten !== number)
            done(new Corruption(`${name} was written as ${segmentName(wasWritten)}`), undefined);
          else done(undefined, { number, name, id, isPadded, checkpoint, from: HEAD_BYTES + block!.bytes });
        }),
      ),
    ),
  );
}

export function decodeCheckpoint(content: Uint8Array): Checkpoint {
  const reader = new Reader(content);
  const checkpoint = readCheckpoint(reader);
  reader.finish();
  return checkpoint;
}
