/**
 * Reads a corrupt log as intact fragments, for a forced recovery. Segments keep entries longer than the log needs them.
 * So a fragment after the corruption may still continue from the snapshot, and one before it from the start of the log.
 * @module
 */

import type { Entry } from "../../kernel/protocol/entry.ts";
import { ORIGIN, sameViewstamp, type Viewstamp } from "../../kernel/protocol/view.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { Contradiction, tryDecoding } from "../../kernel/storage/errors.ts";
import { LogShape } from "../../kernel/storage/log-shape.ts";
import { type Inventory, segmentName } from "../../kernel/storage/names.ts";
import type { Checkpoint, LogRecord, Metadata } from "../../kernel/storage/records.ts";
import { readSegmentHead } from "../../kernel/storage/segment.ts";
import { ignoringFailure, type Steps } from "../../kernel/storage/steps.ts";
import { StoredState } from "../../kernel/storage/stored-state.ts";
import { areDifferentIds } from "./mentions.ts";
import { type Piece, survey } from "./survey.ts";

/** Where a fragment begins. After corrupt bytes, `start` is unknown. */
interface Beginning {
  readonly facts: Metadata | undefined;
  readonly start: Viewstamp | undefined;
  /** The log before `start`, whose entries are not here. */
  readonly shape?: LogShape;
}

export class Fragment {
  /** The metadata of the whole log up to here. Corrupt bytes may hide newer records. */
  #known: StoredState;
  #entries: Entry[] = [];
  /** The viewstamp that the entries follow, if known. */
  #start: Viewstamp | undefined;
  #shape: LogShape | undefined;

  constructor({ facts, start, shape }: Beginning) {
    this.#known = knowing(facts);
    this.#start = start;
    this.#shape = shape;
  }

  get facts(): Metadata {
    return this.#known.facts;
  }

  /** The last viewstamp, if known. */
  get end(): Viewstamp | undefined {
    return this.#entries.at(-1) ?? this.#start;
  }

  /** A segment's checkpoint has all metadata up to that point, including records that corruption hides. */
  learn(facts: Metadata): void {
    this.#known = knowing(facts);
  }

  /** The entries after `at`, or `undefined` if this fragment cannot continue from `at`. */
  after(at: Viewstamp): readonly Entry[] | undefined {
    const isNext = this.#mayFollow(at) && this.#entries[0]?.seqno === at.seqno + 1;
    if (isNext || (this.#start !== undefined && sameViewstamp(at, this.#start))) return this.#entries;
    return this.#has(at) ? this.#entries.filter(({ seqno }) => seqno > at.seqno) : undefined;
  }

  /** @throws {Contradiction} if the record cannot follow those before it */
  apply(record: LogRecord): void {
    if (record.kind === "append") for (const entry of record.entries) this.#append(entry);
    else if (record.kind === "truncate") this.#truncate(record.seqno);
    else if (record.kind === "base") this.#rebase(record.at);
    else this.#known.apply(record);
  }

  #append(entry: Entry): void {
    const last = this.#entries.at(-1) ?? this.#start;
    if (last !== undefined && entry.seqno !== last.seqno + 1)
      throw new Contradiction(`entry ${entry.seqno} is out of sequence`);
    if (last === undefined && entry.seqno === 1) this.#start = ORIGIN;
    this.#entries.push(entry);
  }

  #truncate(seqno: number): void {
    const before = this.#start?.seqno ?? (this.#entries[0]?.seqno ?? 0) - 1;
    if (seqno >= before) this.#entries.length = Math.min(this.#entries.length, seqno - before);
    else this.#begin(undefined);
  }

  /** Keeps the entries if the log contains `at`; otherwise drops them all. */
  #rebase(at: Viewstamp): void {
    const isNew = this.#start === undefined && this.#entries.length === 0;
    const isBefore = this.#shape?.contains(at) === true || this.#mayFollow(at);
    if (isNew || isBefore || this.#has(at) || (this.#start !== undefined && sameViewstamp(at, this.#start))) return;
    this.#begin(at);
  }

  /** Whether `at` may lie in the corrupt bytes before this fragment. */
  #mayFollow({ vid, seqno }: Viewstamp): boolean {
    const [first] = this.#entries;
    return this.#start === undefined && first !== undefined && seqno < first.seqno && vid <= first.vid;
  }

  #begin(start: Viewstamp | undefined): void {
    this.#entries = [];
    this.#start = start;
    this.#shape = undefined;
  }

  #has({ vid, seqno }: Viewstamp): boolean {
    const [first] = this.#entries;
    return first !== undefined && this.#entries[seqno - first.seqno]?.vid === vid;
  }
}

function knowing(facts: Metadata | undefined): StoredState {
  return new StoredState(facts && { previousBytes: 0, facts, base: ORIGIN, spans: [], number: undefined });
}

/** The fragments of all segments in order, including those before a missing segment. Fails only on an I/O error. */
export function* readFragments(disk: DiskReader, { strays, segments, bytesOf }: Inventory): Steps<readonly Fragment[]> {
  const fragments: Fragment[] = [];
  let isIntact = false;
  const begin = (beginning: Beginning): void => {
    fragments.push(new Fragment(beginning));
    isIntact = true;
  };
  const isForeign = ({ identity }: Metadata): boolean =>
    areDifferentIds(identity?.clusterId, fragments.at(-1)?.facts.identity?.clusterId);
  const goesOn = ({ facts, previousBytes }: Checkpoint): boolean =>
    previousBytes > 0 &&
    !isForeign(facts) &&
    !areDifferentIds(facts.identity?.incarnation, fragments.at(-1)?.facts.identity?.incarnation);
  const take = (records: readonly LogRecord[]): true => {
    if (!isIntact) begin({ facts: fragments.at(-1)?.facts, start: undefined });
    for (const record of records) fragments.at(-1)!.apply(record);
    return true;
  };
  const visit = ({ content }: Piece): void => {
    if (content.type === "checkpoint") {
      const { facts, base, spans } = content.checkpoint;
      const shape = new LogShape(base, spans);
      const end = isIntact && !isForeign(facts) ? fragments.at(-1)!.end : undefined;
      // A segment that was cleanly truncated shows only in that the next checkpoint does not match its end.
      if (end !== undefined && sameViewstamp(end, shape.end)) fragments.at(-1)!.learn(facts);
      else begin({ facts, start: shape.end, shape });
    } else if (content.type !== "block" || !tryDecoding(() => take(content.records))) isIntact = false;
  };
  const bytesIn = (number: number): number => bytesOf.get(segmentName(number)) ?? 0;
  const numbers = [...strays, ...segments];
  for (const [index, number] of numbers.entries()) {
    if (numbers[index - 1] !== number - 1) isIntact = false;
    const follower = yield* ignoringFailure(readSegmentHead(disk, number + 1, bytesIn(number + 1)));
    yield* survey(disk, { name: segmentName(number), kind: "log", bytes: bytesIn(number) }, (piece) => {
      // Bytes beyond the length that the next checkpoint records are ignored.
      const isFollowed = follower !== undefined && goesOn(follower.checkpoint);
      const limit = isFollowed ? follower.checkpoint.previousBytes : Number.POSITIVE_INFINITY;
      if (piece.offset + piece.bytes <= limit) visit(piece);
      else if (piece.offset < limit) isIntact = false;
    });
  }
  return fragments;
}
