/**
 * *Quarantines* a node's data, usually because it is corrupt: the files are renamed to `aside-*`, so that the node
 * starts empty and nothing is deleted. A durable note is written first, and says which files are affected, so the next
 * start can complete an interrupted quarantine.
 * @module
 */

import * as v from "valibot";
import { decodeValue, encodeValue } from "../protocol/codec/values.ts";
import { clusterId, count, parse, type Schema, text } from "../protocol/codec/wire-schemas.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { ClusterId } from "../protocol/view.ts";
import { blockOf, fileIdOf, HEAD_BYTES, headOf } from "./blocks.ts";
import type { Disk, DiskReader } from "./disk.ts";
import { Corruption, tryDecoding } from "./errors.ts";
import { type Inventory, NOTE_NAME, quarantinedName, segmentName, snapshotName, watermarkName } from "./names.ts";
import { makeFile } from "./new-file.ts";
import { readFirstBlock } from "./scan.ts";
import type { Steps } from "./steps.ts";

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
export function* quarantineFiles(disk: Disk, note: QuarantineNote, randomId: string, inventory: Inventory): Steps {
  const id = fileIdOf(randomId);
  const bounded = { ...note, reason: note.reason.slice(0, MAX_REASON_LENGTH) };
  const block = blockOf(encodeValue(bounded), id, HEAD_BYTES, HEAD_BYTES);
  const file = yield* makeFile(disk, NOTE_NAME, Uint8Array.from([...headOf("note", id), ...block]));
  yield (done) => file.close(done);
  yield* renameQuarantined(disk, note.from, inventory);
}

/** Renames every segment, snapshot and watermark file below `from`, so that it is no longer read. */
export function* renameQuarantined(disk: Disk, from: number, inventory: Inventory): Steps {
  const old = namesBelow(inventory, from);
  if (old.length === 0) return;
  // Quarantined data may be the last copy, so it is never overwritten.
  const late = old.find((name) => inventory.bytesOf.has(quarantinedName(name, from)));
  if (late !== undefined) {
    const text = `${late} was copied into a directory that holds quarantined data of the same name. Copy the data into an empty directory instead`;
    throw new ViewstampError("StorageFailed", text);
  }
  for (const name of old) yield (done) => disk.rename(name, quarantinedName(name, from), done);
  yield (done) => disk.syncDirectory(done);
}

/** Returns the names of the files numbered below `from` that have not been renamed to `aside-*` yet. */
export function namesBelow({ strays, segments, snapshots, watermarks }: Inventory, from: number): string[] {
  return [
    ...[...strays, ...segments].filter((number) => number < from).map(segmentName),
    ...snapshots.filter((number) => number < from).map(snapshotName),
    ...watermarks.filter((number) => number < from).map(watermarkName),
  ];
}

/** `undefined` if no data was ever quarantined here. Throws `Corruption` if the note is missing or unreadable. */
export function* readNote(
  disk: DiskReader,
  { hasNote, lastQuarantine, bytesOf }: Inventory,
): Steps<QuarantineNote | undefined> {
  if (!hasNote && lastQuarantine === 0) return undefined;
  if (!hasNote) throw new Corruption("the note that describes the quarantined data is missing");
  const block = yield* readFirstBlock(disk, NOTE_NAME, "note", bytesOf.get(NOTE_NAME) ?? 0);
  const note = block && tryDecoding(() => parse(noteSchema, decodeValue(block.content), "note"));
  if (note === undefined) throw new Corruption(`${NOTE_NAME} is corrupt`);
  return note;
}
