/**
 * Walks one file of a data directory block by block, and resumes after corrupt bytes, to show where the corruption is.
 * `examination.ts` decides whether the data as a whole is usable.
 * @module
 */

import { type FileId, type FileKind, HEAD_BYTES, ID_BYTES, ID_OFFSET } from "../../kernel/storage/blocks.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { Corruption, isInvalidContent, OtherKind, Unreadable } from "../../kernel/storage/errors.ts";
import { type Checkpoint, decodeCheckpoint, type LogRecord, readRecords } from "../../kernel/storage/records.ts";
import {
  type Block,
  type FileHead,
  findBlock,
  findPadding,
  type Range,
  readBlock,
  readBytes,
  readFileHead,
  scanBlocks,
} from "../../kernel/storage/scan.ts";
import { catching, ignoringFailure, type Steps } from "../../kernel/storage/steps.ts";

const SECTOR_BYTES = 512;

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
    /** The disk cannot read some of these bytes. They end at the next intact block. */
    | { readonly type: "unreadable"; readonly why: string };
}

export interface Surveyed {
  readonly name: string;
  readonly kind: FileKind;
  readonly bytes: number;
}

/** Visits every piece in order. Corruption is reported as a piece; only an I/O error or a bug fails the call. */
export function* survey(disk: DiskReader, file: Surveyed, visit: (piece: Piece) => void): Steps {
  const head = yield* catching(Corruption, readFileHead(disk, file.name, file.kind));
  if (!(head instanceof Corruption)) return yield* walk(disk, file, head, visit);
  if (head instanceof Unreadable)
    return visit({ offset: 0, bytes: file.bytes, content: { type: "unreadable", why: head.message } });
  const id = yield* catching(Corruption, idOfFirstBlock(disk, file));
  // Without the file id, a block cannot be distinguished from user data that looks like one.
  const hasId = id !== undefined && !(id instanceof Corruption) && !(head instanceof OtherKind);
  const bytes = hasId ? HEAD_BYTES : file.bytes;
  visit({ offset: 0, bytes, content: { type: "bad", why: "the file header is corrupt" } });
  if (hasId) yield* walk(disk, file, { id, isPadded: file.kind === "log" }, visit);
}

/** Every block repeats the file id, so an intact first block can stand in for a corrupt header. */
function* idOfFirstBlock(disk: DiskReader, { name, bytes: limit }: Surveyed): Steps<FileId | undefined> {
  const id = yield* readBytes(disk, name, HEAD_BYTES + ID_OFFSET, ID_BYTES);
  if (id.length < ID_BYTES) return undefined;
  return (yield* readBlock(disk, { name, id, from: HEAD_BYTES, limit })) && id;
}

function* walk(
  disk: DiskReader,
  { name, kind, bytes: limit }: Surveyed,
  { id, isPadded }: FileHead,
  visit: (piece: Piece) => void,
): Steps {
  let reached = HEAD_BYTES;
  const take = (block: Block): void => {
    reached = block.offset + block.bytes;
    visit({ offset: block.offset, bytes: block.bytes, content: contentOf(kind, block) });
  };
  let from = HEAD_BYTES;
  do {
    try {
      const gap = yield* scanBlocks(disk, { name, id, from, limit }, take);
      if (gap >= limit) return;
      // Bad bytes up to `padding`, and zeros from there to `end`.
      const rest = { name, id, from: gap, limit };
      const end = (yield* findBlock(disk, rest))?.offset ?? limit;
      const padding = isPadded && end === limit ? yield* findPadding(disk, rest) : end;
      // A running node may have overwritten its padding since we read it, and written beyond the measured size.
      const late = yield* ignoringFailure(readBlock(disk, { ...rest, limit: isPadded ? Infinity : limit }));
      if (late !== undefined) take({ ...late, offset: gap });
      else {
        if (gap < padding)
          visit({ offset: gap, bytes: padding - gap, content: { type: "bad", why: "no intact block" } });
        if (padding < end) visit({ offset: padding, bytes: end - padding, content: { type: "padding" } });
      }
      from = late === undefined ? end : reached;
    } catch (error) {
      if (!(error instanceof Unreadable)) throw error;
      const offset = Math.max(reached, from);
      from = yield* skipUnreadable(disk, { name, id, from: offset, limit });
      visit({ offset, bytes: from - offset, content: { type: "unreadable", why: error.message } });
    }
  } while (from < limit);
}

/**
 * The offset of the first intact block behind the bad sectors at the start of the range, or its limit. A read that
 * fails is slow, so the search doubles its step, and then bisects.
 */
function* skipUnreadable(disk: DiskReader, range: Range): Steps<number> {
  let [bad, good] = [Math.floor(range.from / SECTOR_BYTES), Math.ceil(range.limit / SECTOR_BYTES)];
  let next = range.limit;
  for (let step = 1; good - bad > 1; step *= 2) {
    const sector = Math.min(bad + step, Math.floor((bad + good) / 2));
    const found = yield* catching(Unreadable, findBlock(disk, { ...range, from: sector * SECTOR_BYTES }));
    if (found instanceof Unreadable) bad = sector;
    else [good, next] = [sector, found?.offset ?? range.limit];
  }
  return next;
}

function contentOf(kind: FileKind, { offset, watermark, content }: Block): Piece["content"] {
  if (kind !== "log") return { type: "block", watermark, records: [] };
  try {
    if (offset === HEAD_BYTES) return { type: "checkpoint", checkpoint: decodeCheckpoint(content) };
    return { type: "block", watermark, records: [...readRecords(content)] };
  } catch (error) {
    if (!isInvalidContent(error)) throw error;
    return { type: "bad", why: error.message };
  }
}
