/**
 * Fails a command whose handler changes a table's row and forgets to store it (docs/internals/machines.md#tables). A
 * table returns copies of its rows, so without this check the change would be silently lost.
 *
 * The check retains the first copies, and compares them with the stored bytes when the handler returns. Retaining a
 * whole large table would exhaust the heap. So later copies are proxies, and each is retained only for a while after a
 * write to it.
 * @module
 */

import type { RowObserver } from "../handlers/running-handler.ts";
import { isObject } from "../plain/data.ts";
import type { Key, Packed } from "../tables/rows.ts";
import { addParts, hasOwnChange, idOf, isStored, refuseLoss } from "./lost-changes.ts";
import { behindTraps, RowTraps, type TrapListener, trapsOf } from "./row-traps.ts";

/**
 * Copies up to this total size are ordinary objects, which are retained and compared at the end. Later copies are
 * proxies. These limits decide whether a command fails, so changing one needs a new feature level.
 */
const RETAINED_BYTES = 2 << 20;
const COPY_BYTES = 64;
/** A touched copy is compared and released once the handler has touched at least this many bytes of further rows. */
const TOUCHED_BYTES = 1 << 20;
/** A stored object is watched until the handler has stored at least this many bytes of further objects. */
const STORED_BYTES = 1 << 20;

/** Beyond this many keys, those in the middle are forgotten. */
const MAX_READ_KEYS = 1 << 16;

/** The keys that a handler has read from a table. The set is built lazily, because most handlers never need it. */
class ReadKeys {
  readonly #unindexed: Key[] = [];
  #ids: Set<unknown> | undefined;

