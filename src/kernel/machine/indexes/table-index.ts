/**
 * Computes the entries that a row has in one secondary index of a table (docs/internals/machines.md#indexes). The
 * user's index function maps the row to the values to sort by, its *parts*. An entry is those parts plus the row's key,
 * stored as a key of a hidden table.
 * @module
 */

import { isThenable } from "../checks/thenable.ts";
import { runningHandler } from "../handlers/running-handler.ts";
import { compareKeys, isKeyPart, type Key, type KeyPart, ownKey } from "../tables/keys.ts";
import { type Packed, Rows } from "../tables/rows.ts";
import { copyOfRow } from "./row-copies.ts";

export type IndexFunction = (row: never, key: never) => unknown;

export interface IndexDefinition {
  readonly name: string;
  readonly partsOf: IndexFunction;
}

export interface Index extends IndexDefinition {
  readonly entries: Rows;
}

/** The entries that a write removes, and those that it adds. */
export type Move = readonly [removed: readonly Key[], added: readonly Key[]];

/** The most entries of one row. The limit decides whether a command succeeds, so a change needs a new feature level. */
const MAX_ENTRIES = 1000;

const NONE: readonly Key[] = [];

export function emptyEntries(): Rows {
  // The keys need no check, because `entryOf` builds them from checked parts.
  return new Rows(() => {});
}

/** Returns `[...parts, isArrayKey, ...key]`, so that entries are ordered by their parts and then by the row's key. */
export function entryOf(parts: readonly KeyPart[], key: Key): Key {
  const isArray = typeof key === "object";
  const entry = new Array<unknown>(parts.length + 1 + (isArray ? key.length : 1));
  let at = 0;
  for (; at < parts.length; at++) entry[at] = parts[at];
  entry[at++] = isArray;
  if (!isArray) entry[at] = key;
  else for (const part of key) entry[at++] = part;
  return entry as KeyPart[];
}

/** Returns the marker entry for a row on which the index function fails. It sorts before all normal entries. */
function failureOf(key: Key): Key {
  return [false, ...(entryOf([], key) as KeyPart[])] as KeyPart[];
}

function isFailure(entry: Key | undefined): boolean {
  return typeof entry === "object" && (entry[0] as unknown) === false && typeof entry[1] === "boolean";
}

/** An index is unreadable exactly while it lists a row for which its function fails. */
export function isReadable(entries: Rows): boolean {
  return !isFailure(entries.firstKey);
}

/** @throws {TypeError} if the index is unreadable, with the index function's error for the first failing row */
export function checkReadable(index: Index, rows: Rows): void {
  if (isReadable(index.entries)) return;
  // A write to any row may make the index readable, but never unreadable, so only this case records a read.
  index.entries.watcher?.readAll();
  const key = keyIn(index.entries.firstKey!);
  entriesFor(index, key, rows.get(key)!);
  throw contradiction(index.name, key);
}

/** Like `ownKey`, but copies only the parts. The row's key comes from the table, which has already copied it. */
export function ownEntry(entry: Key): Key {
  const own = (entry as KeyPart[]).slice();
  for (let at = 0; typeof own[at] !== "boolean"; at++) own[at] = ownKey(own[at]!) as KeyPart;
  return own;
}

export function keyIn(entry: Key): Key {
  const items = entry as readonly unknown[];
  const isArray = items.at(-2) !== false || items.at(-1) === true;
  return (isArray ? items.slice(items.lastIndexOf(true) + 1) : items.at(-1)) as Key;
}

export function partsIn(entry: Key): readonly KeyPart[] {
  const items = entry as readonly KeyPart[];
  return items.slice(
    0,
    items.findIndex((item) => typeof item === "boolean"),
  );
}

/**
 * Returns the entries that a write would remove and add, without applying them.
 * @throws {TypeError} if the function fails for the new row, or contradicts the index
 */
export function moveOf(index: Index, key: Key, old: Packed | undefined, row: Packed | undefined): Move {
  if (old === row && isReadable(index.entries)) return [NONE, NONE];
  return moveTo(index, key, old, row === undefined ? NONE : entriesFor(index, key, row));
}

/** @throws {TypeError} if the function contradicts the index */
export function moveTo(index: Index, key: Key, old: Packed | undefined, to: readonly Key[]): Move {
  const move = difference(old === undefined ? NONE : listedEntries(index, key, old), to);
  for (const entry of move[0]) if (index.entries.get(entry) === undefined) throw contradiction(index.name, key);
  return move;
}

function listedEntries(index: Index, key: Key, row: Packed): readonly Key[] {
  const { entries } = index;
  if (!isReadable(entries) && entries.get(failureOf(key)) !== undefined) return [failureOf(key)];
  const listed = entriesOrFailure(index, key, row);
  if (!isFailure(listed[0])) return listed;
  // The function accepted this row before, so it is impure. Search all entries, so that the row can still be deleted.
  return Array.from(entries.scan("entries", undefined), ([entry]) => entry).filter(
    (entry) => compareKeys(keyIn(entry), key) === 0,
  );
}

