/**
 * Verifies and reads the snapshot file that the log refers to.
 * @module
 */
import type { Done, SnapshotInfo } from "../protocol/storage.ts";
import { fileIdOf, HEAD_BYTES, hexOfId } from "./blocks.ts";
import type { Callback, DiskReader } from "./disk.ts";
import { Corruption } from "./errors.ts";
import { snapshotName } from "./names.ts";
import type { SnapshotRef } from "./records.ts";
import { readBlock, readFileId, scanWhole } from "./scan.ts";
import { then } from "./steps.ts";

/** A durable snapshot, with the offsets of its chunks. */
export interface StoredSnapshot {
  readonly note: SnapshotRef;
  readonly offsets: readonly number[];
}

export function infoOf({ note }: StoredSnapshot): SnapshotInfo {
  return { at: note.at, chunks: note.chunks };
}

/** Checks every block once, so that a corrupt snapshot is never mistaken for a valid or a missing one. */
export function verifySnapshot(
  disk: DiskReader,
  note: SnapshotRef,
  bytes: number | undefined,
  done: Callback<StoredSnapshot>,
): void {
  const name = snapshotName(note.number);
  const failed: Done = (error) => done(error, undefined);
  if (bytes !== note.bytes) {
    return failed(
      new Corruption(`${name} ${bytes === undefined ? "is missing" : `has ${bytes} bytes, not ${note.bytes}`}`),
    );
  }
  const offsets: number[] = [];
  readFileId(
    disk,
    name,
    "snapshot",
    then(failed, (id) => {
      if (hexOfId(id) !== note.id) return failed(new Corruption(`${name} is not the snapshot that the log refers to`));
      const range = { name, id, from: HEAD_BYTES, limit: note.bytes };
      scanWhole(
        disk,
        range,
        ({ offset }) => offsets.push(offset),
        (error) => {
          const fault =
            offsets.length === note.chunks
              ? undefined
              : new Corruption(`${name} has ${offsets.length} chunks, not ${note.chunks}`);
          const problem = error ?? fault;
          done(problem, problem === undefined ? { note, offsets } : undefined);
        },
      );
    }),
  );
}

export function readChunk(
  disk: DiskReader,
  { note, offsets }: StoredSnapshot,
  index: number,
  done: Callback<Uint8Array>,
): void {
  const name = snapshotName(note.number);
  const range = { name, id: fileIdOf(note.id), from: offsets[index]!, limit: offsets[index + 1] ?? note.bytes };
  readBlock(disk, range, (error, block) => {
    const fault = error ?? (block === undefined ? new Corruption(`chunk ${index} of ${name} is corrupt`) : undefined);
    done(fault, block?.content);
  });
}
