/**
 * One index of a table (docs/internals/machines.md). Its entries are the keys of a hidden table, and depend on nothing
 * but the function and the rows.
 * @module
 */
import { runningHandler } from "./running-handler.ts";
import { compareKeys, isKeyPart, type Key, type KeyPart, ownKey } from "./table-keys.ts";
import { type Packed, Rows, unpack } from "./table-rows.ts";
import { isThenable } from "./thenable.ts";

export type IndexFunction = (row: never) => unknown;

export interface IndexDefinition {
  readonly name: string;
  readonly partsOf: IndexFunction;
}

export interface Index extends IndexDefinition {
  readonly entries: Rows;
}

/** The entries of an index for the rows in `basis`. Neither changes, so any number of builds may start from them. */
export interface BuiltIndex {
  readonly basis: Rows;
  readonly entries: Rows;
}

/** The entry that a write removes, and the one that it adds. */
export type Move = readonly [from: Key | undefined, to: Key | undefined];

/** Indexing a row costs about as much as executing this many bytes of the log, besides the row's own. */
const ROW_WORK = 512;
const COMPARISON_WORK = 16;
const STEP_WORK = 32 * 1024;

export function emptyEntries(): Rows {
  // `entryOf` makes every key, from checked parts.
  return new Rows(() => {});
}

/** The parts, whether the row's key is an array, and that key. So entries are ordered by parts and then by key. */
export function entryOf(parts: readonly KeyPart[], key: Key): Key {
  return (typeof key === "object" ? [...parts, true, ...key] : [...parts, false, key]) as KeyPart[];
}

export function keyIn(entry: Key): Key {
  const items = entry as readonly unknown[];
  return (items.at(-2) === false ? items.at(-1) : items.slice(items.lastIndexOf(true) + 1)) as Key;
}

export function partsIn(entry: Key): readonly KeyPart[] {
  const items = entry as readonly KeyPart[];
  return items.slice(
    0,
    items.findIndex((item) => typeof item === "boolean"),
  );
}

/**
 * What a write does to an index; `undefined` if nothing. This changes nothing yet.
 * @throws {TypeError} if the function fails, or contradicts the index
 */
export function moveOf(index: Index, key: Key, old: Packed | undefined, row: Packed | undefined): Move | undefined {
  const from = old === undefined ? undefined : entryFor(index, key, old);
  const to = row === undefined ? undefined : entryFor(index, key, row);
  if (from === undefined) return to === undefined ? undefined : [from, to];
  if (to !== undefined && compareKeys(from, to) === 0) return undefined;
  if (index.entries.get(from) === undefined) throw contradiction(index.name, key);
  return [from, to];
}

export function applyMove({ entries }: Index, [from, to]: Move): void {
  if (from !== undefined) entries.write(from, undefined);
  if (to !== undefined) entries.write(to, "");
}

export function contradiction(name: string, key: Key): TypeError {
  return new TypeError(
    `the index "${name}" gave other parts for the row ${keyText(key)} before. Its function must depend on the row alone; to change it, declare a new function in a new version of the machine`,
  );
}

/**
 * The function gets a copy of its own of the row as it is stored, so that a write and a build agree.
 * @throws {TypeError} if the function fails
 */
export function entryFor({ name, partsOf }: IndexDefinition, key: Key, row: Packed): Key | undefined {
  const running = runningHandler();
  const { isIndexing } = running;
  running.isIndexing = true;
  try {
    const parts = partsOf(unpack(row) as never);
    return parts === undefined ? undefined : entryOf(checkedParts(parts), key);
  } catch (cause) {
    const why = cause instanceof Error ? `: ${cause.message}` : "";
    throw new TypeError(`the index "${name}" failed for the row ${keyText(key)}${why}`, { cause });
  } finally {
    running.isIndexing = isIndexing;
  }
}

function checkedParts(result: unknown): KeyPart[] {
  if (!Array.isArray(result))
    throw new TypeError(
      `it must return an array of parts, or undefined to leave the row out, not ${described(result)}`,
    );
  const parts: KeyPart[] = [];
  for (const part of result) {
    if (!isKeyPart(part)) throw new TypeError(`a part must be a string, a number or a bigint, not ${described(part)}`);
    // A bigint can be too large to store, and that must show before anything is written.
    parts.push(typeof part === "bigint" ? (ownKey(part) as bigint) : part);
  }
  return parts;
}

function described(value: unknown): string {
  if (Object.prototype.toString.call(value) === "[object Date]") return "a Date (use its getTime())";
  if (isThenable(value)) return "a promise";
  if (Object(value) === value) return Array.isArray(value) ? "an array" : "an object";
  return isKeyPart(value) ? `a ${typeof value}` : String(value);
}

function keyText(key: Key): string {
  if (typeof key === "object") return `[${key.slice(0, 8).map(keyText).join(", ")}]`;
  return typeof key === "string" ? JSON.stringify(key.slice(0, 80)) : String(key);
}

/**
 * Builds an index for the rows that a table has now, in steps between which the table may change. With `start`, only
 * the rows that differ from its basis are indexed. The result is the same, whatever `start` is.
 */
export class IndexBuild implements Index, BuiltIndex {
  readonly name: string;
  readonly partsOf: IndexFunction;
  readonly basis: Rows;
  readonly entries: Rows;
  readonly #isFromScratch: boolean;
  /** `undefined` once the index is complete. */
  #rest: Iterator<[Key, Packed | undefined, Packed | undefined], undefined> | undefined;

  constructor({ name, partsOf }: IndexDefinition, rows: Rows, start: BuiltIndex | undefined) {
    this.name = name;
    this.partsOf = partsOf;
    this.basis = rows.fork();
    this.entries = start?.entries.fork() ?? emptyEntries();
    this.#isFromScratch = start === undefined;
    this.#rest = this.basis.differencesFrom(start?.basis ?? new Rows());
  }

  get isComplete(): boolean {
    return this.#rest === undefined;
  }

  /** Returns the work that it has done, in bytes. @throws like `moveOf`, and the build is then useless */
  step(): number {
    let work = 0;
    while (this.#rest !== undefined && work < STEP_WORK) {
      const difference = this.#rest.next().value;
      if (difference === undefined) this.#rest = undefined;
      else work += this.#index(...difference);
    }
    return work;
  }

  /** @throws like `step` */
  complete(): this {
    while (!this.isComplete) this.step();
    return this;
  }

  #index(key: Key, old: Packed | undefined, row: Packed | undefined): number {
    if (old === row) return COMPARISON_WORK;
    const bytes = (old?.length ?? 0) + (row?.length ?? 0);
    if (areSameBytes(old, row)) return COMPARISON_WORK + bytes;
    const move = moveOf(this, key, old, row);
    if (move === undefined) return ROW_WORK + bytes;
    // Searching the tree takes most of the time, and `load` does that once instead of twice.
    if (this.#isFromScratch) this.entries.load(ownKey(move[1]!), "");
    else applyMove(this, move);
    return ROW_WORK + bytes;
  }
}

function areSameBytes(a: Packed | undefined, b: Packed | undefined): boolean {
  if (typeof a !== "object" || typeof b !== "object" || a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
