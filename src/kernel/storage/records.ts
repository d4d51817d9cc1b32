/**
 * Encodes and decodes the records of the log file. Most come from the replication logic, such as entries, views and
 * Paxos votes. The storage adds its own, which refer to a snapshot or end a segment. Each record is a code followed by
 * its fields.
 * @module
 */
import * as v from "valibot";
import type { AcceptedValue, Ballot } from "../protocol/ballot.ts";
import { badMessage, Reader, Writer } from "../protocol/codec/bytes.ts";
import {
  readEntries,
  readSpans,
  readViewstamp,
  writeEntries,
  writeSpans,
  writeViewstamp,
} from "../protocol/codec/log-codec.ts";
import { readValue, writeValue } from "../protocol/codec/values.ts";
import { accepted, ballot, versions, view } from "../protocol/codec/view-schemas.ts";
import {
  clusterId,
  count,
  id,
  incarnation,
  parse,
  positive,
  type Schema,
  viewstamp,
} from "../protocol/codec/wire-schemas.ts";
import type { Span } from "../protocol/messages.ts";
import type { DurableMachines, StorageRecord } from "../protocol/storage.ts";
import type { ClusterId, Incarnation, View, Viewstamp } from "../protocol/view.ts";

/** Refers to the newest snapshot: the file with this number and id contains the state at `at`. */
export interface SnapshotRef {
  readonly number: number;
  readonly id: string;
  readonly at: Viewstamp;
  readonly chunks: number;
  readonly bytes: number;
}

export type LogRecord =
  | StorageRecord
  | { readonly kind: "snapshot"; readonly note: SnapshotRef }
  /** The last record of a segment. It proves that segment `next` was durable. */
  | { readonly kind: "seal"; readonly next: number };

/** What a node stores besides its log entries. */
export interface Metadata {
  readonly identity: { readonly incarnation: Incarnation; readonly clusterId: ClusterId | undefined } | undefined;
  readonly machines: DurableMachines | undefined;
  readonly view: View | undefined;
  readonly promised: { readonly instance: number; readonly ballot: Ballot } | undefined;
  readonly accepted: { readonly instance: number; readonly accepted: AcceptedValue } | undefined;
  readonly level: { readonly vid: number; readonly through: Viewstamp } | undefined;
  readonly snapshot: SnapshotRef | undefined;
}

/** The first block of a segment: the state after all earlier segments, and the previous segment's length. */
export interface Checkpoint {
  readonly previousBytes: number;
  readonly facts: Metadata;
  readonly base: Viewstamp;
  readonly spans: readonly Span[];
  /** The segment's own number, so that a renamed file is detected. Format 1 does not have it. */
  readonly number: number | undefined;
}

const identity = v.strictObject({ incarnation, clusterId: v.undefinedable(clusterId) });
const outcome = v.strictObject({ seqno: positive, isMigrated: v.boolean() });
const machines = v.strictObject({
  origin: versions,
  promised: versions,
  outcomes: v.exactOptional(v.array(outcome)),
});
const promised = v.strictObject({ instance: positive, ballot });
const acceptedIn = v.strictObject({ instance: positive, accepted });
const level = v.strictObject({ vid: count, through: viewstamp });
const snapshotNote: Schema<SnapshotRef> = v.strictObject({
  number: positive,
  id,
  at: viewstamp,
  chunks: count,
  bytes: positive,
});
const facts: Schema<Metadata> = v.strictObject({
  identity: v.undefinedable(identity),
  machines: v.undefinedable(machines),
  view: v.undefinedable(view),
  promised: v.undefinedable(promised),
  accepted: v.undefinedable(acceptedIn),
  level: v.undefinedable(level),
  snapshot: v.undefinedable(snapshotNote),
});

const CODES: Readonly<Record<LogRecord["kind"], number>> = {
  identity: 1,
  view: 2,
  promised: 3,
  accepted: 4,
  level: 5,
  append: 6,
  truncate: 7,
  base: 8,
  snapshot: 9,
  seal: 10,
  machines: 11,
};

export function writeRecord(writer: Writer, record: LogRecord): void {
  writer.u8(CODES[record.kind]);
  if (record.kind === "append") writeEntries(writer, record.entries);
  else if (record.kind === "truncate") writer.varuint(record.seqno);
  else if (record.kind === "base") writeViewstamp(writer, record.at);
  else if (record.kind === "seal") writer.varuint(record.next);
  else {
    const { kind: _, ...fields } = record;
    writeValue(writer, fields);
  }
}

/** The records of a block, one by one. @throws {ViewstampError} `BadMessage` */
export function* readRecords(content: Uint8Array): Generator<LogRecord> {
  const reader = new Reader(content);
  while (reader.left > 0) yield readRecord(reader);
}

function readRecord(reader: Reader): LogRecord {
  const code = reader.u8();
  switch (code) {
    case CODES.append:
      return { kind: "append", entries: readEntries(reader) };
    case CODES.truncate:
      return { kind: "truncate", seqno: reader.varuint() };
    case CODES.base:
      return { kind: "base", at: readViewstamp(reader) };
    case CODES.seal:
      return { kind: "seal", next: reader.varuint() };
    case CODES.identity:
      return { kind: "identity", ...parse(identity, readValue(reader), "identity") };
    case CODES.machines:
      return { kind: "machines", ...parse(machines, readValue(reader), "machines") };
    case CODES.view:
      return { kind: "view", ...parse(v.strictObject({ view }), readValue(reader), "view") };
    case CODES.promised:
      return { kind: "promised", ...parse(promised, readValue(reader), "promised") };
    case CODES.accepted:
      return { kind: "accepted", ...parse(acceptedIn, readValue(reader), "accepted") };
    case CODES.level:
      return { kind: "level", ...parse(level, readValue(reader), "level") };
    case CODES.snapshot:
      return { kind: "snapshot", ...parse(v.strictObject({ note: snapshotNote }), readValue(reader), "snapshot") };
    default:
      throw badMessage(`unknown record type ${code}`);
  }
}

export function encodeCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const writer = new Writer();
  writer.varuint(checkpoint.previousBytes);
  writeValue(writer, checkpoint.facts);
  writeViewstamp(writer, checkpoint.base);
  writeSpans(writer, checkpoint.base, checkpoint.spans);
  if (checkpoint.number !== undefined) writer.varuint(checkpoint.number);
  return writer.finish();
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeCheckpoint(content: Uint8Array): Checkpoint {
  const reader = new Reader(content);
  const previousBytes = reader.varuint();
  const read = parse(facts, readValue(reader), "checkpoint");
  const base = readViewstamp(reader);
  const spans = readSpans(reader, base);
  const number = reader.left > 0 ? reader.varuint() : undefined;
  reader.finish();
  return { previousBytes, facts: read, base, spans, number };
}
