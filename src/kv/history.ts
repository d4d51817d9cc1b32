/**
 * The recent changes of the keys, from which watchers catch up (docs/guides/kv.md). The history is not replicated
 * state: no command reads it and no snapshot holds it, so its bounds can change without a new machine version, and
 * deleting keys frees their share of the quota at once.
 * @module
 */
import { PAGE_BYTES } from "./pages.ts";
import { entryBytes, type KvLongText, type KvValue, type KvVersioned, unpacked } from "./values.ts";

/** A write or a delete of one key. */
export interface KvChange {
  /** The key that changed. */
  readonly key: string;
  /** The new value, or `undefined` if the key was deleted or has expired. */
  readonly value: KvValue | undefined;
  /** The log index of the change. All changes of one transaction have the same version. */
  readonly version: number;
}

/** A page of `changes`. */
export interface KvChanges {
  /** The `after` of the next call. It also advances when only keys under other prefixes have changed. */
  readonly version: number;
  /** The changes in the order in which they were made. */
  readonly changes: readonly KvChange[];
  /** Whether more changes are waiting. */
  readonly more: boolean;
  /**
   * The page ends inside a version that is larger than a page. Keep the changes, and ask again with the same `after`
   * and with `skip` set to the number kept so far.
   */
  readonly partial?: true;
}

export const MAX_HISTORY_CHANGES: number = 32_768;
export const MAX_HISTORY_BYTES: number = 8 * 1024 * 1024;

const BLOCK_CHANGES = 256;
const BLOCK_BYTES = 256 * 1024;

/** The bytes that a change adds to a page beyond those of an entry, for its field names. */
const CHANGE_BYTES = 16;

type Written = KvVersioned | KvLongText;

/** Consecutive changes, as parallel lists so that a write allocates no further object. */
class Block {
  readonly keys: string[] = [];
  readonly values: (Written | undefined)[] = [];
  readonly versions: number[] = [];
  bytes = 0;
  #sortedKeys: string[] | undefined;

  get isFull(): boolean {
    return this.keys.length >= BLOCK_CHANGES || this.bytes >= BLOCK_BYTES;
  }

  /** A full block never changes, so it is sorted once for all watchers. */
  mayHave(prefix: string): boolean {
    if (!this.isFull) return true;
    const keys = (this.#sortedKeys ??= [...this.keys].sort());
    return keys[firstIndex(keys, (key) => key >= prefix)]?.startsWith(prefix) === true;
  }
}

export class History {
  /** Oldest first. No block is empty. */
  readonly #blocks: Block[] = [];
  /** Nothing is known about the changes through this version. */
  readonly #start: number;
  #dropped: DroppedChanges | undefined;
  #changes = 0;
  #bytes = 0;

  constructor(start: number) {
    this.#start = start;
  }

  add(key: string, value: Written | undefined, version: number): void {
    let block = this.#blocks.at(-1);
    if (block === undefined || block.isFull) this.#blocks.push((block = new Block()));
    const bytes = entryBytes(key, value && ("value" in value ? value.value : value.text));
    block.keys.push(key);
    block.values.push(value);
    block.versions.push(version);
    block.bytes += bytes;
    this.#bytes += bytes;
    this.#changes++;
    while (this.#changes > MAX_HISTORY_CHANGES || this.#bytes > MAX_HISTORY_BYTES) this.#dropBlock();
  }

  /** The keys that changed after a version, or `undefined` if some of these changes are no longer known. */
  keysAfter(after: number): string[] | undefined {
    if (!this.#reaches("", after)) return undefined;
    return this.#blocksAfter(after).flatMap(({ keys, versions }) => keys.slice(firstAfter(versions, after)));
  }

  /** `undefined` if a change under the prefix after `after` may have been dropped. `latest` is the state's version. */
  page(prefix: string, after: number, skip: number, latest: number): KvChanges | undefined {
    if (!this.#reaches(prefix, after)) return undefined;
    const changes: KvChange[] = [];
    let bytes = 0;
    let skipped = 0;
    for (const [key, written, version] of this.#matching(prefix, after)) {
      if (skipped++ < skip) continue;
      const value = written && unpacked(key, written).value;
      bytes += entryBytes(key, value) + CHANGE_BYTES;
      if (changes.length > 0 && bytes > PAGE_BYTES) {
        const whole = changes.filter((change) => change.version < version);
        const last = whole.at(-1);
        if (last === undefined) return { version: after, changes, more: true, partial: true };
        return { version: last.version, changes: whole, more: true };
      }
      changes.push({ key, value, version });
    }
    return { version: Math.max(after, latest), changes, more: false };
  }

  *#matching(prefix: string, after: number): Generator<[string, Written | undefined, number]> {
    for (const block of this.#blocksAfter(after)) {
      if (!block.mayHave(prefix)) continue;
      const { keys, values, versions } = block;
      for (let index = firstAfter(versions, after); index < keys.length; index++) {
        if (keys[index]!.startsWith(prefix)) yield [keys[index]!, values[index], versions[index]!];
      }
    }
  }

  #blocksAfter(after: number): Block[] {
    return this.#blocks.slice(firstIndex(this.#blocks, ({ versions }) => versions.at(-1)! > after));
  }

  #reaches(prefix: string, after: number): boolean {
    return after >= this.#start && after >= (this.#dropped?.latestUnder(prefix) ?? 0);
  }

  #dropBlock(): void {
    const { keys, versions, bytes } = this.#blocks.shift()!;
    const dropped = (this.#dropped ??= new DroppedChanges());
    for (let index = 0; index < keys.length; index++) dropped.add(keys[index]!, versions[index]!);
    this.#changes -= keys.length;
    this.#bytes -= bytes;
  }
}

/** Prefixes are told apart by this many code units. */
const SUMMARY_DEPTH = 48;
const SUMMARY_BUCKET_BITS = 10;

/**
 * An upper bound, in fixed space, on the version of the last dropped change under any prefix. It keeps the position of
 * a watcher on a quiet prefix valid while other keys change. There is one hash table for each prefix length. A
 * collision can only raise the bound, which costs a watcher a snapshot but never a change.
 */
class DroppedChanges {
  readonly #versions = new Float64Array(SUMMARY_DEPTH << SUMMARY_BUCKET_BITS);
  #latest = 0;

  add(key: string, version: number): void {
    this.#latest = version;
    for (let at = 0, hash = 0; at < key.length && at < SUMMARY_DEPTH; at++) {
      hash = nextHash(hash, key.charCodeAt(at));
      this.#versions[slotOf(at, hash)] = version;
    }
  }

  latestUnder(prefix: string): number {
    let latest = this.#latest;
    for (let at = 0, hash = 0; at < prefix.length && at < SUMMARY_DEPTH; at++) {
      hash = nextHash(hash, prefix.charCodeAt(at));
      latest = Math.min(latest, this.#versions[slotOf(at, hash)]!);
    }
    return latest;
  }
}

/** Fibonacci hashing, whose high bits are the well-mixed ones. */
function nextHash(hash: number, unit: number): number {
  return Math.imul((hash ^ (hash >>> 15)) + unit + 1, 0x9e3779b1);
}

function slotOf(depth: number, hash: number): number {
  return (depth << SUMMARY_BUCKET_BITS) | (hash >>> (32 - SUMMARY_BUCKET_BITS));
}

function firstAfter(versions: readonly number[], after: number): number {
  return firstIndex(versions, (version) => version > after);
}

/** Binary search for the first item that passes. All later items must pass too. */
function firstIndex<Item>(items: readonly Item[], passes: (item: Item) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (passes(items[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}
