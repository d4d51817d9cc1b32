/**
 * Creates, seals and opens *segments*, the files of the log. A segment begins with a *checkpoint*, which sums up all
 * earlier segments so that they can be deleted. A full segment ends with a *seal*, a record which proves that the next
 * segment exists.
 * @module
 */

import { Batch } from "./batch.ts";
import { blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader } from "./disk.ts";
import { Corruption, tryDecoding, Unreadable } from "./errors.ts";
import { segmentName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { type Checkpoint, decodeCheckpoint, encodeCheckpoint, readRecords } from "./records.ts";
import { type Block, readBlock, readFileHead, scanBlocks } from "./scan.ts";
import { call, catching, closeQuietly, type Steps } from "./steps.ts";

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

/** Durably creates a segment that begins with the checkpoint. */
export function* makeSegment(
  disk: Disk,
  number: number,
  checkpoint: Checkpoint,
  randomId: string,
  isPadded: boolean,
): Steps<OpenSegment> {
  const id = fileIdOf(randomId);
  const content = encodeCheckpoint(checkpoint);
  const block = blockOf(content, id, HEAD_BYTES, HEAD_BYTES);
  const bytes = new Uint8Array(HEAD_BYTES + block.length);
  bytes.set(headOf("log", id, isPadded));
  bytes.set(block, HEAD_BYTES);
  const file = yield* makeFile(disk, segmentName(number), bytes);
  return { number, id, file, from: bytes.length, bytes: bytes.length, isPadded };
}

/**
 * Adds the seal if a crash left it out. Without the seal, the loss of the next segment would go unnoticed. Repeating
 * this is safe, because bytes beyond the length in the next segment's checkpoint are ignored.
 */
export function* sealSegment(
  disk: Disk,
  { name, id }: SegmentHead,
  limit: number,
  next: Pick<SegmentHead, "number" | "checkpoint">,
): Steps {
  const from = next.checkpoint.previousBytes;
  let isSealed = false;
  const checkSeal = ({ content }: Block): void => {
    for (const { kind } of readRecords(content)) isSealed ||= kind === "seal";
  };
  // An unreadable seal is rewritten, like an incomplete one.
  yield* catching(Unreadable, scanBlocks(disk, { name, id, from, limit }, checkSeal));
  if (isSealed) return;
  const seal = new Batch();
  seal.add({ kind: "seal", next: next.number });
  const file = yield* call<DiskFile>((done) => disk.open(name, done));
  try {
    yield (done) => file.truncate(from, done);
    yield (done) => file.append(seal.finish(id, from, from), done);
    yield (done) => file.sync(done);
  } catch (error) {
    yield* closeQuietly(file);
    throw error;
  }
  yield (done) => file.close(done);
}

/** Segments are created atomically, so an unreadable header is corruption and never a torn write. */
export function* readSegmentHead(disk: DiskReader, number: number, limit: number): Steps<SegmentHead> {
  const name = segmentName(number);
  const { id, isPadded } = yield* readFileHead(disk, name, "log");
  const block = yield* readBlock(disk, { name, id, from: HEAD_BYTES, limit });
  const checkpoint = block && tryDecoding(() => decodeCheckpoint(block.content));
  if (block === undefined || checkpoint === undefined) throw new Corruption(`the header of ${name} is corrupt`);
  if (checkpoint.number !== undefined && checkpoint.number !== number)
    throw new Corruption(`${name} was written as ${segmentName(checkpoint.number)}`);
  return { number, name, id, isPadded, checkpoint, from: HEAD_BYTES + block.bytes };
}
