/**
 * Opens a data directory at a node's start, and recovers from a crash (docs/internals/storage.md). The next step
 * depends on the verdict of `examination.ts`:
 *
 * - empty: a new log begins.
 * - sound: a torn write is cut off, the rest is made durable, and the log continues.
 * - corrupt: the log or the newest snapshot has changed or is missing. No older snapshot is tried. The log, the
 *   snapshots and the watermark are all renamed to `aside-*`, and a new log begins.
 *
 * After corruption the state is empty and marked `setAside`, so the node may only rejoin its cluster. A single node has
 * no cluster: `open` fails, and `serve` waits and warns. Only `viewstamp recover --force` uses the old data again.
 *
 * Unreadable bytes count as corrupt, except on a single node. That node refuses to start instead, because the error may
 * be transient and no peer could replace its data.
 *
 * Any other I/O error, or a bug, fails the start and leaves the files in place. The same happens in `replica/boot.ts`
 * if the machines cannot restore an intact snapshot.
 * @module
 */

import { ViewstampError } from "../protocol/errors.ts";
import type { DurableState } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { shellWord } from "../util/shell-word.ts";
import { Batch } from "./batch.ts";
import { blockOf } from "./blocks.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { examine } from "./examination.ts";
import { unlessFull } from "./exhaustion.ts";
import { type Inventory, numberAbove, segmentName, snapshotName, watermarkName } from "./names.ts";
import { quarantineFiles, renameQuarantined } from "./quarantine.ts";
import type { Replayed } from "./replay.ts";
import { makeSegment, type OpenSegment, sealSegment } from "./segment.ts";
import { infoOf, type StoredSnapshot } from "./snapshot-reader.ts";
import { call, closeQuietly, type Steps } from "./steps.ts";
import { StoredState } from "./stored-state.ts";
import { createWatermark, type WatermarkFile } from "./watermark.ts";

export interface Recovered {
  readonly state: DurableState;
  readonly stored: StoredState;
  readonly segment: OpenSegment;
  readonly watermark: WatermarkFile;
  readonly snapshot: StoredSnapshot | undefined;
  /** The size of each file that the start found. */
  readonly bytesOf: ReadonlyMap<string, number>;
  readonly nextSnapshot: number;
}

type RandomId = () => string;

export function* recover(disk: Disk, randomId: RandomId, isAlone: boolean): Steps<Recovered> {
  const finding = yield* examine(disk, { keepsEntries: true });
  const { files, inventory, verdict } = finding;
  if (isAlone && verdict.type === "corrupt" && verdict.isUnreadable) throw unreadable(disk.name, verdict.reason);
  for (const name of files.temporary) yield (done) => disk.remove(name, done);
  // A crash may have interrupted an earlier quarantine.
  let { note } = finding;
  if (note !== undefined) yield* renameQuarantined(disk, note.from, files);

  if (verdict.type === "corrupt") {
    const from = Math.max(note?.from ?? 1, numberAbove(inventory));
    note = { clusterId: verdict.clusterId ?? note?.clusterId, reason: verdict.reason, from };
    yield* quarantineFiles(disk, note, randomId(), inventory);
  }
  const { stored, segment, snapshot } =
    verdict.type === "sound"
      ? yield* continueLog(disk, randomId, inventory, verdict.replayed, verdict.snapshot)
      : yield* beginLog(disk, randomId, Math.max(1, note?.from ?? 1));
  const watermarks = inventory.watermarks.filter((number) => number >= (note?.from ?? 0));
  const watermark = yield* renewWatermark(disk, randomId, watermarks, segment);

  const quarantine = note && { clusterId: note.clusterId, reason: note.reason };
  const state = stored.durableState(snapshot && infoOf(snapshot), quarantine);
  stored.forgetEntries();
  disk.leftSeizedSegment?.();
  // The new number must also exceed those of leftover snapshots that could not be removed.
  const nextSnapshot = Math.max(segment.number, ...inventory.snapshots) + 1;
  return { state, stored, segment, watermark, snapshot, bytesOf: inventory.bytesOf, nextSnapshot };
}

function unreadable(directory: string, reason: string): ViewstampError {
  return new ViewstampError(
    "StorageFailed",
    `the disk fails to read the data in ${directory} (${reason}). Nothing was changed, so try again. If the fault ` +
      "lasts, a member of a cluster should list its peers in cluster, so that it copies their data. A single node " +
      `then needs "viewstamp recover ${shellWord(directory)}", which keeps what is readable`,
  );
}

type OpenLog = Pick<Recovered, "stored" | "segment" | "snapshot">;

