import type { DiskReader } from "../../kernel/storage/disk.ts";
import { Corruption } from "../../kernel/storage/errors.ts";
import { type Inventory, snapshotName } from "../../kernel/storage/names.ts";
import type { Metadata } from "../../kernel/storage/records.ts";
import { type StoredSnapshot, verifySnapshot } from "../../kernel/storage/snapshot-reader.ts";
import { catching, type Steps } from "../../kernel/storage/steps.ts";
import { type Fragment, readFragments } from "./fragments.ts";
import { findIntactSnapshots, type ViewstampOfState } from "./intact-snapshots.ts";
import { areDifferentIds, type Mentions, readMentions, type SnapshotMention } from "./mentions.ts";

/** A snapshot that matches a log record. */
export type RecordedSnapshot = StoredSnapshot & SnapshotMention;

export interface Remnants {
  readonly mentions: Mentions;
  readonly fragments: readonly Fragment[];
  readonly named: readonly RecordedSnapshot[];
  /** Other intact snapshots. No readable record refers to them, or the record describes a different file. */
  readonly whole: readonly StoredSnapshot[];
}

/** Fails only on an I/O error. */
export function* findRemnants(disk: DiskReader, inventory: Inventory, viewstampOf: ViewstampOfState): Steps<Remnants> {
  const mentions = yield* readMentions(disk, inventory);
  const named = yield* findNamedSnapshots(disk, inventory, mentions);
  const snapshots = inventory.snapshots.filter((number) => named.every(({ note }) => note.number !== number));
  const whole = yield* findIntactSnapshots(disk, { ...inventory, snapshots }, viewstampOf);
  return { mentions, named, whole, fragments: yield* readFragments(disk, inventory) };
}

/**
 * The snapshots that match their records, in log order. Most records refer to snapshots that were replaced since. Fails
 * only on an I/O error.
 */
export function* findNamedSnapshots(
  disk: DiskReader,
  { bytesOf }: Inventory,
  { snapshots }: Mentions,
): Steps<readonly RecordedSnapshot[]> {
  const found: RecordedSnapshot[] = [];
  // Each segment's checkpoint repeats the newest record.
  const namings = new Map(snapshots.map((naming) => [`${naming.note.number} ${naming.note.id}`, naming]));
  for (const { note, clusterId } of namings.values()) {
    const snapshot = yield* catching(Corruption, verifySnapshot(disk, note, bytesOf.get(snapshotName(note.number))));
    if (!(snapshot instanceof Corruption)) found.push({ ...snapshot, clusterId });
  }
  return found;
}

/** The newest snapshot that a log with this metadata may continue from. */
export function newestFor({ identity }: Metadata, named: readonly RecordedSnapshot[]): RecordedSnapshot | undefined {
  return named.findLast(({ clusterId }) => !areDifferentIds(clusterId, identity?.clusterId));
}

/**
 * The snapshots that a fragment may continue from, least trusted first. `undefined` stands for the start of the log.
 */
export function beginningsOf(remnants: Remnants, facts: Metadata): (StoredSnapshot | undefined)[] {
  const lone = remnants.whole.findLast((snapshot) => !isMentioned(remnants, snapshot));
  const named = newestFor(facts, remnants.named);
  return [...(lone === undefined ? [] : [lone]), undefined, ...(named === undefined ? [] : [named])];
}

/** Warnings for the operator, given that the recovery uses the snapshot `taken`. */
export function warningsOf(remnants: Remnants, taken: StoredSnapshot | undefined): string[] {
  const { clusters } = remnants.mentions;
  const mixed = `the log has files of several clusters (${[...clusters].join(", ")}). "viewstamp log dump DIR" shows what each file holds; move those of other nodes elsewhere`;
  const snapshots = remnants.whole.flatMap((snapshot) => {
    const { number, at } = snapshot.note;
    const name = snapshotName(number);
    if (snapshot === taken)
      return [
        `no readable log record refers to ${name}. If it was copied here from elsewhere, move it out of the directory`,
      ];
    if (!isMentioned(remnants, snapshot)) return [];
    return [
      `${name} was not used: it is an intact snapshot at ${at.vid}.${at.seqno}, but not the one that the log refers to. ` +
        "If the log was copied here from elsewhere, move the log out of the directory",
    ];
  });
  return clusters.size > 1 ? [mixed, ...snapshots] : snapshots;
}

function isMentioned({ mentions }: Remnants, { note }: StoredSnapshot): boolean {
  return mentions.snapshots.some((naming) => naming.note.number === note.number);
}
