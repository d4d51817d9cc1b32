/**
 * Stores the log's entries in memory. The log begins after `base`, and a snapshot covers everything earlier. The
 * entries of one view form a *span*. Two nodes exchange their spans to find where their logs diverge.
 *
 * Invariant: indexes are consecutive and views never decrease, so two logs that share a viewstamp are equal up to it.
 * @module
 */
import { LazyEntry } from "../../protocol/codec/lazy-entry.ts";
import type { Entry } from "../../protocol/entry.ts";
import { assert } from "../../protocol/errors.ts";
import type { Span } from "../../protocol/messages.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import { PagedList } from "../../util/paged-list.ts";
import { PACK_ENTRIES, PackedEntries } from "./packed-entries.ts";

interface OpenSpan {
  readonly vid: number;
  lastSeqno: number;
}

export class Log {
  #base: Viewstamp;
  /** A pack is stored at the index of each entry that it contains. */
  readonly #entries: PagedList<Entry | PackedEntries>;
  /** The entries through this seqno have been considered for packing. */
  #packedThrough = 0;
  /** Ascending by both `vid` and `lastSeqno`. Covers the entries after `base`. */
  #spans: OpenSpan[];

  /** Does not visit every entry, because a log can be very long. */
  constructor(base: Viewstamp, entries: readonly Entry[]) {
    this.#base = base;
    this.#entries = new PagedList<Entry | PackedEntries>(entries);
    this.#spans = spansOf(base, entries);
    const [first, last] = [entries[0]?.seqno ?? this.end + 1, entries.at(-1)?.seqno ?? this.end];
    assert(first === base.seqno + 1 && last === this.end, "a log's entries follow its base");
  }

  /** The viewstamp before the first entry. A snapshot covers everything through it. */
  get base(): Viewstamp {
    return this.#base;
  }

  /** The seqno of the last entry. */
  get end(): number {
    return this.#base.seqno + this.#entries.length;
  }

  get last(): Viewstamp {
    const entry = this.#find(this.end);
    return entry === undefined ? this.#base : { vid: entry.vid, seqno: entry.seqno };
  }

  get spans(): readonly Span[] {
    return this.#spans.map(({ vid, lastSeqno }) => ({ vid, lastSeqno }));
  }

  /** The view that created the entry at `seqno`, or `undefined` if the log does not contain it. */
  vidAt(seqno: number): number | undefined {
    if (seqno === this.#base.seqno) return this.#base.vid;
    return this.#find(seqno)?.vid;
  }

  viewstampAt(seqno: number): Viewstamp {
    const vid = this.vidAt(seqno);
    if (vid === undefined) assert(false, `the log holds index ${seqno}`);
    return { vid, seqno };
  }

  contains(at: Viewstamp): boolean {
    return this.vidAt(at.seqno) === at.vid;
  }

  entry(seqno: number): Entry {
    const entry = this.#find(seqno);
    if (entry === undefined) assert(false, `the log holds entry ${seqno}`);
    return entry;
  }

  #find(seqno: number): Entry | undefined {
    const stored = this.#entries.get(seqno - this.#base.seqno - 1);
    return stored instanceof PackedEntries ? stored.entry(seqno) : stored;
  }