function* beginLog(disk: Disk, randomId: RandomId, number: number): Steps<OpenLog> {
  const stored = new StoredState();
  const segment = yield* makeSegment(disk, number, stored.checkpoint(number, 0), randomId(), false);
  return { stored, segment, snapshot: undefined };
}

/**
 * The bytes that were read may be only in the page cache, so they are synced before the state is returned. Blocks not
 * known to be durable are rewritten first, because a second sync does not save bytes whose first sync failed.
 */
function* continueLog(
  disk: Disk,
  randomId: RandomId,
  inventory: Inventory,
  replayed: Replayed,
  snapshot: StoredSnapshot | undefined,
): Steps<OpenLog> {
  const { stored, last, before, end, aboveWatermark } = replayed;
  const { number, name, id, from, isPadded } = last;
  const { isSeized } = disk;
  const file = yield* call<DiskFile>((done) => disk.open(name, done));
  try {
    if (!isSeized && inventory.bytesOf.get(name) !== end) yield (done) => file.truncate(end, done);
    for (const { offset, content, watermark } of aboveWatermark)
      yield (done) => file.overwrite(offset, blockOf(content, id, offset, watermark), done);
    yield (done) => file.sync(done);
    yield (done) => disk.syncDirectory(done);
    if (before !== undefined) yield* sealSegment(disk, before, inventory.bytesOf.get(before.name) ?? 0, last);
    // Leftovers are removed before anything is appended, because they may fill the disk.
    for (const leftover of leftovers(inventory, snapshot)) yield* unlessFull((done) => disk.remove(leftover, done));
  } catch (error) {
    yield* closeQuietly(file);
    throw error;
  }
  if (isSeized) yield* closeQuietly(file);
  const segment = isSeized
    ? yield* leaveSeizedSegment(disk, randomId, inventory, replayed)
    : { number, id, file, from, bytes: end, isPadded };
  const isReplaced = snapshot !== undefined && stored.isReplacedBy(snapshot.note.at);
  return { stored, snapshot, segment: isReplaced ? yield* recordBase(stored, segment, snapshot.note.at) : segment };
}

/** Obsolete segments, and snapshots that were replaced or never recorded. */
function leftovers({ strays, snapshots }: Inventory, snapshot: StoredSnapshot | undefined): string[] {
  const obsolete = snapshots.filter((number) => number !== snapshot?.note.number);
  return [...strays.map(segmentName), ...obsolete.map(snapshotName)];
}

/**
 * Moves to a new segment, which a former owner's pending writes cannot reach. Its checkpoint records the old segment's
 * length, and later bytes are ignored. The old segment is truncated only after that length is durable, because this
 * process may itself be paused and replaced before the truncation takes effect.
 */
function* leaveSeizedSegment(
  disk: Disk,
  randomId: RandomId,
  { bytesOf }: Inventory,
  { stored, last, end }: Replayed,
): Steps<OpenSegment> {
  const number = last.number + 1;
  const checkpoint = stored.checkpoint(number, end);
  const segment = yield* makeSegment(disk, number, checkpoint, randomId(), last.isPadded);
  stored.closeSegment(last.number);
  try {
    yield* sealSegment(disk, last, bytesOf.get(last.name) ?? 0, { number, checkpoint });
  } catch (error) {
    yield* closeQuietly(segment.file);
    throw error;
  }
  return segment;
}

/** Writes the `base` record, which discards the log, if a crash came between storing a snapshot and that record. */
function* recordBase(stored: StoredState, segment: OpenSegment, at: Viewstamp): Steps<OpenSegment> {
  const { file, id, bytes } = segment;
  const batch = new Batch();
  stored.apply({ kind: "base", at });
  batch.add({ kind: "base", at });
  const added = batch.finish(id, bytes, bytes);
  try {
    yield (done) => file.append(added, done);
    yield (done) => file.sync(done);
  } catch (error) {
    yield* closeQuietly(file);
    throw error;
  }
  return { ...segment, bytes: bytes + added.length };
}

/** Recreates the last watermark file and removes the others. After a failure, the segment is closed too. */
function* renewWatermark(
  disk: Disk,
  randomId: RandomId,
  numbers: readonly number[],
  segment: OpenSegment,
): Steps<WatermarkFile> {
  let watermark: WatermarkFile | undefined;
  try {
    watermark = yield* createWatermark(disk, numbers.at(-1) ?? segment.number, segment, randomId());
    for (const number of numbers.slice(0, -1)) yield (done) => disk.remove(watermarkName(number), done);
    return watermark;
  } catch (error) {
    yield* closeQuietly(segment.file, watermark);
    throw error;
  }
}
