/**
 * Reads a file's blocks in bounded pieces, and distinguishes a torn write from corruption (docs/internals/storage.md).
 * A bad block beyond the file's highest watermark was being written at the crash. One below it had been durable.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import {
  BLOCK_HEAD_BYTES,
  type FileId,
  type FileKind,
  HEAD_BYTES,
  ID_OFFSET,
  isPaddedHead,
  kindIn,
  parseBlock,
  readHead,
} from "./blocks.ts";
import type { Callback, DiskReader } from "./disk.ts";
import { Corruption, OtherKind, Unreadable } from "./errors.ts";
import { errorOf } from "./steps.ts";

/**
 * How much is read to find one block. A full block of short entries is slightly over 64 KiB. A block longer than this
 * is read again by itself.
 */
const PIECE_BYTES = 80 << 10;

/** How much a scan reads and parses in one step, which bounds the pause. The block that a piece cuts is read twice. */
const SCAN_BYTES = 4 * PIECE_BYTES;

/** A file whose blocks are read from `from` to `limit`. */
export interface Range {
  readonly name: string;
  readonly id: FileId;
  readonly from: number;
  readonly limit: number;
}

export interface FoundBlock {
  readonly content: Uint8Array;
  readonly watermark: number;
  /** Includes the block's header. */
  readonly bytes: number;
}

export interface Block extends FoundBlock {
  readonly offset: number;
}

export interface FileHead {
  readonly id: FileId;
  readonly isPadded: boolean;
}

/** Fails with `Corruption` if the file has no header of this kind, and with `NewerFormat` for a later format. */
export function readFileHead(disk: DiskReader, name: string, kind: FileKind, done: Callback<FileHead>): void {
  disk.read(name, 0, HEAD_BYTES, (error, bytes) => {
    if (error !== undefined) return done(error, undefined);
    let id: FileId | undefined;
    const fault = errorOf(() => {
      id = readHead(bytes!, kind);
    });
    if (id === undefined) done(fault ?? headFault(name, bytes!), undefined);
    else done(undefined, { id, isPadded: isPaddedHead(bytes!) });
  });
}

export function readFileId(disk: DiskReader, name: string, kind: FileKind, done: Callback<FileId>): void {
  readFileHead(disk, name, kind, (error, head) => done(error, head?.id));
}

function headFault(name: string, head: Uint8Array): Corruption {
  const kind = kindIn(head);
  return kind === undefined ? new Corruption(`the header of ${name} is corrupt`) : new OtherKind(name, kind);
}

/** Visits every block in order. Fails with `Corruption` unless intact blocks fill the range exactly. */
export function scanWhole(disk: DiskReader, range: Range, take: (block: Block) => void, done: Done): void {
  scanBlocks(disk, range, take, (error, end) => {
    if (error !== undefined || end === range.limit) done(error);
    else done(new Corruption(`${range.name} is corrupt at byte ${end}`));
  });
}

/**
 * Visits every block up to a torn end, and gives the offset at which to truncate. A bad block below a watermark is
 * `Corruption`.
 */
export function scanTorn(
  disk: DiskReader,
  range: Range,
  durableBytes: number,
  take: (block: Block) => void,
  done: Callback<number>,
): void {
  scanBlocks(disk, range, take, (error, end) => {
    if (error !== undefined || end === undefined || end === range.limit) return done(error, end);
    highestWatermark(disk, { ...range, from: end }, durableBytes, (failure, watermark) => {
      const isCorrupt = failure === undefined && watermark! > end;
      if (!isCorrupt) return done(failure, end);
      // A running node may have overwritten its padding since this offset was read.
      readBlock(disk, { ...range, from: end }, (_, block) => {
        const text = `${range.name} is corrupt at byte ${end}, although it was flushed through byte ${watermark}`;
        const fault = block === undefined ? new Corruption(text) : errorOf(() => take({ ...block, offset: end }));
        if (fault !== undefined) done(fault, undefined);
        else scanTorn(disk, { ...range, from: end + block!.bytes }, watermark!, take, done);
      });
    });
  });
}

