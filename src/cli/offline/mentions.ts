/**
 * Collects what the intact records of a corrupt log refer to. A forced recovery must use no snapshot that they
 * contradict, and must not reuse any log index that they name.
 * @module
 */

import type { ClusterId, Incarnation } from "../../kernel/protocol/view.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { type Inventory, segmentName } from "../../kernel/storage/names.ts";
import type { LogRecord, SnapshotRef } from "../../kernel/storage/records.ts";
import type { Steps } from "../../kernel/storage/steps.ts";
import { type Piece, survey } from "./survey.ts";

export interface SnapshotMention {
  readonly note: SnapshotRef;
  /** The cluster of the segment that holds the record, if known. */
  readonly clusterId: ClusterId | undefined;
}

export interface Mentions {
  /** In log order. */
  readonly snapshots: readonly SnapshotMention[];
  /** There are several if a file was copied here from another cluster. */
  readonly clusters: ReadonlySet<ClusterId>;
  /** The highest seqno; 0 if there is none. */
  readonly highest: number;
}

/**
 * Whether both ids are known and differ. Logs of different clusters or nodes reuse viewstamps and offsets, so those
 * cannot be compared.
 */
export function areDifferentIds<Id extends ClusterId | Incarnation>(
  one: Id | undefined,
  other: Id | undefined,
): boolean {
  return one !== undefined && other !== undefined && one !== other;
}

/** Fails only on an I/O error. */
export function* readMentions(disk: DiskReader, { strays, segments, bytesOf }: Inventory): Steps<Mentions> {
  const notes = new MentionCollector();
  for (const name of [...strays, ...segments].map(segmentName)) {
    notes.beginFile();
    yield* survey(disk, { name, kind: "log", bytes: bytesOf.get(name) ?? 0 }, (piece) => notes.visit(piece));
  }
  return notes;
}

class MentionCollector implements Mentions {
  readonly snapshots: SnapshotMention[] = [];
  readonly clusters: Set<ClusterId> = new Set();
  highest = 0;
  #clusterId: ClusterId | undefined;

  beginFile(): void {
    this.#clusterId = undefined;
  }

  visit({ content }: Piece): void {
    if (content.type === "block") for (const record of content.records) this.#take(record);
    if (content.type !== "checkpoint") return;
    const { facts, base, spans } = content.checkpoint;
    this.#belongTo(facts.identity?.clusterId);
    if (facts.snapshot !== undefined) this.#name(facts.snapshot);
    this.#reach(spans.at(-1)?.lastSeqno ?? base.seqno);
  }

  #take(record: LogRecord): void {
    if (record.kind === "identity") this.#belongTo(record.clusterId);
    else if (record.kind === "snapshot") this.#name(record.note);
    else if (record.kind === "append") this.#reach(record.entries.at(-1)?.seqno ?? 0);
    else if (record.kind === "base") this.#reach(record.at.seqno);
  }

  #belongTo(clusterId: ClusterId | undefined): void {
    this.#clusterId = clusterId;
    if (clusterId !== undefined) this.clusters.add(clusterId);
  }

  #name(note: SnapshotRef): void {
    this.snapshots.push({ note, clusterId: this.#clusterId });
    this.#reach(note.at.seqno);
  }

  #reach(seqno: number): void {
    this.highest = Math.max(this.highest, seqno);
  }
}
