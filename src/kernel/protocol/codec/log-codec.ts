/**
 * Encodes and decodes the parts of a log that both the wire and the disk carry: positions (*viewstamps*), consecutive
 * entries, and the *spans* that say which view appended which entries.
 * @module
 */

import type { Entry } from "../entry.ts";
import type { Span } from "../messages.ts";
import type { Viewstamp } from "../view.ts";
import { badMessage, type Reader, type Writer } from "./bytes.ts";
import { MIN_ENTRY_BYTES, takeEntry } from "./entry-codec.ts";

export function writeViewstamp(writer: Writer, { vid, seqno }: Viewstamp): void {
  writer.varuint(vid);
  writer.varuint(seqno);
}

export function readViewstamp(reader: Reader): Viewstamp {
  return { vid: reader.varuint(), seqno: reader.varuint() };
}

/** Writes the count, then each entry's own bytes. */
export function writeEntries(writer: Writer, entries: readonly Entry[]): void {
  writer.varuint(entries.length);
  for (const entry of entries) writer.bytes(entry.bytes);
}

/** Reads entries, and checks that their indexes are consecutive and that their views and times never decrease. */
export function readEntries(reader: Reader): Entry[] {
  const entries: Entry[] = [];
  for (let left = reader.count(MIN_ENTRY_BYTES); left > 0; left--) {
    const entry = takeEntry(reader);
    const before = entries.at(-1);
    if (before !== undefined) mustFollow(before, entry);
    entries.push(entry);
  }
  return entries;
}

/** @throws {ViewstampError} `BadMessage` unless the entry can directly follow `before` */
export function mustFollow(before: Viewstamp & { readonly time?: number }, entry: Entry): void {
  const { vid, seqno, time } = entry;
  if (seqno !== before.seqno + 1) throw badMessage(`entry ${seqno} after ${before.seqno}`);
  if (vid < before.vid) throw badMessage(`entry ${seqno} of view ${vid} after one of view ${before.vid}`);
  if (time < (before.time ?? 0)) throw badMessage(`entry ${seqno} is earlier than the one before it`);
}

/** Spans are delta-encoded, so that a log of many short views stays far below the size of a frame. */
export function writeSpans(writer: Writer, base: Viewstamp, spans: readonly Span[]): void {
  writer.varuint(spans.length);
  let before: Span = { vid: base.vid, lastSeqno: base.seqno };
  for (const span of spans) {
    writer.varuint(span.vid - before.vid);
    writer.varuint(span.lastSeqno - before.lastSeqno);
    before = span;
  }
}

/** Checks that no span is empty and that the views increase. */
export function readSpans(reader: Reader, base: Viewstamp): Span[] {
  const spans: Span[] = [];
  let before: Span = { vid: base.vid, lastSeqno: base.seqno };
  for (let left = reader.count(2); left > 0; left--) {
    const vid = before.vid + reader.varuint();
    const lastSeqno = before.lastSeqno + reader.varuint();
    if (!Number.isSafeInteger(vid) || !Number.isSafeInteger(lastSeqno)) throw badMessage("a span beyond 2^53 - 1");
    if (lastSeqno === before.lastSeqno) throw badMessage(`an empty span of view ${vid}`);
    if (vid === before.vid && spans.length > 0) throw badMessage(`two spans of view ${vid}`);
    before = { vid, lastSeqno };
    spans.push(before);
  }
  return spans;
}