  add(key: Key): void {
    if (this.#unindexed.push(key) > MAX_READ_KEYS) this.#unindexed.splice(MAX_READ_KEYS / 4, MAX_READ_KEYS / 2);
  }

  has(key: Key): boolean {
    if (this.#unindexed.at(-1) === key) return true;
    if (this.#ids === undefined || this.#ids.size > MAX_READ_KEYS) this.#ids = new Set();
    for (const read of this.#unindexed) this.#ids.add(idOf(read));
    this.#unindexed.length = 0;
    return this.#ids.has(idOf(key));
  }
}

/** What a handler has done to one table. */
class TableUse {
  /** `undefined` until the first read. Earlier writes are not recorded, because they can affect no copy. */
  readKeys: ReadKeys | undefined;
  /** The time of each key's last write. A write *settles* all earlier copies of its row: they need no check. */
  readonly writtenAt: Map<unknown, number> = new Map();
  clearedAt = 0;
  /** For each key, how many released copies have a change that is not stored. */
  unstored: Map<unknown, number> | undefined;
}

/** A handler's copy of a row: an object that it has read, or that it has stored under a key that it has read. */
class Copy implements TrapListener {
  readonly #touched: TouchedCopies;
  readonly table: TableUse;
  readonly key: Key;
  /** The object that the handler has. */
  row: object;
  /** The decoded row without its proxy. */
  decoded: object | undefined;
  traps: RowTraps<Copy> | undefined;
  /** The bytes that the copy had when it was read, or last stored under any key. */
  stored: Packed;
  /** The logical time of that read or write, which counts the handler's reads and writes. */
  at: number;
  wasStored = false;
  /** The generation of `TouchedCopies` that contains it; 0 if none does. */
  generation = 0;
  /** Whether `table.unstored` counts it. */
  isCounted = false;

  constructor(touched: TouchedCopies, table: TableUse, key: Key, row: object, stored: Packed, at: number) {
    this.#touched = touched;
    this.table = table;
    this.key = key;
    this.row = row;
    this.stored = stored;
    this.at = at;
  }

  get isSettled(): boolean {
    const { clearedAt, writtenAt } = this.table;
    return clearedAt > this.at || (writtenAt.size > 0 && (writtenAt.get(idOf(this.key)) ?? 0) > this.at);
  }

  get isChanged(): boolean {
    return !isStored({ row: this.decoded ?? behindTraps(this.row), stored: this.stored });
  }

  touch(): void {
    this.uncount();
    this.#touched.add(this);
  }

  count(): void {
    this.isCounted = true;
    this.#addToCount(1);
  }

  uncount(): void {
    if (this.isCounted && !this.isSettled) this.#addToCount(-1);
    this.isCounted = false;
  }

  #addToCount(change: number): void {
    const unstored = (this.table.unstored ??= new Map());
    const id = idOf(this.key);
    const count = (unstored.get(id) ?? 0) + change;
    if (count > 0) unstored.set(id, count);
    else unstored.delete(id);
  }
}

/** The proxied copies that may have changed, in two generations, so that the older ones can be released. */
class TouchedCopies {
  #older: Copy[] = [];
  #recent: Copy[] = [];
  #recentBytes = 0;
  #newestBytes = 0;
  /** The number of the recent generation. */
  #generation = 2;
  /** Comparing a copy reads its byte arrays, which must not count as a touch. */
  #isComparing = false;

  add(copy: Copy): void {
    if (this.#isComparing || copy.generation === this.#generation) return;
    copy.generation = this.#generation;
    this.#recent.push(copy);
    this.#newestBytes = COPY_BYTES + copy.stored.length;
    this.#recentBytes += this.#newestBytes;
  }

  /** The copy needs no comparison until it is touched again. */
  remove(copy: Copy): void {
    copy.generation = 0;
    // Usually the copy is the newest entry, so it can be removed and garbage-collected at once.
    if (this.#recent.at(-1) !== copy) return;
    this.#recent.pop();
    this.#recentBytes -= this.#newestBytes;
    this.#newestBytes = 0;
  }

  get isFull(): boolean {
    return this.#recentBytes >= TOUCHED_BYTES;
  }

  /** Releases the older generation, and counts its copies that have lost a change so far. */
  releaseOlder(isLost: (copy: Copy) => boolean): void {
    this.#isComparing = true;
    for (const copy of this.#older) {
      if (copy.generation !== this.#generation - 1) continue;
      copy.generation = 0;
      if (isLost(copy)) copy.count();
    }
    this.#isComparing = false;
    this.#older = this.#recent;
    this.#recent = [];
    this.#recentBytes = 0;
    this.#generation++;
  }

  releaseAll(isLost: (copy: Copy) => boolean): void {
    while (this.#older.length + this.#recent.length > 0) this.releaseOlder(isLost);
  }
}

/**
 * Stored objects that are not proxies, usually because the handler created them, in two generations. Only an object's
 * last write counts, because a loop may reuse one object for every row.
 */
class StoredObjects {
  #older: Map<object, Copy> | undefined;
  #recent: Map<object, Copy> | undefined;
  #recentBytes = 0;

  add(copy: Copy): void {
    if (this.#recentBytes >= STORED_BYTES) {
      this.#older = this.#recent;
      this.#recent = undefined;
      this.#recentBytes = 0;
    }
    this.#older?.delete(copy.row);
    (this.#recent ??= new Map()).set(copy.row, copy);
    this.#recentBytes += COPY_BYTES + copy.stored.length;
  }

  delete(row: object): void {
    this.#older?.delete(row);
    this.#recent?.delete(row);
  }

  forEach(visit: (copy: Copy) => void): void {
    this.#older?.forEach(visit);
    this.#recent?.forEach(visit);
  }
}

/**
 * Misses only the writes that no proxy sees. One is a write by reflection, as with `Map.prototype.set.call`. The other
 * is a write to a byte array whose row is no longer retained.
 */
export class RowWatch implements RowObserver {
  readonly #tables: Map<object, TableUse> = new Map();
  readonly #retained: Map<object, Copy> = new Map();
  #retainedBytes = 0;
  /** The copy that was read last, unless it has traps. */
  #newestRetained: Copy | undefined;
  readonly #touched: TouchedCopies = new TouchedCopies();
  readonly #storedObjects: StoredObjects = new StoredObjects();
  #time = 0;
  /** For each object in a retained copy, the time at which that copy was last stored. Computed lazily. */
  #storedParts: Map<object, number> | undefined;

  /** True once new copies are proxies, which `structuredClone` rejects. */
  get hasTraps(): boolean {
    return this.#retainedBytes >= RETAINED_BYTES;
  }

  read(table: object, key: Key, decoded: unknown, stored: Packed | undefined): unknown {
    const use = this.#useOf(table);
    const readKey = storableKey(key);
    (use.readKeys ??= new ReadKeys()).add(readKey);
    if (!isObject(decoded)) return decoded;
    const copy = new Copy(this.#touched, use, readKey, decoded, stored!, ++this.#time);
    copy.decoded = decoded;
    this.#newestRetained = this.hasTraps ? undefined : copy;
    if (this.#newestRetained !== undefined) {
      this.#retained.set(decoded, copy);
      this.#retainedBytes += COPY_BYTES + copy.stored.length;
      return decoded;
    }
    if (this.#touched.isFull) this.#touched.releaseOlder(this.#isLost);
    copy.traps = new RowTraps(decoded, copy);
    copy.row = copy.traps.row;
    // The row is, or is a collection with, a byte array. No trap will report an access, so assume a change.
    if (copy.traps.hasBytes) copy.touch();
    return copy.row;
  }

  encodable(row: unknown): unknown {
    return this.hasTraps ? behindTraps(row) : row;
  }

  wrote(table: object, key: Key, row: unknown, stored: Packed | undefined): void {
    const use = this.#useOf(table);
    const at = ++this.#time;
    if (isObject(row)) this.#watchStored(use, key, row, stored!, at);
    if (use.readKeys === undefined) return;
    const id = idOf(key);
    use.writtenAt.set(id, at);
    use.unstored?.delete(id);
    if (this.#retainedBytes >= RETAINED_BYTES / 16) this.#releaseIfSettled();
  }

  /** Releases the last copy once its row is overwritten, so a loop that replaces each row never pays for proxies. */
  #releaseIfSettled(): void {
    const copy = this.#newestRetained;
    if (copy === undefined || copy.wasStored || !copy.isSettled) return;
    this.#newestRetained = undefined;
    this.#retained.delete(copy.row);
    this.#retainedBytes -= COPY_BYTES + copy.stored.length;
  }

  #watchStored(table: TableUse, key: Key, row: object, stored: Packed, at: number): void {
    const copy = this.#copyOf(row);
    if (copy !== undefined) {
      copy.uncount();
      copy.stored = stored;
      copy.at = at;
      copy.wasStored = true;
      if (copy.traps === undefined) this.#storedParts = undefined;
      else if (!copy.traps.hasBytes) this.#touched.remove(copy);
    }
    const isWatched = copy?.table === table && copy.key === key && copy.traps?.hasForeignParts !== true;
    // Do not watch a row under a key that was never read: a history entry, say, may share objects that keep changing.
    if (isWatched || table.readKeys?.has(key) !== true) return this.#storedObjects.delete(row);
    const written = new Copy(this.#touched, table, storableKey(key), row, stored, at);
    written.wasStored = true;
    this.#storedObjects.add(written);
  }

  cleared(table: object): void {
    const use = this.#useOf(table);
    use.clearedAt = ++this.#time;
    use.readKeys = undefined;
    use.writtenAt.clear();
    use.unstored = undefined;
  }

  /** @throws {TypeError} if a table of this state has lost a change */
  check(state: object): void {
    const countIfLost = (copy: Copy): void => void (this.#isLost(copy) && copy.count());
    this.#retained.forEach(countIfLost);
    this.#storedObjects.forEach(countIfLost);
    this.#touched.releaseAll(this.#isLost);
    for (const [table, { unstored }] of this.#tables) if (unstored?.size) refuseLoss(state, table);
  }

  #useOf(table: object): TableUse {
    let use = this.#tables.get(table);
    if (use === undefined) this.#tables.set(table, (use = new TableUse()));
    return use;
  }

  #copyOf(row: object): Copy | undefined {
    const copy = this.#retained.get(row) ?? (this.hasTraps ? trapsOf<Copy>(row)?.listener : undefined);
    return copy?.row === row ? copy : undefined;
  }

  readonly #isLost = (copy: Copy): boolean => {
    if (copy.isSettled || !copy.isChanged) return false;
    if (!copy.wasStored) return true;
    const storedParts = (this.#storedParts ??= this.#findStoredParts());
    return hasOwnChange(copy, (part) => {
      const owner = trapsOf<Copy>(part)?.listener;
      return Math.max(storedParts.get(part) ?? 0, owner?.wasStored ? owner.at : 0) > copy.at;
    });
  };

  #findStoredParts(): Map<object, number> {
    const parts = new Map<object, number>();
    for (const { row, wasStored, at } of this.#retained.values()) if (wasStored) addParts(parts, row, at);
    return parts;
  }
}

/** Copies an array key, because the handler may modify it later. */
function storableKey(key: Key): Key {
  return typeof key === "object" ? key.slice() : key;
}
