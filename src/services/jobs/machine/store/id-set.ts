/**
 * A set of hashed ids, each with the date at which its job ended. It is cut into pages by hash. A page is replaced and
 * never changed, so a snapshot can share it. Snapshots hold the pages as they are, so all replicas have the same cuts.
 * @module
 */
import { Reader, Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import { HASH_END, hashId, type IdHash } from "./id-hash.ts";

const PAGE_IDS = 128;
const JOINED_IDS = (PAGE_IDS * 3) / 4;
/** The two parts of the hash, and the date. */
const WIDTH = 3;
const DATE = 2;
const ID_BYTES = WIDTH * Float64Array.BYTES_PER_ELEMENT;
/** An upper bound on a page's objects and index entries. */
const PAGE_MEMORY = 560;

interface Page {
  /** The page has the hashes whose high part is at most this, and above that of the previous page. */
  readonly bound: number;
  /** The earliest date, or `Infinity` in an empty page. */
  readonly oldest: number;
  /** Sorted by the high part of the hash. */
  readonly numbers: Float64Array;
}

export type StoredPage = readonly [bound: number, numbers: Uint8Array];

export class IdSet {
  readonly key: string;
  size = 0;
  readonly #pages: VersionedMap<number, Page> = new VersionedMap();
  /** The bound of each page. The keys are separate objects, because the map may retain a deleted key. */
  readonly #byAge: VersionedMap<Omit<Page, "numbers">, number> = new VersionedMap((a, b) =>
    a.oldest === b.oldest ? a.bound - b.bound : a.oldest - b.oldest,
  );

  /** `key` is that of `hashId`. */
  constructor(key: string) {
    this.key = key;
  }

  get bytes(): number {
    return this.outsideBytes + this.#pages.size * PAGE_MEMORY;
  }

  get outsideBytes(): number {
    return this.size * ID_BYTES;
  }

  /** The earliest date, or `Infinity`. */
  get oldest(): number {
    return firstEntry(this.#byAge)?.[0].oldest ?? Infinity;
  }

  dateOf(id: string): number | undefined {
    const [page, at, isFound] = this.#seek(hashId(this.key, id));
    return isFound ? page.numbers[at + DATE] : undefined;
  }

  set(id: string, date: number): void {
    const hash = hashId(this.key, id);
    const [page, at, isFound] = this.#seek(hash);
    const numbers = spliced(page.numbers, at, isFound ? WIDTH : 0, [...hash, date]);
    this.#remove(page);
    let cut = numbers.length > PAGE_IDS * WIDTH ? (PAGE_IDS / 2) * WIDTH : 0;
    while (cut > 0 && numbers[cut] === numbers[cut - WIDTH]) cut -= WIDTH;
    if (cut > 0) this.#insert(numbers[cut - WIDTH]!, numbers.slice(0, cut));
    this.#insert(page.bound, cut > 0 ? numbers.slice(cut) : numbers);
  }

  delete(id: string): void {
    const [page, at, isFound] = this.#seek(hashId(this.key, id));
    if (isFound) this.#shrink(page, spliced(page.numbers, at, WIDTH, []));
  }

  /** Deletes the oldest id, and the others of its page that ended by the date `through`. The set must not be empty. */
  deleteOldest(through: number): void {
    const page = this.#pages.get(firstEntry(this.#byAge)![1])!;
    const { numbers, oldest } = page;
    let first = 0;
    while (numbers[first + DATE] !== oldest) first += WIDTH;
    const kept = new Float64Array(numbers.length - WIDTH);
    let length = 0;
    for (let at = 0; at < numbers.length; at += WIDTH)
      if (at !== first && numbers[at + DATE]! > through)
        for (let part = 0; part < WIDTH; part++) kept[length++] = numbers[at + part]!;
    this.#shrink(page, length === kept.length ? kept : kept.slice(0, length));
  }

  /** The pages as they are now. */
  snapshot(): Iterable<StoredPage> {
    return storedPages(this.#pages.snapshot());
  }

  restore([bound, bytes]: StoredPage): void {
    const reader = new Reader(bytes);
    const numbers = new Float64Array(bytes.length / Float64Array.BYTES_PER_ELEMENT);
    for (let at = 0; at < numbers.length; at++) numbers[at] = reader.f64();
    this.#insert(bound, numbers);
  }

  /** The page of a hash, and its place there. */
  #seek([high, low]: IdHash): [page: Page, at: number, isFound: boolean] {
    const page = firstEntry(this.#pages, high)?.[1] ?? pageOf(HASH_END, new Float64Array(0));
    const { numbers } = page;
    let at = 0;
    while (at < numbers.length && (numbers[at]! < high || (numbers[at] === high && numbers[at + 1] !== low)))
      at += WIDTH;
    return [page, at, numbers[at] === high];
  }

  #shrink(page: Page, numbers: Float64Array): void {
    const next = firstEntry(this.#pages, page.bound + 1)?.[1];
    this.#remove(page);
    if (next === undefined || (numbers.length > 0 && numbers.length + next.numbers.length > JOINED_IDS * WIDTH))
      return this.#insert(page.bound, numbers);
    this.#remove(next);
    this.#insert(next.bound, spliced(next.numbers, 0, 0, numbers));
  }

  #insert(bound: number, numbers: Float64Array): void {
    const page = pageOf(bound, numbers);
    this.#pages.set(bound, page);
    this.#byAge.set({ bound, oldest: page.oldest }, bound);
    this.size += numbers.length / WIDTH;
  }

  #remove(page: Page): void {
    this.#pages.delete(page.bound);
    this.#byAge.delete(page);
    this.size -= page.numbers.length / WIDTH;
  }
}

function pageOf(bound: number, numbers: Float64Array): Page {
  let oldest = Infinity;
  for (let at = DATE; at < numbers.length; at += WIDTH) if (numbers[at]! < oldest) oldest = numbers[at]!;
  return { bound, oldest, numbers };
}

function spliced(numbers: Float64Array, at: number, deleted: number, added: ArrayLike<number>): Float64Array {
  const copy = new Float64Array(numbers.length - deleted + added.length);
  copy.set(numbers.subarray(0, at));
  copy.set(added, at);
  copy.set(numbers.subarray(at + deleted), at + added.length);
  return copy;
}

function* storedPages(pages: Iterable<readonly [number, Page]>): Generator<StoredPage> {
  const writer = new Writer();
  for (const [bound, { numbers }] of pages) {
    writer.reset();
    for (const number of numbers) writer.f64(number);
    yield [bound, writer.finish()];
  }
}
