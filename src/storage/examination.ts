/**
 * Judges a data directory without changing it. Recovery acts on the verdict and the offline tools report it, so the two
 * always agree.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { ClusterId } from "../protocol/view.ts";
import type { DiskReader, Got } from "./disk.ts";
import { Damage } from "./faults.ts";
import { type Inventory, snapshotName, takeInventory } from "./names.ts";
import type { Remembered } from "./remembered.ts";
import { Replay, type Replayed } from "./replay.ts";
import { type Note, readNote } from "./set-aside.ts";
import { type StoredSnapshot, verifySnapshot } from "./snapshot-reader.ts";
import { then } from "./steps.ts";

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
  readonly note: Note | undefined;
  readonly verdict: Verdict;
}

export interface ExamineOptions {
  /** If false, a log of any length takes little memory. */
  readonly keepsEntries: boolean;
}

/** Fails on an I/O error, or if a later release wrote the data. */
export function examine(disk: DiskReader, { keepsEntries }: ExamineOptions, done: Got<Finding>): void {
  const failed: Done = (error) => done(error, undefined);
  disk.list(
    then(failed, (list) => {
      const files = takeInventory(list);
      findNote(disk, files, (error, note) => {
        const inventory = note === undefined ? files : withoutAside(files, note);
        const conclude = (verdict: Verdict): void => done(undefined, { files, inventory, note, verdict });
        if (error instanceof Damage) examineWithoutNote(disk, files, error.message, keepsEntries, done);
        else if (error !== undefined) failed(error);
        else judge(disk, inventory, keepsEntries, then(failed, conclude));
      });
    }),
  );
}

function findNote(disk: DiskReader, files: Inventory, done: Got<Note>): void {
  if (files.hasNote) readNote(disk, files, done);
  else
    done(
      files.lastAside > 0 ? new Damage("the note that describes the quarantined data is missing") : undefined,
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
  done: Got<Finding>,
): void {
  const failed: Done = (error) => done(error, undefined);
  const note: Note = { clusterId: undefined, reason, from: files.lastAside };
  const inventory = withoutAside(files, note);
  const condemn = (clusterId: ClusterId | undefined): void => {
    done(undefined, { files, inventory: files, note: undefined, verdict: { type: "damaged", reason, clusterId } });
  };
  const conclude = (verdict: Verdict): void => {
    if (files.lastAside > 0 && hasBegun(verdict)) done(undefined, { files, inventory, note, verdict });
    else findCluster(disk, files, then(failed, condemn));
  };
  judge(disk, inventory, keepsEntries, then(failed, conclude));
}

/** Whether the node has received state from its cluster, or become a member, since its data was created. */
export function hasBegun(verdict: Verdict): boolean {
  return verdict.type === "sound" && verdict.replayed.remembered.hasBegun(verdict.snapshot !== undefined);
}

/** Reads the cluster id from the log, for when the quarantine note is unreadable. */
function findCluster(disk: DiskReader, files: Inventory, done: Got<ClusterId | undefined>): void {
  const replay = new Replay(disk, files, false);
  replay.run((error) => {
    if (error === undefined || error instanceof Damage) done(undefined, replay.clusterId);
    else done(error, undefined);
  });
}

/** An interrupted quarantine leaves files under their old names, so they are filtered by number. */
function withoutAside(files: Inventory, { from }: Note): Inventory {
  return {
    ...files,
    segments: files.segments.filter((number) => number >= from),
    strays: files.strays.filter((number) => number >= from),
    snapshots: files.snapshots.filter((number) => number >= from),
    marks: files.marks.filter((number) => number >= from),
  };
}

function judge(disk: DiskReader, inventory: Inventory, keepsEntries: boolean, done: Got<Verdict>): void {
  const { segments, snapshots, marks } = inventory;
  if (segments.length + snapshots.length + marks.length === 0) return done(undefined, { type: "empty" });
  const replay = new Replay(disk, inventory, keepsEntries);
  const failed: Done = (error) => {
    if (error instanceof Damage) {
      done(undefined, { type: "damaged", reason: error.message, clusterId: replay.clusterId });
    } else done(error, undefined);
  };
  replay.run(
    then(failed, (replayed) =>
      findSnapshot(
        disk,
        inventory,
        replayed.remembered,
        then(failed, (snapshot) => {
          const lacking = whatLacks(replayed.remembered, snapshot);
          if (lacking === undefined) done(undefined, { type: "sound", replayed, snapshot });
          else failed(new Damage(lacking));
        }),
      ),
    ),
  );
}

/** The snapshot that the log refers to. Fails with `Corruption` unless it is intact. */
export function findSnapshot(
  disk: DiskReader,
  inventory: Inventory,
  remembered: Remembered,
  done: Got<StoredSnapshot | undefined>,
): void {
  const note = remembered.facts.snapshot;
  if (note === undefined) return done(undefined, undefined);
  verifySnapshot(disk, note, inventory.bytesOf.get(snapshotName(note.number)), done);
}

/** What log and snapshot lack to form a complete state; `undefined` if nothing. */
export function whatLacks(remembered: Remembered, snapshot: StoredSnapshot | undefined): string | undefined {
  const { base } = remembered;
  if (base.seqno > (snapshot?.note.at.seqno ?? 0))
    return `the log begins after entry ${base.seqno}, and no snapshot covers the earlier entries`;
  const isReplaced = snapshot !== undefined && remembered.isReplacedBy(snapshot.note.at);
  return remembered.isComplete || isReplaced ? undefined : "segments that the log needs are missing";
}
