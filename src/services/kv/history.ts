/**
 * The recent changes of the keys, from which watchers catch up (docs/guides/kv.md). The history is not replicated
 * state: no command reads it and no snapshot holds it, so its bounds can change without a new machine version, and
 * deleting keys frees their share of the quota at once. A node stores its newest part beside each snapshot.
 * @module
 */
import { Reader, Writer } from "../../kernel/protocol/codec/bytes.ts";
import { readValue, writeValue } from "../../kernel/protocol/codec/values.ts";
import { DroppedChanges } from "./dropped-changes.ts";
import { PAGE_BYTES } from "./pages.ts";
import { entryBytes, type KvLongText, type KvValue, type KvVersioned, packed, unpacked } from "./values.ts";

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

/**
 * How much of the history is stored with a snapshot, counted as `MAX_HISTORY_BYTES` is. It is written in one step, and
 * again with each snapshot.
 */
export const SAVED_HISTORY_BYTES: number = 2 * 1024 * 1024;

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

  dropInto(dropped: DroppedChanges): void {
    for (let index = 0; index < this.keys.length; index++) dropped.add(this.keys[index]!, this.versions[index]!);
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
  #start: number;
  /** The changes before `#start`, as `save` gave them. Most starts never need them, so they are decoded on demand. */
  #saved: Uint8Array | undefined;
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
    this.#trim();
  }

  /**
   * Encodes the newest changes through a log index, for a history that begins with the state at that index. `undefined`
   * if nothing is known of them.
   */
  save(through: number): Uint8Array | undefined {
    this.#decodeSaved();
    const blocks = this.#blocks.filter(({ versions }) => versions[0]! <= through);
    if (blocks.length === 0) return undefined;
    let first = blocks.length;
    let bytes = 0;
    while (first > 0 && bytes < SAVED_HISTORY_BYTES) bytes += blocks[--first]!.bytes;
    const dropped = this.#dropped?.copy() ?? new DroppedChanges();
    for (const block of blocks.slice(0, first)) block.dropInto(dropped);
    const writer = new Writer(bytes);
    writer.varuint(this.#start);
    dropped.write(writer);
    for (const { keys, values, versions } of blocks.slice(first)) {
      for (let index = 0; index < keys.length && versions[index]! <= through; index++) {
        const written = values[index];
        writer.varuint(versions[index]!);
        writeValue(writer, keys[index]);
        if (written !== undefined && "text" in written) writer.bytes(written.text);
        else writeValue(writer, written?.value);
      }
    }
    return writer.peek();
  }

  /** Takes what `save` gave for the snapshot from which the state has just been restored. */
  recall(saved: Uint8Array): void {
    this.#saved = saved;
  }

  #decodeSaved(): void {
    if (this.#saved === undefined) return;
    const reader = new Reader(this.#saved);
    this.#saved = undefined;
    const earlier = new History(reader.varuint());
    earlier.#dropped = DroppedChanges.read(reader);
    while (reader.left > 0) {
      const version = reader.varuint();
      const key = readValue(reader) as string;
      const value = readValue(reader) as KvValue | undefined;
      earlier.add(key, value === undefined ? undefined : packed(value, version), version);
    }
    this.#start = earlier.#start;
    this.#dropped = earlier.#dropped;
    this.#blocks.unshift(...earlier.#blocks);
    this.#changes += earlier.#changes;
    this.#bytes += earlier.#bytes;
    this.#trim();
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
    if (after < this.#start) this.#decodeSaved();
    return after >= this.#start && after >= (this.#dropped?.latestUnder(prefix) ?? 0);
  }

  #trim(): void {
    while (this.#changes > MAX_HISTORY_CHANGES || this.#bytes > MAX_HISTORY_BYTES) {
      // The oldest changes go first.
      if (this.#saved !== undefined) return this.#decodeSaved();
      const block = this.#blocks.shift()!;
      block.dropInto((this.#dropped ??= new DroppedChanges()));
      this.#changes -= block.keys.length;
      this.#bytes -= block.bytes;
    }
  }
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
