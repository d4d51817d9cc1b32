/**
 * Reads a data directory without changing it, and finds it empty, sound or corrupt. A starting node acts on this
 * verdict, and the offline tools report it, so the two always agree.
 * @module
 */

import type { ClusterId } from "../protocol/view.ts";
import type { DiskReader } from "./disk.ts";
import { Corruption, Unreadable } from "./errors.ts";
import { type Inventory, snapshotName, takeInventory } from "./names.ts";
import { type QuarantineNote, readNote } from "./quarantine.ts";
import { LogReplay, type Replayed } from "./replay.ts";
import { listFiles } from "./scan.ts";
import { type StoredSnapshot, verifySnapshot } from "./snapshot-reader.ts";
import { catching, type Steps } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";

export type Verdict =
  /** There is no data, or all of it is quarantined. */
  | { readonly type: "empty" }
  /** The log continues at `replayed.end`. Later bytes are a torn write that was never acknowledged. */
  | { readonly type: "sound"; readonly replayed: Replayed; readonly snapshot: StoredSnapshot | undefined }
  /** Durable bytes have changed, so all the data must be quarantined. */
  | {
      readonly type: "corrupt";
      readonly reason: string;
      readonly clusterId: ClusterId | undefined;
      /** True if a read failed, in which case the stored bytes may still be intact. */
      readonly isUnreadable: boolean;
    };

export interface Finding {
  /** All files. */
  readonly files: Inventory;
  /** The files in use, without those that `note` (the record of the last quarantine) has set aside. */
  readonly inventory: Inventory;
  readonly note: QuarantineNote | undefined;
  readonly verdict: Verdict;
}

export interface ExamineOptions {
  /** If false, a log of any length takes little memory. */
  readonly keepsEntries: boolean;
}

/** Reports corruption in the verdict. Throws on an I/O error, or on data that a later release wrote. */
export function* examine(disk: DiskReader, { keepsEntries }: ExamineOptions): Steps<Finding> {
  const files = takeInventory(yield* listFiles(disk));
  const note = yield* catching(Corruption, readNote(disk, files));
  if (note instanceof Corruption) return yield* examineWithoutNote(disk, files, note, keepsEntries);
  const inventory = note === undefined ? files : withoutQuarantined(files, note);
  return { files, inventory, note, verdict: yield* judge(disk, inventory, keepsEntries) };
}

/** The log and the snapshot that it names must both be intact. There is no fallback to an older snapshot. */
function* judge(disk: DiskReader, inventory: Inventory, keepsEntries: boolean): Steps<Verdict> {
  const { segments, snapshots, watermarks } = inventory;
  if (segments.length + snapshots.length + watermarks.length === 0) return { type: "empty" };
  const replay = new LogReplay(disk, inventory, keepsEntries);
  try {
    const replayed = yield* replay.run();
    const snapshot = yield* findSnapshot(disk, inventory, replayed.stored);
    const lacking = whatLacks(replayed.stored, snapshot);
    if (lacking !== undefined) throw new Corruption(lacking);
    return { type: "sound", replayed, snapshot };
  } catch (error) {
    if (!(error instanceof Corruption)) throw error;
    return {
      type: "corrupt",
      reason: error.message,
      clusterId: replay.clusterId,
      isUnreadable: error instanceof Unreadable,
    };
  }
}

/**
 * Handles a missing or corrupt quarantine note, whose number is also in the quarantined files' names. If the node has
 * received data since, it needs no note. Otherwise it could be mistaken for a new node, so it is quarantined again.
 */
function* examineWithoutNote(
  disk: DiskReader,
  files: Inventory,
  fault: Corruption,
  keepsEntries: boolean,
): Steps<Finding> {
  const reason = fault.message;
  const note: QuarantineNote = { clusterId: undefined, reason, from: files.lastQuarantine };
  const inventory = withoutQuarantined(files, note);
  const verdict = yield* judge(disk, inventory, keepsEntries);
  if (files.lastQuarantine > 0 && hasBegun(verdict)) return { files, inventory, note, verdict };
  // The note contained the cluster id, so read the id from whatever is left of the log.
  const replay = new LogReplay(disk, files, false);
  yield* catching(Corruption, replay.run());
  const isUnreadable = fault instanceof Unreadable || (verdict.type === "corrupt" && verdict.isUnreadable);
  return {
    files,
    inventory: files,
    note: undefined,
    verdict: { type: "corrupt", reason, clusterId: replay.clusterId, isUnreadable },
  };
}

/** Whether the node has received state from its cluster, or become a member, since its data was created. */
export function hasBegun(verdict: Verdict): boolean {
  return verdict.type === "sound" && verdict.replayed.stored.hasBegun(verdict.snapshot !== undefined);
}

/** An interrupted quarantine leaves files under their old names, so they are filtered by number. */
function withoutQuarantined(files: Inventory, { from }: QuarantineNote): Inventory {
  return {
    ...files,
    segments: files.segments.filter((number) => number >= from),
    strays: files.strays.filter((number) => number >= from),
    snapshots: files.snapshots.filter((number) => number >= from),
    watermarks: files.watermarks.filter((number) => number >= from),
  };
}

/** Returns the snapshot that the log refers to. Throws `Corruption` unless it is intact. */
export function* findSnapshot(
  disk: DiskReader,
  inventory: Inventory,
  stored: StoredState,
): Steps<StoredSnapshot | undefined> {
  const note = stored.facts.snapshot;
  return note && (yield* verifySnapshot(disk, note, inventory.bytesOf.get(snapshotName(note.number))));
}

/** Describes what is missing if the log and the snapshot do not form a complete state; otherwise `undefined`. */
export function whatLacks(stored: StoredState, snapshot: StoredSnapshot | undefined): string | undefined {
  const { base } = stored;
  if (base.seqno > (snapshot?.note.at.seqno ?? 0))
    return `the log begins after entry ${base.seqno}, and no snapshot covers the earlier entries`;
  const isReplaced = snapshot !== undefined && stored.isReplacedBy(snapshot.note.at);
  return stored.isComplete || isReplaced ? undefined : "segments that the log needs are missing";
}
