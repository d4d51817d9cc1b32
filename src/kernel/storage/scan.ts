/**
 * Reads the checksummed blocks of a data file in order, a piece at a time. It distinguishes a torn write, which is
 * normal at the end of the log after a crash, from corruption of durable bytes.
 * @module
 */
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
import type { DiskReader, FileInfo } from "./disk.ts";
import { Corruption, OtherKind, Unreadable } from "./errors.ts";
import { call, catching, ignoringFailure, type Steps } from "./steps.ts";

/**
 * The size of a read for one block. A full block of short entries is slightly over 64 KiB. A longer block needs a
 * second read.
 */
const PIECE_BYTES = 80 << 10;

/** How much a scan reads and parses in one step, which bounds the pause. A block across two reads is read twice. */
export const SCAN_BYTES: number = 4 * PIECE_BYTES;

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

export function listFiles(disk: DiskReader): Steps<readonly FileInfo[]> {
  return call((done) => disk.list(done));
}

export function readBytes(disk: DiskReader, name: string, offset: number, length: number): Steps<Uint8Array> {
  return call((done) => disk.read(name, offset, length, done));
}

/** Throws `Corruption` if the file has no header of this kind, and `NewerFormat` for a later format. */
export function* readFileHead(disk: DiskReader, name: string, kind: FileKind): Steps<FileHead> {
  const bytes = yield* readBytes(disk, name, 0, HEAD_BYTES);
  const id = readHead(bytes, kind);
  if (id !== undefined) return { id, isPadded: isPaddedHead(bytes) };
  const other = kindIn(bytes);
  throw other === undefined ? new Corruption(`the header of ${name} is corrupt`) : new OtherKind(name, other);
}

/** The block after the header, or `undefined` if it is not intact. Throws like `readFileHead`. */
export function* readFirstBlock(
  disk: DiskReader,
  name: string,
  kind: FileKind,
  limit: number,
): Steps<FoundBlock | undefined> {
  const { id } = yield* readFileHead(disk, name, kind);
  return yield* readBlock(disk, { name, id, from: HEAD_BYTES, limit });
}

/** Visits every block in order. Throws `Corruption` unless intact blocks fill the range exactly. */
export function* scanWhole(disk: DiskReader, range: Range, take: (block: Block) => void): Steps {
  const end = yield* scanBlocks(disk, range, take);
  if (end !== range.limit) throw new Corruption(`${range.name} is corrupt at byte ${end}`);
}

/**
 * Visits every block up to a torn write, and returns the offset at which to truncate. Throws `Corruption` if the bad
 * block was durable, according to `durableBytes` or to the watermark (durable length) in a later block.
 */
export function* scanTorn(
  disk: DiskReader,
  range: Range,
  durableBytes: number,
  take: (block: Block) => void,
): Steps<number> {
  for (let from = range.from, watermark = durableBytes; ;) {
    const end = yield* scanBlocks(disk, { ...range, from }, take);
    if (end === range.limit) return end;
    watermark = yield* highestWatermark(disk, { ...range, from: end }, watermark);
    if (watermark <= end) return end;
    // Read again, because a running node may have written the block since. If this fails too, the block is corrupt.
    const block = yield* ignoringFailure(readBlock(disk, { ...range, from: end }));
    if (block === undefined)
      throw new Corruption(
        `${range.name} is corrupt at byte ${end}, although it was flushed through byte ${watermark}`,
      );
    take({ ...block, offset: end });
    from = end + block.bytes;
  }
}