  /** Stores executed entries through `seqno` compactly, one full pack at a time. The log's contents do not change. */
  packThrough(seqno: number): void {
    const first = Math.max(this.#packedThrough, this.#base.seqno) + 1;
    const last = first + PACK_ENTRIES - 1;
    if (last > seqno) return;
    this.#packedThrough = last;
    // Entries loaded at startup come first and are already compact. Packing them would decode them again.
    if (this.entry(last) instanceof LazyEntry) return;
    const encoded: Uint8Array[] = [];
    for (let at = first; at <= last; at++) encoded.push(this.entry(at).bytes);
    const pack = PackedEntries.of(first, encoded);
    if (pack !== undefined) for (let at = first; at <= last; at++) this.#entries.set(at - this.#base.seqno - 1, pack);
  }

  /**
   * Returns the entries from `seqno` on, up to `maxBytes` but at least one. An entry of `loneBytes` or more is returned
   * alone.
   */
  slice(seqno: number, maxBytes: number, loneBytes: number = Number.POSITIVE_INFINITY): Entry[] {
    const taken: Entry[] = [];
    let bytes = 0;
    for (let at = seqno, { end } = this; at <= end; at++) {
      const entry = this.#find(at) as Entry;
      const isLone = entry.bytes.length >= loneBytes;
      if (taken.length > 0 && (isLone || bytes + entry.bytes.length > maxBytes)) break;
      taken.push(entry);
      if (isLone) break;
      bytes += entry.bytes.length;
    }
    return taken;
  }

  append(entries: readonly Entry[]): void {
    let { end } = this;
    let span = this.#spans.at(-1);
    for (const entry of entries) {
      assert(entry.seqno === end + 1, "an entry follows the log's end");
      assert(span === undefined || span.vid <= entry.vid, "views never fall along a log");
      this.#entries.push(entry);
      end++;
      if (span?.vid === entry.vid) {
        span.lastSeqno = end;
      } else {
        span = { vid: entry.vid, lastSeqno: end };
        this.#spans.push(span);
      }
    }
  }

  /** Drops the entries beyond `seqno`. */
  truncate(seqno: number): void {
    assert(seqno >= this.#base.seqno, "what a snapshot covers is never dropped");
    this.#entries.keepFirst(seqno - this.#base.seqno);
    while ((this.#spans.at(-1)?.lastSeqno ?? 0) > seqno) {
      const span = this.#spans.pop() as Span;
      const before = this.#spans.at(-1)?.lastSeqno ?? this.#base.seqno;
      if (before < seqno) this.#spans.push({ vid: span.vid, lastSeqno: seqno });
    }
  }

  /** Drops the entries through `at`. If the log does not contain `at`, drops all of them. */
  startAfter(at: Viewstamp): void {
    const dropped = this.contains(at) ? at.seqno - this.#base.seqno : this.#entries.length;
    const retainsAny = dropped < this.#entries.length;
    this.#entries.dropFirst(dropped);
    this.#spans = retainsAny ? this.#spans.filter((span) => span.lastSeqno > at.seqno) : [];
    this.#base = at;
  }

  /**
   * The last viewstamp that this log shares with a log that has the given base and spans. Two logs that share a
   * viewstamp agree on everything before it. Only one primary appends in a view, so spans of the same view begin at the
   * same seqno.
   */
  lastCommon(base: Viewstamp, spans: readonly Span[]): Viewstamp | undefined {
    for (let index = spans.length - 1; index >= 0; index--) {
      const span = spans[index] as Span;
      const first = (spans[index - 1]?.lastSeqno ?? base.seqno) + 1;
      const own = this.#spans.findLast((candidate) => candidate.vid === span.vid);
      const seqno = Math.min(span.lastSeqno, own?.lastSeqno ?? 0);
      if (seqno >= first && this.vidAt(seqno) === span.vid) return { vid: span.vid, seqno };
      if (this.#base.vid === span.vid && this.#base.seqno >= first && this.#base.seqno <= span.lastSeqno) {
        return this.#base;
      }
    }
    return this.contains(base) ? base : undefined;
  }
}

/** Views never decrease along a log, so a binary search finds the end of each span. */
function spansOf(base: Viewstamp, entries: readonly Entry[]): OpenSpan[] {
  const spans: OpenSpan[] = [];
  for (let from = 0; from < entries.length;) {
    const { vid } = entries[from] as Entry;
    let end = entries.length;
    for (let low = from + 1; low < end;) {
      const middle = (low + end) >> 1;
      if ((entries[middle] as Entry).vid > vid) end = middle;
      else low = middle + 1;
    }
    spans.push({ vid, lastSeqno: base.seqno + end });
    from = end;
  }
  return spans;
}
