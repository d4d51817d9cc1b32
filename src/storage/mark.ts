/**
 * How far the log was durable when the last acknowledgement left, kept outside of the log: of a segment that was cut, zeroed
 * at its end or replaced by an older copy of itself nothing is missing that could be seen from within.
 *
 * One small file, written over in place after each sync of the log, and never synced for that. So it is never ahead of what
 * is durable; it is exact after a process was killed, and may be older after a loss of power. If it cannot be read, the marks
 * in the log's own blocks are what is known: they cover all but the last batch.
 * @module
 */

import { putF64, Reader } from "../protocol/codec/bytes.ts";
import type { Done } from "../protocol/storage.ts";
import { BytePool } from "../util/byte-pool.ts";
import { BLOCK_HEAD_BYTES, type FileId, fileIdOf, HEAD_BYTES, headOf, ID_BYTES, sealBlock } from "./blocks.ts";
import type { Disk, DiskFile, DiskReader, Got } from "./disk.ts";
import { Damage } from "./faults.ts";
import { type Inventory, markName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { type FoundBlock, readBlock, readFileId } from "./scan.ts";
import { then } from "./steps.ts";

/** A mark is made for every sync. */
const pool = new BytePool();

export interface Mark {
  /** The newest segment, and the id in its head. */
  readonly number: number;
  readonly id: FileId;
  /** How many of its bytes are durable. */
  readonly bytes: number;
}

export class MarkFile {
  readonly #file: DiskFile;
  readonly #id: FileId;

  constructor(file: DiskFile, id: FileId) {
    this.#file = file;
    this.#id = id;
  }

  write(mark: Mark, done: Done): void {
    this.#file.overwrite(HEAD_BYTES, blockAround(mark, this.#id), done);
  }

  close(done: Done): void {
    this.#file.close(done);
  }
}

/** Makes the file, durable with its name, in the place of one of the same number. */
export function makeMark(disk: Disk, number: number, mark: Mark, randomId: string, done: Got<MarkFile>): void {
  const id = fileIdOf(randomId);
  const failed: Done = (error) => done(error, undefined);
  makeFile(
    disk,
    markName(number),
    Uint8Array.from([...headOf("mark", id), ...blockAround(mark, id)]),
    then(failed, (file) => done(undefined, new MarkFile(file, id))),
  );
}

/**
 * `undefined` if there is none: data of an earlier version has none, and one may be torn or damaged. Of several, which only a
 * stranger can bring about, it is the last that can be read.
 */
export function readMark(
  disk: DiskReader,
  { marks, bytesOf }: Pick<Inventory, "marks" | "bytesOf">,
  done: Got<Mark | undefined>,
): void {
  const number = marks.at(-1);
  if (number === undefined) return done(undefined, undefined);
  const name = markName(number);
  const readAnother = (): void => readMark(disk, { marks: marks.slice(0, -1), bytesOf }, done);
  const failed: Done = (error) => (error instanceof Damage ? readAnother() : done(error, undefined));
  readFileId(
    disk,
    name,
    "mark",
    then(failed, (id) => {
      const range = { name, id, from: HEAD_BYTES, limit: bytesOf.get(name) ?? 0 };
      readBlock(
        disk,
        range,
        then(failed, (block) => (block === undefined ? readAnother() : done(undefined, markIn(block)))),
      );
    }),
  );
}

/** Always of the same length. The mark in its head is that of the segment which it names. */
function blockAround({ number, id, bytes }: Mark, fileId: FileId): Uint8Array {
  const block = pool.take(BLOCK_HEAD_BYTES + 8 + ID_BYTES);
  putF64(block, BLOCK_HEAD_BYTES, number);
  block.set(id, BLOCK_HEAD_BYTES + 8);
  sealBlock(block, 0, block.length, fileId, HEAD_BYTES, bytes);
  return block;
}

function markIn({ content, mark }: FoundBlock): Mark {
  const reader = new Reader(content);
  return { number: reader.f64(), id: reader.bytes(reader.left), bytes: mark };
}
