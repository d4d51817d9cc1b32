/**
 * Verifies and reads the snapshot file that the log refers to.
 * @module
 */

import type { SnapshotInfo } from "../protocol/storage.ts";
import { fileIdOf, HEAD_BYTES } from "./blocks.ts";
import type { DiskReader } from "./disk.ts";
import { Corruption, Unreadable } from "./errors.ts";
import { snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import { readBlock, readFileHead, SCAN_BYTES, scanBlocks, scanWhole } from "./scan.ts";
import { catching, type Steps } from "./steps.ts";

/** A durable snapshot, with the offsets of its chunks. */
export interface StoredSnapshot {
  readonly note: SnapshotRef;
  readonly offsets: readonly number[];
}

export function infoOf({ note }: StoredSnapshot): SnapshotInfo {
  return { at: note.at, chunks: note.chunks };
}

/** Checks every block once, so that a corrupt snapshot is never mistaken for a valid or a missing one. */
export function* verifySnapshot(disk: DiskReader, note: SnapshotRef, bytes: number | undefined): Steps<StoredSnapshot> {
  const name = snapshotName(note.number);
  if (bytes === undefined) throw new Corruption(`${name} is missing`);
  if (bytes !== note.bytes) throw new Corruption(`${name} has ${bytes} bytes, not ${note.bytes}`);
  const { id } = yield* readFileHead(disk, name, "snapshot");
  if (id.toHex() !== note.id) throw new Corruption(`${name} is not the snapshot that the log refers to`);
  const offsets: number[] = [];
  yield* scanWhole(disk, { name, id, from: HEAD_BYTES, limit: bytes }, ({ offset }) => offsets.push(offset));
  if (offsets.length !== note.chunks) throw new Corruption(`${name} has ${offsets.length} chunks, not ${note.chunks}`);
  return { note, offsets };
}

export function* readChunk(disk: DiskReader, { note, offsets }: StoredSnapshot, index: number): Steps<Uint8Array> {
  const name = snapshotName(note.number);
  const range = { name, id: fileIdOf(note.id), from: offsets[index]!, limit: offsets[index + 1] ?? note.bytes };
  const block = yield* readBlock(disk, range);
  if (block === undefined) throw new Corruption(`chunk ${index} of ${name} is corrupt`);
  return block.content;
}

/**
 * Reads ahead while a starting node restores its snapshot, because chunks are short and each read opens the file.
 * Transfers to peers do not read ahead: peers at different chunks would keep replacing each other's cached chunks.
 */
export class FirstPass {
  readonly #disk: DiskReader;
  readonly #stored: StoredSnapshot;
  readonly #defer: (callback: () => void) => void;
  #next = 0;
  /** The checked chunks of the last read that have not been returned yet, by index. */
  #ahead: Map<number, Uint8Array> = new Map();

  constructor(disk: DiskReader, stored: StoredSnapshot, defer: (callback: () => void) => void) {
    this.#disk = disk;
    this.#stored = stored;
    this.#defer = defer;
  }

  /** Like `readChunk`, for any index. */
  *read(index: number): Steps<Uint8Array> {
    if (index !== this.#next) return yield* readChunk(this.#disk, this.#stored, index);
    this.#next++;
    // The storage never calls back before its call has returned.
    if (this.#ahead.has(index)) yield (done) => this.#defer(() => done(undefined));
    else this.#ahead = yield* this.#readFrom(index);
    const chunk = this.#ahead.get(index);
    this.#ahead.delete(index);
    return chunk ?? (yield* readChunk(this.#disk, this.#stored, index));
  }

  /** Reads up to `SCAN_BYTES` of whole chunks. Stops before a corrupt chunk, which `readChunk` reports later. */
  *#readFrom(index: number): Steps<Map<number, Uint8Array>> {
    const { note, offsets } = this.#stored;
    const from = offsets[index]!;
    const limit = Math.min(from + SCAN_BYTES, note.bytes);
    const range = { name: snapshotName(note.number), id: fileIdOf(note.id), from, limit };
    const chunks = new Map<number, Uint8Array>();
    const scan = scanBlocks(this.#disk, range, ({ content }) => chunks.set(index + chunks.size, content));
    yield* catching(Unreadable, scan);
    return chunks;
  }
}
