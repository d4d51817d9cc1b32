/**
 * Judges a data directory without changing it. Recovery acts on the verdict and the offline tools report it, so the two
 * always agree.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { ClusterId } from "../protocol/view.ts";
import type { Callback, DiskReader } from "./disk.ts";
import { Corruption } from "./errors.ts";
import { type Inventory, snapshotName, takeInventory } from "./names.ts";
import { type QuarantineNote, readNote } from "./quarantine.ts";
import { LogReplay, type Replayed } from "./replay.ts";
import { type StoredSnapshot, verifySnapshot } from "./snapshot-reader.ts";
import { then } from "./steps.ts";
import type { StoredState } from "./stored-state.ts";

export type Verdict =
  /** There is no data, or all of it is quarantined. */
  | { readonly type: "empty" }
  /** The log continues at `replayed.end`. Later bytes are a torn write that was never acknowledged. */
  | { readonly type: "sound"; readonly replayed: Replayed; readonly snapshot: StoredSnapshot | undefined }
  /** Durable bytes have changed, so all the data must be quarantined. */
  | { readonly type: "damaged"; readonly reason: string; readonly clusterId: ClusterId | undefined };

export interface Finding {
  /** All files. */
  readonly files: Inventory;
  /** The files that the quarantine note does not cover. */
  readonly inventory: Inventory;
  readonly note: QuarantineNote | undefined;
  readonly verdict: Verdict;
}

export interface ExamineOptions {
  /** If false, a log of any length takes little memory. */
  readonly keepsEntries: boolean;
}

/** Fails on an I/O error, or if a later release wrote the data. */
export function examine(disk: DiskReader, { keepsEntries }: ExamineOptions, done: Callback<Finding>): void {
  const failed: Done = (error) => done(error, undefined);
  disk.list(
    then(failed, (list) => {
      const files = takeInventory(list);
      findNote(disk, files, (error, note) => {
        const inventory = note === undefined ? files : withoutQuarantined(files, note);
        const conclude = (verdict: Verdict): void => done(undefined, { files, inventory, note, verdict });
        if (error instanceof Corruption) examineWithoutNote(disk, files, error.message, keepsEntries, done);
        else if (error !== undefined) failed(error);
        else judge(disk, inventory, keepsEntries, then(failed, conclude));
      });
    }),
  );
}

function findNote(disk: DiskReader, files: Inventory, done: Callback<QuarantineNote>): void {
  if (files.hasNote) readNote(disk, files, done);
  else
    done(
      files.lastQuarantine > 0 ? new Corruption("the note that describes the quarantined data is missing") : undefined,
      undefined,
    );
}

/**
 * The quarantine note is missing or corrupt, but the names of quarantined files carry its number. A node that has
 * received data since needs no note. Any other must not be mistaken for a new node, so it is quarantined again.
 */
function examineWithoutNote(
  disk: DiskReader,
  files: Inventory,
  reason: string,
  keepsEntries: boolean,
  done: Callback<Finding>,
): void {
  const failed: Done = (error) => done(error, undefined);
  const note: QuarantineNote = { clusterId: undefined, reason, from: files.lastQuarantine };
  const inventory = withoutQuarantined(files, note);
  const condemn = (clusterId: ClusterId | undefined): void => {
    done(undefined, { files, inventory: files, note: undefined, verdict: { type: "damaged", reason, clusterId } });
  };
  const conclude = (verdict: Verdict): void => {
    if (files.lastQuarantine > 0 && hasBegun(verdict)) done(undefined, { files, inventory, note, verdict });
    else findCluster(disk, files, then(failed, condemn));
  };
  judge(disk, inventory, keepsEntries, then(failed, conclude));
}

/** Whether the node has received state from its cluster, or become a member, since its data was created. */
export function hasBegun(verdict: Verdict): boolean {
  return verdict.type === "sound" && verdict.replayed.stored.hasBegun(verdict.snapshot !== undefined);
}

/** Reads the cluster id from the log, for when the quarantine note is unreadable. */
function findCluster(disk: DiskReader, files: Inventory, done: Callback<ClusterId | undefined>): void {
  const replay = new LogReplay(disk, files, false);
  replay.run((error) => {
    if (error === undefined || error instanceof Corruption) done(undefined, replay.clusterId);
    else done(error, undefined);
  });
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

function judge(disk: DiskReader, inventory: Inventory, keepsEntries: boolean, done: Callback<Verdict>): void {
  const { segments, snapshots, watermarks } = inventory;
  if (segments.length + snapshots.length + watermarks.length === 0) return done(undefined, { type: "empty" });
  const replay = new LogReplay(disk, inventory, keepsEntries);
  const failed: Done = (error) => {
    if (error instanceof Corruption) {
      done(undefined, { type: "damaged", reason: error.message, clusterId: replay.clusterId });
    } else done(error, undefined);
  };
  replay.run(
    then(failed, (replayed) =>
      findSnapshot(
        disk,
        inventory,
        replayed.stored,
        then(failed, (snapshot) => {
          const lacking = whatLacks(replayed.stored, snapshot);
          if (lacking === undefined) done(undefined, { type: "sound", replayed, snapshot });
          else failed(new Corruption(lacking));
        }),
      ),
    ),
  );
}

/** The snapshot that the log refers to. Fails with `Corruption` unless it is intact. */
export function findSnapshot(
  disk: DiskReader,
  inventory: Inventory,
  stored: StoredState,
  done: Callback<StoredSnapshot | undefined>,
): void {
  const note = stored.facts.snapshot;
  if (note === undefined) return done(undefined, undefined);
  verifySnapshot(disk, note, inventory.bytesOf.get(snapshotName(note.number)), done);
}

/** What log and snapshot lack to form a complete state; `undefined` if nothing. */
export function whatLacks(stored: StoredState, snapshot: StoredSnapshot | undefined): string | undefined {
  const { base } = stored;
  if (base.seqno > (snapshot?.note.at.seqno ?? 0))
    return `the log begins after entry ${base.seqno}, and no snapshot covers the earlier entries`;
  const isReplaced = snapshot !== undefined && stored.isReplacedBy(snapshot.note.at);
  return stored.isComplete || isReplaced ? undefined : "segments that the log needs are missing";
}
