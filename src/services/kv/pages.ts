/**
 * Cuts a range of entries into pages.
 * @module
 */
import * as v from "valibot";
import { entryBytes, type KvEntry, type KvKept, type KvValue, unpacked } from "./values.ts";

/** Input of `list`. */
export interface KvList {
  /**
   * Lists the keys that begin with this.
   * @default all keys
   */
  readonly prefix?: string | undefined;
  /** Lists only keys after this one. Pass the `next` of the previous page. */
  readonly after?: string | undefined;
  /**
   * Asks for one page, of at most this many entries, from 1 to 1000. A page also ends at about 240 KiB.
   * @default all keys
   */
  readonly limit?: number | undefined;
}

/** The input of `list` with its defaults. */
export interface KvWanted {
  /** See `KvList`. */
  readonly prefix: string;
  /** See `KvList`. */
  readonly after?: string | undefined;
  /** See `KvList`. */
  readonly limit: number;
}

/** A page of `list`. Keys are ordered by UTF-16 code units. */
export interface KvPage {
  /** At most `limit` entries. */
  readonly entries: readonly KvEntry[];
  /** Present if there may be more, even on a short or empty page. Ask again with `after: next`. */
  readonly next?: string;
}

export const MAX_PAGE_ENTRIES: number = 1000;
export const PAGE_BYTES: number = 64 * 1024;
const MAX_LIST_BYTES = 240 * 1024;
/** The most that the names of an entry's fields, the lengths and the version take. */
const ENCODED_ENTRY_BYTES = 36;
const NOT_ASCII = /[\x80-\uffff]/;

/** Bounds the work for one page while many expired keys wait to be deleted. */
const MAX_HIDDEN = 10_000;

export const listSchema: v.GenericSchema<KvList, KvWanted> = v.strictObject({
  prefix: v.optional(v.string(), ""),
  after: v.optional(v.string()),
  limit: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_PAGE_ENTRIES)), 100),
});

/** Where a page ends. */
export interface PageSize {
  readonly maxBytes: number;
  bytesOf(key: string, value: KvValue): number;
}

const USUAL_SIZE: PageSize = { maxBytes: PAGE_BYTES, bytesOf: entryBytes };

/** A page that fills a reply, because round trips take most of a listing's time. A sixteenth is left for `next`. */
export function sizeToFill(maxReplyBytes: number = Infinity): PageSize {
  return { maxBytes: Math.min(MAX_LIST_BYTES, (maxReplyBytes * 15) / 16), bytesOf: mostEncodedBytes };
}

function mostEncodedBytes(key: string, value: KvValue): number {
  return ENCODED_ENTRY_BYTES + mostBytes(key) + mostBytes(value);
}

function mostBytes(value: KvValue): number {
  return typeof value === "string" && NOT_ASCII.test(value) ? 3 * value.length : value.length;
}

/** The first entry is taken whatever its size, so that a walk over large values ends. */
export function pageOf(
  range: Iterable<[string, KvKept]>,
  limit: number,
  isHidden?: (key: string) => boolean,
  { maxBytes, bytesOf }: PageSize = USUAL_SIZE,
): KvPage {
  const entries: KvEntry[] = [];
  let bytes = 0;
  let hidden = 0;
  let last = "";
  for (const [key, found] of range) {
    if (isHidden?.(key) === true) {
      if (++hidden === MAX_HIDDEN) return { entries, next: key };
      continue;
    }
    const { value, version } = unpacked(key, found);
    bytes += bytesOf(key, value);
    if (entries.length > 0 && (entries.length >= limit || bytes > maxBytes)) return { entries, next: last };
    entries.push({ key, value, version });
    last = key;
  }
  return { entries };
}
