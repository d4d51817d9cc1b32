/**
 * A `VersionedMap` keyed by lock names, in which long names are cheap to compare. Comparing two 16 KiB names with a
 * common prefix takes microseconds, and ending a session takes dozens of comparisons for each of its locks.
 *
 * A long name is stored as a list of interned blocks. Engines compare interned strings by address, so the common prefix
 * costs one step per block. The order is that of the plain strings, whether or not the engine interns them.
 * @module
 */
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";

const BLOCK_LENGTH = 1024;

/** A name of at most one block, or the blocks of a longer name. */
export type NameKey = string | readonly string[];

/** The last long name that was converted. A command looks up the same name many times in a row. */
let recent: { readonly name: string; readonly key: NameKey } = { name: "", key: "" };

export function keyOfName(name: string): NameKey {
  if (name.length <= BLOCK_LENGTH) return name;
  if (name !== recent.name) {
    const key: string[] = [];
    for (let at = 0; at < name.length; at += BLOCK_LENGTH) key.push(interned(name.slice(at, at + BLOCK_LENGTH)));
    recent = { name, key };
  }
  return recent.key;
}

export function nameOfKey(key: NameKey): string {
  if (typeof key === "string") return key;
  recent = { name: key.join(""), key };
  return recent.name;
}

/** Engines intern property names. */
function interned(text: string): string {
  const holder: Record<string, true> = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0]!;
}

export function compareNameKeys(a: NameKey, b: NameKey): number {
  if (a === b) return 0;
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : 1;
  const left = typeof a === "string" ? [a] : a;
  const right = typeof b === "string" ? [b] : b;
  for (let at = 0; at < left.length && at < right.length; at++)
    if (left[at] !== right[at]) return left[at]! < right[at]! ? -1 : 1;
  return left.length - right.length;
}

export class SortedNames<Value extends NonNullable<unknown>> implements Iterable<[string, Value]> {
  readonly #map: VersionedMap<NameKey, Value> = new VersionedMap<NameKey, Value>(compareNameKeys);
  /** The key that was used last, and its value. A command reads the same lock many times. */
  #lastKey: NameKey | undefined;
  #lastValue: Value | undefined;

  get size(): number {
    return this.#map.size;
  }

  get(name: string): Value | undefined {
    if (this.#map.size === 0) return undefined;
    const key = keyOfName(name);
    if (key !== this.#lastKey) this.#remember(key, this.#map.get(key));
    return this.#lastValue;
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  set(name: string, value: Value): void {
    const key = keyOfName(name);
    this.#map.set(key, value);
    this.#remember(key, value);
  }

  delete(name: string): void {
    if (this.#map.size === 0) return;
    const key = keyOfName(name);
    this.#map.delete(key);
    this.#remember(key, undefined);
  }

  #remember(key: NameKey, value: Value | undefined): void {
    this.#lastKey = key;
    this.#lastValue = value;
  }

  entries(from: string): IterableIterator<[string, Value]> {
    return named(this.#map.entries(keyOfName(from)));
  }

  snapshot(): IterableIterator<[string, Value]> {
    return named(this.#map.snapshot());
  }

  [Symbol.iterator](): IterableIterator<[string, Value]> {
    return named(this.#map.entries());
  }
}

function* named<Value>(entries: Iterable<[NameKey, Value]>): Generator<[string, Value], void> {
  for (const [key, value] of entries) yield [nameOfKey(key), value];
}
