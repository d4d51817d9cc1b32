/**
 * Finds what is left in a corrupt data directory, and which parts belong together. A snapshot file does not name its
 * cluster; only the log record that refers to it does.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { DiskReader, Got } from "../storage/disk.ts";
import { Damage } from "../storage/faults.ts";
import { type Inventory, snapshotName } from "../storage/names.ts";
import type { Facts } from "../storage/records.ts";
import { type StoredSnapshot, verifySnapshot } from "../storage/snapshot-reader.ts";
import { inTurn, type Step, then } from "../storage/steps.ts";
import { areStrangers, type Mentions, type Naming, readMentions } from "./mentions.ts";
import { readStretches, type Stretch } from "./stretches.ts";
import { findWholeSnapshots, type PlaceOfState } from "./whole-snapshots.ts";

/** A snapshot that matches a log record. */
export type Named = StoredSnapshot & Naming;

export interface Remnants {
  readonly mentions: Mentions;
  readonly stretches: readonly Stretch[];
  readonly named: readonly Named[];
  /** Other intact snapshots. No readable record refers to them, or the record describes a different file. */
  readonly whole: readonly StoredSnapshot[];
}

/** Fails only on an I/O error. */
export function findRemnants(disk: DiskReader, inventory: Inventory, placeOf: PlaceOfState, done: Got<Remnants>): void {
  const failed: Done = (error) => done(error, undefined);
  const findRest = (mentions: Mentions, named: readonly Named[]): void => {
    const snapshots = inventory.snapshots.filter((number) => named.every(({ note }) => note.number !== number));
    const found = (whole: readonly StoredSnapshot[]): void =>
      readStretches(disk, inventory, (error, stretches) =>
        done(error, stretches && { mentions, stretches, named, whole }),
      );
    findWholeSnapshots(disk, { ...inventory, snapshots }, placeOf, then(failed, found));
  };
  const findNamed = (mentions: Mentions): void =>
    findNamedSnapshots(
      disk,
      inventory,
      mentions,
      then(failed, (named) => findRest(mentions, named)),
    );
  readMentions(disk, inventory, then(failed, findNamed));
}

/**
 * The snapshots that match their records, in log order. Most records refer to snapshots that were replaced since. Fails
 * only on an I/O error.
 */
export function findNamedSnapshots(
  disk: DiskReader,
  { bytesOf }: Inventory,
  { snapshots }: Mentions,
  done: Got<readonly Named[]>,
): void {
  const found: Named[] = [];
  // Each segment's checkpoint repeats the newest record.
  const namings = new Map(snapshots.map((naming) => [`${naming.note.number} ${naming.note.id}`, naming]));
  const there = [...namings.values()].filter(({ note }) => bytesOf.has(snapshotName(note.number)));
  const steps = there.map(
    ({ note, clusterId }): Step =>
      (next) =>
        verifySnapshot(disk, note, bytesOf.get(snapshotName(note.number)), (error, snapshot) => {
          if (snapshot !== undefined) found.push({ ...snapshot, clusterId });
          next(error instanceof Damage ? undefined : error);
        }),
  );
  inTurn(steps, (error) => done(error, error === undefined ? found : undefined));
}

/** The newest snapshot that a log with this metadata may continue from. */
export function newestFor({ identity }: Facts, named: readonly Named[]): Named | undefined {
  return named.findLast(({ clusterId }) => !areStrangers(clusterId, identity?.clusterId));
}

/**
 * The snapshots that a fragment may continue from, least trusted first. `undefined` stands for the start of the log.
 */
export function beginningsOf(remnants: Remnants, facts: Facts): (StoredSnapshot | undefined)[] {
  const lone = remnants.whole.findLast((snapshot) => !isSpokenOf(remnants, snapshot));
  const named = newestFor(facts, remnants.named);
  return [...(lone === undefined ? [] : [lone]), undefined, ...(named === undefined ? [] : [named])];
}

/** Warnings for the operator, given that the recovery uses the snapshot `taken`. */
export function doubtsOf(remnants: Remnants, taken: StoredSnapshot | undefined): string[] {
  const { clusters } = remnants.mentions;
  const mixed = `the log has files of several clusters (${[...clusters].join(", ")}). Remove the files that do not belong to this node`;
  const snapshots = remnants.whole.flatMap((snapshot) => {
    const { number, at } = snapshot.note;
    const name = snapshotName(number);
    if (snapshot === taken)
      return [`no readable log record refers to ${name}. If it was copied here from elsewhere, remove it`];
    if (!isSpokenOf(remnants, snapshot)) return [];
    return [
      `${name} was not used: it is an intact snapshot at ${at.vid}.${at.seqno}, but not the one that the log refers to. ` +
        "If the log was copied here from elsewhere, remove the log",
    ];
  });
  return clusters.size > 1 ? [mixed, ...snapshots] : snapshots;
}

function isSpokenOf({ mentions }: Remnants, { note }: StoredSnapshot): boolean {
  return mentions.snapshots.some((naming) => naming.note.number === note.number);
}
