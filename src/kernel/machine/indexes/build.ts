/**
 * Builds a secondary index from a table's rows (docs/internals/machines.md#indexes). It works in small steps, so that a
 * node can go on serving while it indexes a large table.
 * @module
 */
import { BatchSorter } from "../../util/batch-sorter.ts";
import { areSameBytes } from "../../util/buffers.ts";
import { compareKeys, type Key } from "../tables/keys.ts";
import { entryBytes, type Packed, Rows } from "../tables/rows.ts";
import {
  applyMove,
  checkReadable,
  emptyEntries,
  entriesOrFailure,
  type Index,
  type IndexDefinition,
  type IndexFunction,
  isReadable,
  moveTo,
  ownEntry,
} from "./table-index.ts";

/** An index's entries for the rows in `basis`. Both are immutable, so any number of builds may start from them. */
export interface BuiltIndex {
  readonly basis: Rows;
  readonly entries: Rows;
}

/** The cost of each kind of work, as the number of log bytes that take equally long to execute. */
const ROW_WORK = 256;
const ENTRY_WORK = 128;
const COMPARISON_WORK = 16;
const STEP_WORK = 32 * 1024;

/**
 * Indexes the rows that a table has now. The table may change between the steps. With `start`, only the rows that differ
 * from its basis are indexed. The result is the same, whatever `start` is. A row for which the function fails makes the
 * result unreadable, and does not stop the build.
 */
export class IndexBuild implements Index, BuiltIndex {
  readonly name: string;
  readonly partsOf: IndexFunction;
  readonly basis: Rows;
  readonly entries: Rows;
  /** Without `start`, the entries are sorted first. Searching a large tree for each one would take far longer. */
  readonly #unsorted: BatchSorter<Key> | undefined;
  #unsortedBytes = 0;
  #unsortedCount = 0;
  #rowsRead = 0;
  readonly #wasReadable: boolean;
  readonly #differences: Iterator<[Key, Packed | undefined, Packed | undefined], undefined>;
  #stage: "indexing" | "merging" | "complete" = "indexing";

  constructor({ name, partsOf }: IndexDefinition, rows: Rows, start: BuiltIndex | undefined) {
    this.name = name;
    this.partsOf = partsOf;
    this.basis = rows.fork();
    this.entries = start?.entries.fork() ?? emptyEntries();
    this.#unsorted = start === undefined ? new BatchSorter(compareKeys) : undefined;
    this.#wasReadable = isReadable(this.entries);
    this.#differences = this.basis.differencesFrom(start?.basis ?? new Rows());
  }

  get isComplete(): boolean {
    return this.#stage === "complete";
  }

  /** From 0 to 1. Reading the rows counts as one half, and storing the sorted entries as the other. */
  get progress(): number {
    if (this.isComplete) return 1;
    const share = (done: number, all: number): number => done / (Math.max(done, all) + 1) / 2;
    return this.#stage === "indexing"
      ? share(this.#rowsRead, this.basis.size)
      : 0.5 + share(this.entries.size, this.#unsortedCount);
  }

  /** The number of entries so far. */
  get size(): number {
    return Math.max(this.#unsortedCount, this.entries.size);
  }

  /** The memory of the entries so far. */
  get bytes(): number {
    return Math.max(this.#unsortedBytes, this.entries.bytes);
  }

  /** Does one step, and returns its cost in bytes. @throws like `moveTo`, after which the build must be discarded */
  step(): number {
    let work = 0;
    while (this.#stage === "indexing" && work < STEP_WORK) {
      const difference = this.#differences.next().value;
      if (difference === undefined) this.#stage = "merging";
      else work += this.#index(difference[0], difference[1], difference[2]);
    }
    for (; this.#stage === "merging" && work < STEP_WORK; work += ENTRY_WORK) {
      const entry = this.#unsorted?.take();
      if (entry === undefined) this.#stage = "complete";
      else this.entries.load(entry, "");
    }
    return work;
  }

  /** @throws {TypeError} if the build has made the index unreadable */
  check(): void {
    if (this.#wasReadable) checkReadable(this, this.basis);
  }

  /** @throws like `step` */
  complete(): this {
    while (!this.isComplete) this.step();
    return this;
  }

  #index(key: Key, old: Packed | undefined, row: Packed | undefined): number {
    this.#rowsRead++;
    if (old === row) return COMPARISON_WORK;
    const bytes = (old?.length ?? 0) + (row?.length ?? 0);
    if (typeof old === "object" && typeof row === "object" && areSameBytes(old, row)) return COMPARISON_WORK + bytes;
    const entries = row === undefined ? [] : entriesOrFailure(this, key, row);
    if (this.#unsorted === undefined) applyMove(this, moveTo(this, key, old, entries));
    else
      for (const entry of entries) {
        this.#unsorted.add(ownEntry(entry));
        this.#unsortedCount++;
        this.#unsortedBytes += entryBytes(entry, "");
      }
    return ROW_WORK + entries.length * ENTRY_WORK + bytes;
  }
}
