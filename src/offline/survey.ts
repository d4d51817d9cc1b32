/**
 * Walks one file of a data directory block by block, and resumes after corrupt bytes, to show where the corruption is.
 * `examination.ts` decides whether the data as a whole is usable.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import { type FileId, type FileKind, HEAD_BYTES, ID_BYTES, ID_OFFSET } from "../storage/blocks.ts";
import type { Callback, DiskReader } from "../storage/disk.ts";
import { Corruption, OtherKind, Unreadable } from "../storage/errors.ts";
import { type Checkpoint, type LogRecord, readRecords } from "../storage/records.ts";
import {
  type Block,
  type FileHead,
  findBlock,
  findPadding,
  type Range,
  readBlock,
  readFileHead,
  scanBlocks,
} from "../storage/scan.ts";
import { decodeCheckpoint } from "../storage/segment.ts";
import { errorOf, then } from "../storage/steps.ts";

/** A byte range of a file. */
export interface Piece {
  readonly offset: number;
  readonly bytes: number;
  readonly content: /** An intact block: its checksum, offset and file id are right. */
    | { readonly type: "block"; readonly watermark: number; readonly records: readonly LogRecord[] }
    /** The first block of a segment. */
    | { readonly type: "checkpoint"; readonly checkpoint: Checkpoint }
    /** The zeros at the end of a segment whose format allows them. */
    | { readonly type: "padding" }
    /** Bytes that are corrupt or were never completely written. */
    | { readonly type: "bad"; readonly why: string }
    /** The disk cannot read these bytes. The survey of the file ends here. */
    | { readonly type: "unreadable"; readonly why: string };
}

export interface Surveyed {
  readonly name: string;
  readonly kind: FileKind;
  readonly bytes: number;
}

/** Visits every piece in order. Corruption is reported as a piece; only an I/O error fails the call. */
export function survey(disk: DiskReader, file: Surveyed, visit: (piece: Piece) => void, done: Done): void {
  readFileHead(disk, file.name, file.kind, (error, head) => {
    if (head !== undefined) return walk(disk, file, head, visit, done);
    if (!(error instanceof Corruption)) return done(error);
    if (error instanceof Unreadable) {
      visit({ offset: 0, bytes: file.bytes, content: { type: "unreadable", why: error.message } });
      return done(undefined);
    }
    const bad = (bytes: number): void =>
      visit({ offset: 0, bytes, content: { type: "bad", why: "the file header is corrupt" } });
    idOfFirstBlock(disk, file, (failure, known) => {
      if (known !== undefined && !(error instanceof OtherKind)) {
        bad(HEAD_BYTES);
        return walk(disk, file, { id: known, isPadded: file.kind === "log" }, visit, done);
      }
      // Without the file id, a block cannot be distinguished from user data that looks like one.
      const isCorruption = failure === undefined || failure instanceof Corruption;
      if (isCorruption) bad(file.bytes);
      done(isCorruption ? undefined : failure);
    });
  });
}

/** Every block repeats the file id, so an intact first block can stand in for a corrupt header. */
function idOfFirstBlock(disk: DiskReader, { name, bytes: limit }: Surveyed, done: Callback<FileId | undefined>): void {
  disk.read(name, HEAD_BYTES + ID_OFFSET, ID_BYTES, (error, id) => {
    if (error !== undefined || id!.length < ID_BYTES) return done(error, undefined);
    readBlock(disk, { name, id: id!, from: HEAD_BYTES, limit }, (failure, block) =>
      done(failure, block === undefined ? undefined : id),
    );
  });
}

function walk(
  disk: DiskReader,
  { name, kind, bytes: limit }: Surveyed,
  { id, isPadded }: FileHead,
  visit: (piece: Piece) => void,
  done: Done,
): void {
  const rangeFrom = (from: number): Range => ({ name, id, from, limit });
  let reached = HEAD_BYTES;
  const take = (block: Block): void => {
    reached = block.offset + block.bytes;
    visit(pieceOf(kind, block));
  };
  const failed: Done = (error) => {
    if (!(error instanceof Unreadable)) return done(error);
    visit({ offset: reached, bytes: limit - reached, content: { type: "unreadable", why: error.message } });
    done(undefined);
  };

  const goOn = (from: number): void => {
    scanBlocks(
      disk,
      rangeFrom(from),
      take,
      then(failed, (end) => {
        if (end < limit) skip(end);
        else done(undefined);
      }),
    );
  };

  const skip = (from: number): void => {
    findBlock(disk, rangeFrom(from), (error, block) => {
      if (error !== undefined) failed(error);
      else if (block !== undefined) showGap(from, block.offset, block.offset);
      else if (!isPadded) showGap(from, limit, limit);
      else
        findPadding(
          disk,
          rangeFrom(from),
          then(failed, (start) => showGap(from, start, limit)),
        );
    });
  };

  /** Bad bytes up to `padding`, and zeros from there to `end`. */
  const showGap = (from: number, padding: number, end: number): void => {
    // A running node may have overwritten its padding since this offset was read, and written beyond the measured size.
    readBlock(disk, { name, id, from, limit: isPadded ? Number.POSITIVE_INFINITY : limit }, (_, block) => {
      if (block !== undefined) {
        take({ ...block, offset: from });
        return reached < limit ? goOn(reached) : done(undefined);
      }
      if (from < padding)
        visit({ offset: from, bytes: padding - from, content: { type: "bad", why: "no intact block" } });
      if (padding < end) visit({ offset: padding, bytes: end - padding, content: { type: "padding" } });
      if (end < limit) goOn(end);
      else done(undefined);
    });
  };

  goOn(HEAD_BYTES);
}

function pieceOf(kind: FileKind, { offset, bytes, watermark, content }: Block): Piece {
  let read: Piece["content"] = { type: "block", watermark, records: [] };
  const fault = errorOf(() => {
    if (kind !== "log") return;
    if (offset === HEAD_BYTES) read = { type: "checkpoint", checkpoint: decodeCheckpoint(content) };
    else read = { type: "block", watermark, records: [...readRecords(content)] };
  });
  return { offset, bytes, content: fault === undefined ? read : { type: "bad", why: fault.message } };
}
