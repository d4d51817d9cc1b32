/**
 * Quarantines data: first writes a durable note, then renames the files. The note says which files it covers, so the
 * next start completes an interrupted quarantine.
 * @module
 */
import * as v from "valibot";
import { decodeValue, encodeValue } from "../protocol/codec/values.ts";
import { clusterId, count, parse, type Schema, text } from "../protocol/codec/wire-schemas.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Done } from "../protocol/storage.ts";
import type { ClusterId } from "../protocol/view.ts";
import { blockOf, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Callback, Disk, DiskReader } from "./disk.ts";
import { Corruption } from "./errors.ts";
import { type Inventory, NOTE_NAME, quarantinedName, segmentName, snapshotName, watermarkName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { readBlock, readFileId } from "./scan.ts";
import { errorOf, inSequence, then } from "./steps.ts";

export interface QuarantineNote {
  readonly clusterId: ClusterId | undefined;
  readonly reason: string;
  /** Files with smaller numbers are quarantined. New data starts at this number. */
  readonly from: number;
}

const MAX_REASON_LENGTH = 500;

const noteSchema: Schema<QuarantineNote> = v.strictObject({
  clusterId: v.undefinedable(clusterId),
  reason: text,
  from: count,
});

/** Writes the note, then renames every segment, snapshot and watermark file below `note.from`. */
export function quarantineFiles(
  disk: Disk,
  note: QuarantineNote,
  randomId: string,
  inventory: Inventory,
  done: Done,
): void {
  const id = fileIdOf(randomId);
  const bounded = { ...note, reason: note.reason.slice(0, MAX_REASON_LENGTH) };
  const block = blockOf(encodeValue(bounded), id, HEAD_BYTES, HEAD_BYTES);
  makeFile(
    disk,
    NOTE_NAME,
    Uint8Array.from([...headOf("note", id), ...block]),
    then(done, (file) =>
      inSequence([(next) => file.close(next), (next) => renameQuarantined(disk, note.from, inventory, next)], done),
    ),
  );
}

/** Renames every segment, snapshot and watermark file below `from`, so that it is no longer read. */
export function renameQuarantined(disk: Disk, from: number, inventory: Inventory, done: Done): void {
  const old = namesBelow(inventory, from);
  if (old.length === 0) return done(undefined);
  // Quarantined data may be the last copy, so it is never overwritten.
  const late = old.find((name) => inventory.bytesOf.has(quarantinedName(name, from)));
  if (late !== undefined) {
    const text = `${late} was copied into a directory that holds quarantined data of the same name. Copy the data into an empty directory instead`;
    return done(new ViewstampError("StorageFailed", text));
  }
  const renames = old.map((name) => (next: Done) => disk.rename(name, quarantinedName(name, from), next));
  inSequence([...renames, (next) => disk.syncDirectory(next)], done);
}

/** The files that a note with this number covers and that still have their old names. */
export function namesBelow({ strays, segments, snapshots, watermarks }: Inventory, from: number): string[] {
  return [
    ...[...strays, ...segments].filter((number) => number < from).map(segmentName),
    ...snapshots.filter((number) => number < from).map(snapshotName),
    ...watermarks.filter((number) => number < from).map(watermarkName),
  ];
}

/** Fails with `Corruption` if the note is unreadable. */
export function readNote(disk: DiskReader, inventory: Inventory, done: Callback<QuarantineNote>): void {
  const failed: Done = (error) => done(error, undefined);
  const limit = inventory.bytesOf.get(NOTE_NAME) ?? 0;
  readFileId(
    disk,
    NOTE_NAME,
    "note",
    then(failed, (id) =>
      readBlock(
        disk,
        { name: NOTE_NAME, id, from: HEAD_BYTES, limit },
        then(failed, (block) => {
          let note: QuarantineNote | undefined;
          const fault = errorOf(() => {
            if (block !== undefined) note = parse(noteSchema, decodeValue(block.content), "note");
          });
          const isRead = fault === undefined && note !== undefined;
          done(isRead ? undefined : new Corruption(`${NOTE_NAME} is corrupt`), note);
        }),
      ),
    ),
  );
}