/** Both lists are sorted. */
function difference(from: readonly Key[], to: readonly Key[]): Move {
  if (from.length === 0 || to.length === 0) return [from, to];
  const [removed, added]: [Key[], Key[]] = [[], []];
  for (let a = 0, b = 0; a < from.length || b < to.length;) {
    const order = a === from.length ? 1 : b === to.length ? -1 : compareKeys(from[a]!, to[b]!);
    if (order < 0) removed.push(from[a]!);
    if (order > 0) added.push(to[b]!);
    if (order <= 0) a++;
    if (order >= 0) b++;
  }
  return [removed, added];
}

export function applyMove({ entries }: Index, [removed, added]: Move): void {
  for (const entry of removed) entries.write(entry, undefined, "");
  for (const entry of added) entries.write(entry, "");
}

export function contradiction(name: string, key: Key): TypeError {
  return new TypeError(
    `the index "${name}" gave other parts for the row ${keyText(key)} before. Its function must depend on the row and its key alone; a restart rebuilds the index`,
  );
}

/** Uses the string tag, because `instanceof` fails for a function from another realm. */
export function isGenerator(partsOf: IndexFunction): boolean {
  return (partsOf as { [Symbol.toStringTag]?: unknown })[Symbol.toStringTag] === "GeneratorFunction";
}

/**
 * Returns a row's distinct entries, sorted. The index function gets a copy of the stored row, not the handler's object,
 * so that a write and a later rebuild give the same entries.
 * @throws {TypeError} if the function fails
 */
export function entriesFor({ name, partsOf }: IndexDefinition, key: Key, row: Packed): readonly Key[] {
  const running = runningHandler();
  const { isIndexing } = running;
  running.isIndexing = true;
  try {
    // Omit the key if `length` is 1, so that it cannot override the default value of a second parameter.
    const result = partsOf(copyOfRow(row) as never, (partsOf.length === 1 ? undefined : storedKey(key)) as never);
    if (isGenerator(partsOf)) return yieldedEntries(result as Iterable<unknown>, key);
    if (result === undefined) return NONE;
    if (Array.isArray(result)) return [checkedEntry(result, key)];
    throw new TypeError(
      `it must return an array of parts, or undefined to leave the row out, not ${described(result)}`,
    );
  } catch (cause) {
    const why = cause instanceof Error ? `: ${cause.message}` : "";
    throw new TypeError(`the index "${name}" failed for the row ${keyText(key)}${why}`, { cause });
  } finally {
    running.isIndexing = isIndexing;
  }
}

/** Like `entriesFor`, but returns a failure marker instead of throwing. For rows that are already stored. */
export function entriesOrFailure(index: IndexDefinition, key: Key, row: Packed): readonly Key[] {
  try {
    return entriesFor(index, key, row);
  } catch {
    return [failureOf(key)];
  }
}

/** A copy in which -0 has become 0, as in the table. */
function storedKey(key: Key): Key {
  return typeof key === "object" ? (key.map(storedKey) as KeyPart[]) : typeof key === "number" ? key + 0 : key;
}

function yieldedEntries(results: Iterable<unknown>, key: Key): Key[] {
  let entries: Key[] = [];
  for (const result of results) {
    if (!Array.isArray(result)) throw new TypeError(`it must yield arrays of parts, not ${described(result)}`);
    // A generator that never ends must not fill the heap.
    if (entries.push(checkedEntry(result, key)) > 2 * MAX_ENTRIES) entries = distinct(entries);
  }
  return distinct(entries);
}

function distinct(entries: Key[]): Key[] {
  const kept = entries.sort(compareKeys).filter((entry, at) => at === 0 || compareKeys(entries[at - 1]!, entry) !== 0);
  if (kept.length > MAX_ENTRIES) throw new RangeError(`a row may have at most ${MAX_ENTRIES} entries`);
  return kept;
}

function checkedEntry(parts: readonly unknown[], key: Key): Key {
  const entry = entryOf(parts as KeyPart[], key) as KeyPart[];
  for (let at = 0; at < parts.length; at++) {
    const part: unknown = entry[at];
    if (!isKeyPart(part)) throw new TypeError(`a part must be a string, a number or a bigint, not ${described(part)}`);
    // `ownKey` throws for an oversized bigint, which must happen before anything is written.
    if (typeof part === "bigint") ownKey(part);
  }
  return entry;
}

function described(value: unknown): string {
  if (Object.prototype.toString.call(value) === "[object Date]") return "a Date (use its getTime())";
  if (isThenable(value)) return "a promise";
  if (Symbol.iterator in Object(value) && "next" in Object(value)) return "an iterator (write a function*)";
  if (Object(value) === value) return Array.isArray(value) ? "an array" : "an object";
  return isKeyPart(value) ? `a ${typeof value}` : String(value);
}

function keyText(key: Key): string {
  if (typeof key === "object") return `[${key.slice(0, 8).map(keyText).join(", ")}]`;
  return typeof key === "string" ? JSON.stringify(key.slice(0, 80)) : String(key);
}
