/**
 * Encodes the records of one write to the log file. It packs them into checksummed blocks of a bounded size, in a
 * buffer that is reused for the next write.
 * @module
 */
import { Writer } from "../protocol/codec/bytes.ts";
import type { Entry } from "../protocol/entry.ts";
import { BLOCK_HEAD_BYTES, type FileId, sealBlock } from "./blocks.ts";
import { type LogRecord, writeRecord } from "./records.ts";

/** A block is closed once it has this size. A reader decodes a block in one step, so this bounds its pause. */
const FULL_BYTES = 64 << 10;
/** A buffer that has grown beyond this is released after its batch. */
const MAX_BUFFER_BYTES = 4 << 20;
const EMPTY_HEAD = new Uint8Array(BLOCK_HEAD_BYTES);

export class Batch {
  #writer: Writer = new Writer();
  /** The offsets of the blocks. */
  #starts: number[] = [];

  clear(): void {
    if (this.#writer.capacity > MAX_BUFFER_BYTES) this.#writer = new Writer();
    this.#writer.reset();
    this.#starts = [];
  }

  add(record: LogRecord): void {
    for (const part of partsOf(record)) {
      const start = this.#starts.at(-1);
      if (start === undefined || this.#writer.length - start >= FULL_BYTES) this.#beginBlock();
      writeRecord(this.#writer, part);
    }
  }

  /**
   * Returns the bytes to append at `offset`, which stay valid until the next call. `watermark` is the file's durable
   * length. Without records, the result is one empty block that only carries the watermark.
   */
  finish(id: FileId, offset: number, watermark: number): Uint8Array {
    if (this.#starts.length === 0) this.#beginBlock();
    const bytes = this.#writer.peek();
    this.#starts.forEach((start, index) => {
      sealBlock(bytes, start, this.#starts[index + 1] ?? bytes.length, id, offset + start, watermark);
    });
    return bytes;
  }

  #beginBlock(): void {
    this.#starts.push(this.#writer.length);
    this.#writer.bytes(EMPTY_HEAD);
  }
}

/** Splits a long `append` into several. A crash between them is safe, because it leaves a prefix of the entries. */
function partsOf(record: LogRecord): readonly LogRecord[] {
  if (record.kind !== "append") return [record];
  const parts: LogRecord[] = [];
  let entries: Entry[] = [];
  let bytes = 0;
  for (const entry of record.entries) {
    if (bytes >= FULL_BYTES) {
      parts.push({ kind: "append", entries });
      entries = [];
      bytes = 0;
    }
    entries.push(entry);
    bytes += entry.bytes.length;
  }
  if (entries.length > 0) parts.push({ kind: "append", entries });
  return parts;
}
