/**
 * What the records of a damaged log speak of, wherever they stand: for a forced recovery, which must take nothing that they
 * contradict, and use no place again that they name.
 * @module
 */
import type { DiskReader, Got } from "./disk.ts";
import { type Inventory, segmentName } from "./names.ts";
import type { LogRecord, SnapshotNote } from "./records.ts";
import { inTurn, type Step } from "./steps.ts";
import { type Piece, survey } from "./survey.ts";

export interface Mentions {
  /** In the order of the log. */
  readonly snapshots: readonly SnapshotNote[];
  /** The highest seqno; 0 if there is none. */
  readonly highest: number;
}

/** An error is the disk's. */
export function readMentions(disk: DiskReader, { strays, segments, bytesOf }: Inventory, done: Got<Mentions>): void {
  const snapshots: SnapshotNote[] = [];
  let highest = 0;
  const reach = (seqno: number): void => {
    highest = Math.max(highest, seqno);
  };
  const name = (note: SnapshotNote): void => {
    snapshots.push(note);
    reach(note.at.seqno);
  };
  const take = (record: LogRecord): void => {
    if (record.kind === "snapshot") name(record.note);
    else if (record.kind === "append") reach(record.entries.at(-1)?.seqno ?? 0);
    else if (record.kind === "base") reach(record.at.seqno);
  };
  const visit = ({ content }: Piece): void => {
    if (content.type === "block") content.records.forEach(take);
    if (content.type !== "checkpoint") return;
    const { facts, base, runs } = content.checkpoint;
    if (facts.snapshot !== undefined) name(facts.snapshot);
    reach(runs.at(-1)?.lastSeqno ?? base.seqno);
  };
  const steps = [...strays, ...segments].map(segmentName).map(
    (file): Step =>
      (next) =>
        survey(disk, { name: file, kind: "log", bytes: bytesOf.get(file) ?? 0 }, visit, next),
  );
  inTurn(steps, (error) => done(error, error === undefined ? { snapshots, highest } : undefined));
}
