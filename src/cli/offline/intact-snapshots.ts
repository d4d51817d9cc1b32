/**
 * Finds snapshots without the log, because the record that refers to one may be corrupt or missing.
 * @module
 */

import type { Viewstamp } from "../../kernel/protocol/view.ts";
import { HEAD_BYTES } from "../../kernel/storage/blocks.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { Corruption } from "../../kernel/storage/errors.ts";
import { type Inventory, snapshotName } from "../../kernel/storage/names.ts";
import { readFileHead, scanWhole } from "../../kernel/storage/scan.ts";
import type { StoredSnapshot } from "../../kernel/storage/snapshot-reader.ts";
import { catching, type Steps } from "../../kernel/storage/steps.ts";

/** Reads a state's viewstamp from its first and last chunk. `undefined` if they are not the two ends of a snapshot. */
export type ViewstampOfState = (first: Uint8Array, last: Uint8Array) => Viewstamp | undefined;

/** The snapshots whose files are intact, oldest first. */
export function* findIntactSnapshots(
  disk: DiskReader,
  { snapshots, bytesOf }: Inventory,
  viewstampOf: ViewstampOfState,
): Steps<readonly StoredSnapshot[]> {
  const found: StoredSnapshot[] = [];
  for (const number of snapshots) {
    const bytes = bytesOf.get(snapshotName(number)) ?? 0;
    const snapshot = yield* catching(Corruption, readWhole(disk, number, bytes, viewstampOf));
    if (snapshot !== undefined && !(snapshot instanceof Corruption)) found.push(snapshot);
  }
  return found;
}

function* readWhole(
  disk: DiskReader,
  number: number,
  bytes: number,
  viewstampOf: ViewstampOfState,
): Steps<StoredSnapshot | undefined> {
  const name = snapshotName(number);
  const { id } = yield* readFileHead(disk, name, "snapshot");
  const offsets: number[] = [];
  let first: Uint8Array | undefined;
  let last: Uint8Array | undefined;
  yield* scanWhole(disk, { name, id, from: HEAD_BYTES, limit: bytes }, ({ offset, content }) => {
    offsets.push(offset);
    first ??= content;
    last = content;
  });
  const at = first && last && viewstampOf(first, last);
  return at && { note: { number, id: id.toHex(), at, chunks: offsets.length, bytes }, offsets };
}