/** Visits every block up to the first bad one, and returns that block's offset or the limit. */
export function* scanBlocks(
  disk: DiskReader,
  { name, id, from, limit }: Range,
  take: (block: Block) => void,
): Steps<number> {
  for (let offset = from, atOnce = SCAN_BYTES, needed = 0; ;) {
    const length = Math.max(needed, Math.min(atOnce, limit - offset));
    const piece: Uint8Array | Unreadable = yield* catching(Unreadable, readBytes(disk, name, offset, length));
    if (piece instanceof Unreadable) {
      if (atOnce === BLOCK_HEAD_BYTES) throw piece;
      // Read block by block, because the blocks before the bad sector are still readable.
      atOnce = BLOCK_HEAD_BYTES;
      continue;
    }
    // The file ends before the limit.
    if (piece.length < needed) return offset;
    const start = offset;
    let parsed = parseBlock(piece, 0, id, offset, limit);
    while (parsed.type === "block") {
      take({ ...parsed, offset });
      offset += parsed.bytes;
      parsed = parseBlock(piece, offset - start, id, offset, limit);
    }
    if (parsed.type === "bad") return offset;
    needed = parsed.bytes;
  }
}

/**
 * The highest of `known` and the watermarks of the intact blocks in the range. Stops at the first watermark beyond
 * `range.from`, which already proves corruption.
 */
function* highestWatermark(disk: DiskReader, range: Range, known: number): Steps<number> {
  let highest = known;
  for (let { from } = range; highest <= range.from;) {
    const found = yield* findBlock(disk, { ...range, from });
    if (found === undefined) break;
    highest = Math.max(highest, found.watermark);
    from = found.offset + 1;
  }
  return highest;
}

/** The first intact block in the range. It searches for the file id, because earlier length fields may be corrupt. */
export function* findBlock(disk: DiskReader, range: Range): Steps<Block | undefined> {
  for (let offset = range.from; offset + BLOCK_HEAD_BYTES <= range.limit;) {
    const piece = yield* readBytes(disk, range.name, offset, Math.min(PIECE_BYTES, range.limit - offset));
    const index = indexOfId(piece, range.id);
    if (index >= 0) {
      const found = yield* readBlock(disk, { ...range, from: offset + index });
      if (found !== undefined) return { ...found, offset: offset + index };
      offset += index + 1;
    } else if (piece.length < BLOCK_HEAD_BYTES) break;
    // The next block's header may straddle the end of the piece.
    else offset += piece.length - BLOCK_HEAD_BYTES + 1;
  }
  return undefined;
}

/** Returns the offset at which the range's trailing zeros begin, or `range.limit` if there are none. */
export function* findPadding(disk: DiskReader, range: Range): Steps<number> {
  for (let { limit } = range; limit > range.from; limit -= PIECE_BYTES) {
    const from = Math.max(range.from, limit - PIECE_BYTES);
    const piece = yield* readBytes(disk, range.name, from, limit - from);
    const last = piece.findLastIndex((byte) => byte !== 0);
    if (last >= 0) return from + last + 1;
  }
  return range.from;
}

/** The offset of the first block header in the piece with this file id, or -1. */
function indexOfId(piece: Uint8Array, id: FileId): number {
  for (let at = piece.indexOf(id[0]!, ID_OFFSET); at >= 0; at = piece.indexOf(id[0]!, at + 1)) {
    if (id.every((byte, index) => piece[at + index] === byte)) return at - ID_OFFSET;
  }
  return -1;
}

/** The block that begins at `from`, or `undefined` if none does. */
export function* readBlock(disk: DiskReader, { name, id, from, limit }: Range): Steps<FoundBlock | undefined> {
  for (let length = Math.min(PIECE_BYTES, Math.max(0, limit - from)), hasFailed = false; ;) {
    const piece: Uint8Array | Unreadable = yield* catching(Unreadable, readBytes(disk, name, from, length));
    if (piece instanceof Unreadable) {
      if (hasFailed) throw piece;
      // The bad sector may lie after this block, so read no more than the block.
      hasFailed = true;
      length = Math.min(length, BLOCK_HEAD_BYTES);
      continue;
    }
    const parsed = parseBlock(piece, 0, id, from, limit);
    if (parsed.type !== "more" || piece.length !== length) return parsed.type === "block" ? parsed : undefined;
    length = parsed.bytes;
  }
}
