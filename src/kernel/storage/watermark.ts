/**
 * Reads and writes the *watermark* file, which records the log's durable length at the last acknowledgement. A starting
 * node uses that length to detect lost data. The log alone cannot show that it was truncated, zeroed at its end, or
 * replaced by an older copy.
 *
 * The file is overwritten after each sync of the log, so it is never ahead of the durable log. The file itself is not
 * synced. It is exact after a process crash, and may lag after a power loss. Each block of the log also records the
 * durable length. If the file is unreadable, those lengths protect all but the last batch.
 * @module
 */

import { putF64, Reader } from "../protocol/codec/bytes.ts";
import type { Done } from "../protocol/storage.ts";
import { BytePool } from "../util/byte-pool.ts";
import { BLOCK_HEAD_BYTES, type FileId, fileIdOf, HEAD_BYTES, headOf, ID_BYTES, sealBlock } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader } from "./disk.ts";
import { Corruption } from "./errors.ts";
import { type Inventory, watermarkName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { type FoundBlock, readFirstBlock } from "./scan.ts";
import { catching, type Steps } from "./steps.ts";

/** A block is written after every sync of the log, so the buffers come from a pool. */
const pool = new BytePool();

export interface Watermark {
  /** The number and the file id of the newest segment. */
  readonly number: number;
  readonly id: FileId;
  /** The durable length of that segment. */
  readonly bytes: number;
}

export class WatermarkFile {
  readonly #file: DiskFile;
  readonly #id: FileId;

  constructor(file: DiskFile, id: FileId) {
    this.#file = file;
    this.#id = id;
  }

  write(watermark: Watermark, done: Done): void {
    this.#file.overwrite(HEAD_BYTES, blockAround(watermark, this.#id), done);
  }

  close(done: Done): void {
    this.#file.close(done);
  }
}

/** Durably creates the file, replacing any of the same number. */
export function* createWatermark(
  disk: Disk,
  number: number,
  watermark: Watermark,
  randomId: string,
): Steps<WatermarkFile> {
  const id = fileIdOf(randomId);
  const bytes = Uint8Array.from([...headOf("mark", id), ...blockAround(watermark, id)]);
  return new WatermarkFile(yield* makeFile(disk, watermarkName(number), bytes), id);
}

/**
 * Returns `undefined` if no watermark file is readable: it may be torn or corrupt, and old releases wrote none. There
 * are several files only if one was copied here. The readable file with the highest number is then used.
 */
export function* readWatermark(disk: DiskReader, { watermarks, bytesOf }: Inventory): Steps<Watermark | undefined> {
  for (const name of watermarks.map(watermarkName).reverse()) {
    const block = yield* catching(Corruption, readFirstBlock(disk, name, "mark", bytesOf.get(name) ?? 0));
    if (block !== undefined && !(block instanceof Corruption)) return watermarkIn(block);
  }
  return undefined;
}

/** Encodes the watermark as a block of constant size. `bytes` goes into the block header's own watermark field. */
function blockAround({ number, id, bytes }: Watermark, fileId: FileId): Uint8Array {
  const block = pool.take(BLOCK_HEAD_BYTES + 8 + ID_BYTES);
  putF64(block, BLOCK_HEAD_BYTES, number);
  block.set(id, BLOCK_HEAD_BYTES + 8);
  sealBlock(block, 0, block.length, fileId, HEAD_BYTES, bytes);
  return block;
}

function watermarkIn({ content, watermark }: FoundBlock): Watermark {
  const reader = new Reader(content);
  return { number: reader.f64(), id: reader.bytes(reader.left), bytes: watermark };
}