/** Visits every block up to the first bad one, and gives that block's offset or the limit. */
export function scanBlocks(
  disk: DiskReader,
  { name, id, from, limit }: Range,
  take: (block: Block) => void,
  done: Callback<number>,
): void {
  let offset = from;
  let atOnce = SCAN_BYTES;

  const read = (needed: number, had: number): void => {
    disk.read(name, offset, Math.max(needed, Math.min(atOnce, limit - offset)), (error, piece) => {
      if (error instanceof Unreadable && atOnce > BLOCK_HEAD_BYTES) {
        // Read block by block, because the blocks before the bad sector are still readable.
        atOnce = BLOCK_HEAD_BYTES;
        read(needed, had);
      } else if (error !== undefined) done(error, undefined);
      // No new bytes means that the file ends before the limit.
      else if (piece!.length <= had || piece!.length < needed) done(undefined, offset);
      else parse(piece!);
    });
  };

  const parse = (piece: Uint8Array): void => {
    let at = 0;
    while (offset < limit) {
      const parsed = parseBlock(piece, at, id, offset, limit);
      if (parsed.type === "more") return read(parsed.bytes, piece.length - at);
      if (parsed.type === "bad") break;
      const fault = errorOf(() => take({ ...parsed, offset }));
      if (fault !== undefined) return done(fault, undefined);
      at += parsed.bytes;
      offset += parsed.bytes;
    }
    done(undefined, offset);
  };

  read(0, -1);
}

/**
 * The highest of `known` and the watermarks of the intact blocks in the range. It stops at the first one beyond
 * `range.from`, which already proves corruption.
 */
function highestWatermark(disk: DiskReader, range: Range, known: number, done: Callback<number>): void {
  let highest = known;

  const next = (from: number): void => {
    if (highest > range.from) return done(undefined, highest);
    findBlock(disk, { ...range, from }, (error, found) => {
      if (error !== undefined || found === undefined) return done(error, highest);
      highest = Math.max(highest, found.watermark);
      next(found.offset + 1);
    });
  };

  next(range.from);
}

/** The first intact block in the range. It searches for the file id, because earlier length fields may be corrupt. */
export function findBlock(disk: DiskReader, range: Range, done: Callback<Block | undefined>): void {
  let offset = range.from;

  const next = (): void => {
    if (offset + BLOCK_HEAD_BYTES > range.limit) return done(undefined, undefined);
    disk.read(range.name, offset, Math.min(PIECE_BYTES, range.limit - offset), (error, piece) => {
      if (error === undefined) search(piece!);
      else done(error, undefined);
    });
  };

  const search = (piece: Uint8Array): void => {
    const found = indexOfId(piece, range.id);
    if (found >= 0) return tryBlock(offset + found);
    // The next block's header may straddle the end of the piece.
    offset = piece.length < BLOCK_HEAD_BYTES ? range.limit : offset + piece.length - BLOCK_HEAD_BYTES + 1;
    next();
  };

  const tryBlock = (start: number): void => {
    readBlock(disk, { ...range, from: start }, (error, found) => {
      if (error !== undefined || found !== undefined) {
        return done(error, found === undefined ? undefined : { ...found, offset: start });
      }
      offset = start + 1;
      next();
    });
  };

  next();
}

/** Where the zeros at the end of the range begin; its limit if it does not end in a zero. */
export function findPadding(disk: DiskReader, range: Range, done: Callback<number>): void {
  const from = Math.max(range.from, range.limit - PIECE_BYTES);
  if (from >= range.limit) return done(undefined, range.from);
  disk.read(range.name, from, range.limit - from, (error, piece) => {
    if (error !== undefined) return done(error, undefined);
    const last = piece!.findLastIndex((byte) => byte !== 0);
    if (last >= 0) done(undefined, from + last + 1);
    else findPadding(disk, { ...range, limit: from }, done);
  });
}

/** The offset of the first block header in the piece with this file id, or -1. */
function indexOfId(piece: Uint8Array, id: FileId): number {
  for (let at = piece.indexOf(id[0]!, ID_OFFSET); at >= 0; at = piece.indexOf(id[0]!, at + 1)) {
    if (id.every((byte, index) => piece[at + index] === byte)) return at - ID_OFFSET;
  }
  return -1;
}

/** The block that begins at `from`, or `undefined` if none does. */
export function readBlock(
  disk: DiskReader,
  { name, id, from, limit }: Range,
  done: Callback<FoundBlock | undefined>,
): void {
  let atOnce = PIECE_BYTES;
  const read = (bytes: number): void => {
    disk.read(name, from, bytes, (error, piece) => {
      if (error instanceof Unreadable && atOnce > BLOCK_HEAD_BYTES) {
        // The bad sector may lie after this block, so read no more than the block.
        atOnce = BLOCK_HEAD_BYTES;
        return read(Math.min(bytes, atOnce));
      }
      if (error !== undefined) return done(error, undefined);
      const parsed = parseBlock(piece!, 0, id, from, limit);
      if (parsed.type === "more" && piece!.length === bytes) read(parsed.bytes);
      else done(undefined, parsed.type === "block" ? parsed : undefined);
    });
  };
  read(Math.min(atOnce, Math.max(0, limit - from)));
}
