/**
 * Defines the format that the log, the snapshots and the other data files share: a header, and then checksummed blocks.
 *
 * The header has 20 bytes: `"VSTAMP"`, kind u8, format version u8, file id (8 random bytes), and their CRC-32 u32.
 *
 * A block has a 32-byte header before its content: CRC-32 of the rest u32, content length u32, file id, own offset f64,
 * watermark f64. The watermark is the offset up to which the file was durable when the block was written. The
 * unguessable id and the offset distinguish a block from user data that imitates one, and from a misplaced block.
 * @module
 */
import { f64At, putF64, putU32, u32At } from "../protocol/codec/bytes.ts";
import { crc32 } from "../util/crc32.ts";
import { NewerFormat } from "./errors.ts";

const MAGIC = [0x56, 0x53, 0x54, 0x41, 0x4d, 0x50];
/** Since format 2, a segment (a file of the log) records its own number. */
const FORMAT = 2;
/** Like format 2, but zeros after the last block are padding and not a torn write. Only log segments use it. */
const PADDED_FORMAT = 3;
export const HEAD_BYTES = 20;
export const BLOCK_HEAD_BYTES = 32;
/** The offset of the file id within a block. */
export const ID_OFFSET = 8;
export const ID_BYTES = 8;

/** A longer block counts as corrupt, so a corrupt length cannot exhaust the memory. */
const MAX_CONTENT_BYTES: number = 64 << 20;

export type FileKind = "log" | "snapshot" | "note" | "backup" | "mark" | "result" | "history";
const KINDS: Readonly<Record<FileKind, number>> = {
  log: 1,
  snapshot: 2,
  note: 3,
  backup: 4,
  mark: 5,
  result: 6,
  history: 7,
};

/** Eight bytes, written as 16 hex digits. */
export type FileId = Uint8Array;

export function fileIdOf(hex: string): FileId {
  const id = new Uint8Array(ID_BYTES);
  for (let at = 0; at < ID_BYTES; at++) id[at] = Number.parseInt(hex.slice(at * 2, at * 2 + 2), 16);
  return id;
}

export function headOf(kind: FileKind, id: FileId, isPadded = false): Uint8Array {
  const head = new Uint8Array(HEAD_BYTES);
  head.set(MAGIC);
  head[6] = KINDS[kind];
  head[7] = isPadded ? PADDED_FORMAT : FORMAT;
  head.set(id, 8);
  putU32(head, 16, crc32(head, 0, 16));
  return head;
}

/**
 * Returns the file's id, or `undefined` if the bytes are not a header of that kind.
 * @throws {NewerFormat} for a later format
 */
export function readHead(bytes: Uint8Array, kind: FileKind): FileId | undefined {
  if (!isHead(bytes)) return undefined;
  const newest = bytes[6] === KINDS.log ? PADDED_FORMAT : FORMAT;
  if (bytes[7]! > newest)
    throw new NewerFormat(`it has file format ${bytes[7]}, and this version reads format ${newest}`);
  return bytes[6] === KINDS[kind] ? bytes.slice(8, 16) : undefined;
}

/** Whether the file with this header may end in padding. */
export function isPaddedHead(bytes: Uint8Array): boolean {
  return bytes[7] === PADDED_FORMAT;
}

/** The kind of file, or `undefined` if the bytes are not a header. */
export function kindIn(bytes: Uint8Array): FileKind | undefined {
  if (!isHead(bytes)) return undefined;
  return (Object.keys(KINDS) as FileKind[]).find((kind) => KINDS[kind] === bytes[6]);
}

function isHead(bytes: Uint8Array): boolean {
  if (bytes.length < HEAD_BYTES || MAGIC.some((byte, at) => bytes[at] !== byte)) return false;
  return u32At(bytes, 16) === crc32(bytes, 0, 16);
}

/** Fills in the header of a block whose content is in `target` from `start + BLOCK_HEAD_BYTES` to `end`. */
export function sealBlock(
  target: Uint8Array,
  start: number,
  end: number,
  id: FileId,
  offset: number,
  watermark: number,
): void {
  putU32(target, start + 4, end - start - BLOCK_HEAD_BYTES);
  target.set(id, start + ID_OFFSET);
  putF64(target, start + 16, offset);
  putF64(target, start + 24, watermark);
  putU32(target, start, crc32(target, start + 4, end));
}

/** Returns one block that contains `content`. */
export function blockOf(content: Uint8Array, id: FileId, offset: number, watermark: number): Uint8Array {
  const block = new Uint8Array(BLOCK_HEAD_BYTES + content.length);
  block.set(content, BLOCK_HEAD_BYTES);
  sealBlock(block, 0, block.length, id, offset, watermark);
  return block;
}

/** `more` means that the buffer ends inside the block, and that `bytes` bytes from its start are needed. */
export type Parsed =
  | { readonly type: "block"; readonly content: Uint8Array; readonly watermark: number; readonly bytes: number }
  | { readonly type: "more"; readonly bytes: number }
  | { readonly type: "bad" };

const BAD: Parsed = { type: "bad" };

/** Parses the block at `bytes[at]`, which was read from `offset` of the file `id`. The file's blocks end at `limit`. */
export function parseBlock(bytes: Uint8Array, at: number, id: FileId, offset: number, limit: number): Parsed {
  if (offset + BLOCK_HEAD_BYTES > limit) return BAD;
  if (at + BLOCK_HEAD_BYTES > bytes.length) return { type: "more", bytes: BLOCK_HEAD_BYTES };
  const length = u32At(bytes, at + 4);
  const size = BLOCK_HEAD_BYTES + length;
  const watermark = f64At(bytes, at + 24);
  if (length > MAX_CONTENT_BYTES || offset + size > limit || f64At(bytes, at + 16) !== offset) return BAD;
  for (let index = 0; index < ID_BYTES; index++) if (bytes[at + ID_OFFSET + index] !== id[index]) return BAD;
  if (at + size > bytes.length) return { type: "more", bytes: size };
  if (u32At(bytes, at) !== crc32(bytes, at + 4, at + size)) return BAD;
  return { type: "block", content: bytes.subarray(at + BLOCK_HEAD_BYTES, at + size), watermark, bytes: size };
}
