/**
 * Remembers what a disk could not read. The offline tools read a file in several passes, and a read that fails is slow
 * and wears the disk.
 * @module
 */
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { Unreadable } from "../../kernel/storage/errors.ts";

interface BadRange {
  readonly name: string;
  readonly from: number;
  readonly limit: number;
  readonly error: Unreadable;
}

/** A read that covers all of a failed one fails without asking the disk. A part of it may still be readable. */
export function rememberingBadRanges(disk: DiskReader): DiskReader {
  const ranges: BadRange[] = [];
  return {
    name: disk.name,
    list: (done) => disk.list(done),
    read(name, from, length, done) {
      const limit = from + length;
      const known = ranges.findLast((bad) => bad.name === name && from <= bad.from && bad.limit <= limit);
      // Even an empty read calls back later, as the contract of a disk demands.
      if (known !== undefined) return disk.read(name, 0, 0, () => done(known.error, undefined));
      disk.read(name, from, length, (error, bytes) => {
        if (error instanceof Unreadable) ranges.push({ name, from, limit, error });
        done(error, bytes);
      });
    },
  };
}
