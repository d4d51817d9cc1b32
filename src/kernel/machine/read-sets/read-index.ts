/**
 * Records the *read set* of each live query on one machine: the keys, ranges and fields that it has read
 * (docs/internals/machines.md#live-queries). The primary executes a query again only after a write to its read set. The
 * results of the machine's deadline hooks are cached in the same way. Read sets are local to the node, and never reach
 * a reply, the log or a snapshot.
 * @module
 */
import type { ReadExtent, ReadIndex } from "../../protocol/machine.ts";
import type { MachineInstance } from "../runner/instance.ts";
import type { Key, KeyPart } from "../tables/keys.ts";
import type { StoredTable, TableState } from "../tables/table-state.ts";
import { FieldReaders } from "./field-readers.ts";
import { type Read, type ReadersOwner, TableReaders } from "./table-readers.ts";

/** The estimated memory overhead of one read, and of each part of a key. */
const READ_BYTES = 288;
const PART_BYTES = 32;
/** The most memory for the reads of one query. */
const MAX_SET_BYTES = 512 * 1024;

interface ReadSet<Query> {
  readonly reads: readonly Read<Query>[];
  readonly bytes: number;
}

/** The state whose reads and writes are reported. */
interface Watched<Query> {
  readonly state: TableState;
  readonly fields: FieldReaders<Query>;
  stored: readonly StoredTable[];
}

export class TableReadIndex<Query> implements ReadIndex<Query>, ReadersOwner<Query> {
  recording: Read<Query>[] | undefined;
  readonly stale: Set<Query> = new Set();
  /** The memory of the live queries' read sets. The hooks' read sets are not counted. */
  bytes = 0;
  isClosed = false;
  readonly #machine: Pick<MachineInstance, "tables">;
  readonly #sets: Map<Query, ReadSet<Query>> = new Map();
  /** A dummy query for each hook, under which its read set is stored. */
  readonly #hooks: Map<string, Query> = new Map();
  #watched: Watched<Query> | undefined;
  #recorded: readonly Read<Query>[] = [];

  constructor(machine: Pick<MachineInstance, "tables">) {
    this.#machine = machine;
    this.follow();
  }

  get hasTables(): boolean {
    return this.#watched !== undefined;
  }

  record<Result>(run: () => Result): Result {
    this.#recorded = this.recording = [];
    try {
      return run();
    } finally {
      this.recording = undefined;
    }
  }

  keep(query: Query, maxBytes: number): ReadExtent {
    this.bytes -= this.#sets.get(query)?.bytes ?? 0;
    const { reads, bytes } = this.#register(query, this.#recorded, maxBytes);
    this.#recorded = [];
    this.bytes += bytes;
    return reads.length === 0 ? "nothing" : reads.some(isWhole) ? "whole" : "part";
  }

  /** Combines `record` and `keep` for a hook, without disturbing a query's recording. Call `isCurrent` just before. */
  recordHook<Result>(hook: string, run: () => Result): Result {
    const standIn = this.#hooks.getOrInsertComputed(hook, () => ({}) as Query);
    const reads = (this.recording = []);
    try {
      return run();
    } finally {
      this.recording = undefined;
      this.#register(standIn, reads, MAX_SET_BYTES);
    }
  }

  /** Whether nothing that the hook has read has been written since its `recordHook`. */
  isCurrent(hook: string): boolean {
    this.follow();
    const standIn = this.#hooks.get(hook);
    return standIn !== undefined && !this.stale.has(standIn);
  }

  #register(query: Query, recorded: readonly Read<Query>[], maxBytes: number): ReadSet<Query> {
    const old = this.#unregister(query);
    let reads = recorded;
    let bytes = bytesOf(reads);
    const isTooLarge = bytes > Math.min(MAX_SET_BYTES, maxBytes + (old?.bytes ?? 0));
    if (isTooLarge || reads.some(isWhole)) {
      reads = coarsened(reads, isTooLarge);
      bytes = bytesOf(reads);
    }
    for (const read of reads) read.table.add(detached(read), query);
    for (const read of old?.reads ?? []) read.table.prune(read);
    const set = { reads, bytes };
    this.#sets.set(query, set);
    return set;
  }

  delete(query: Query): void {
    this.bytes -= this.#sets.get(query)?.bytes ?? 0;
    this.#forget(query);
  }

  #forget(query: Query): void {
    for (const read of this.#unregister(query)?.reads ?? []) read.table.prune(read);
    this.#sets.delete(query);
  }

  collect(visit: (query: Query) => void): void {
    this.follow();
    if (this.stale.size === 0) return;
    for (const [hook, standIn] of this.#hooks) {
      if (!this.stale.has(standIn)) continue;
      this.#forget(standIn);
      this.#hooks.delete(hook);
    }
    for (const query of this.stale) visit(query);
    this.stale.clear();
  }

  close(): void {
    this.isClosed = true;
    this.#unwatch();
  }

  #unwatch(): void {
    if (this.#watched === undefined) return;
    this.#watched.state.onView = undefined;
    for (const { rows } of this.#watched.stored) rows.watcher = undefined;
    this.#watched = undefined;
  }

  #unregister(query: Query): ReadSet<Query> | undefined {
    const set = this.#sets.get(query);
    if (set === undefined) return undefined;
    this.stale.delete(query);
    for (const read of set.reads) read.table.remove(read, query);
    return set;
  }

  /** Detects the changes that tables do not report: to the other fields, the set of tables, or the whole state. */
  follow(): void {
    const watched = this.#watched;
    const state = this.#machine.tables;
    if (watched === undefined ? state === undefined : state === watched.state && this.#update(watched)) return;
    // A restore or a migration has replaced the state, or a command has added or removed a field.
    if (watched !== undefined) for (const query of this.#sets.keys()) this.stale.add(query);
    this.#unwatch();
    if (state === undefined || !isWatchable(state)) return;
    const fields = new FieldReaders(this, state);
    this.#watched = { state, fields, stored: state.stored };
    state.onView = (view) => void (this.recording !== undefined && fields.watch(view));
    for (const { rows } of state.stored) rows.watcher = new TableReaders(this, rows.size);
  }

  /** Returns `false` if the changes concern every query. */
  #update(watched: Watched<Query>): boolean {
    const { state, fields, stored: before } = watched;
    if (!fields.update(state, state.stored !== before)) return false;
    if (state.stored === before) return true;
    if (!isWatchable(state)) return false;
    for (const { name, index, rows } of before) {
      if (state.stored.some((one) => one.rows === rows && one.name === name && one.index === index)) continue;
      (rows.watcher as TableReaders<Query>).reportAll();
      rows.watcher = undefined;
    }
    for (const { rows } of state.stored) rows.watcher ??= new TableReaders(this, rows.size);
    watched.stored = state.stored;
    return true;
  }
}

/** A machine may have loaded an older copy of this package, whose tables report nothing. */
function isWatchable({ stored }: TableState): boolean {
  return stored.every(({ rows }) => "watcher" in rows);
}

function isWhole<Query>({ kind, low, high, except }: Read<Query>): boolean {
  return kind === "all" || (kind === "range" && low === undefined && high === undefined && except === undefined);
}

/** Merges the reads of a table into one whole-table read, if it was read whole anyway or if `isTooLarge`. */
function coarsened<Query>(reads: readonly Read<Query>[], isTooLarge: boolean): Read<Query>[] {
  const whole = new Set(reads.filter((read) => isTooLarge || isWhole(read)).map(({ table }) => table));
  return [...[...whole].map((table) => table.wholeRead()), ...reads.filter(({ table }) => !whole.has(table))];
}

function bytesOf<Query>(reads: readonly Read<Query>[]): number {
  let bytes = 0;
  for (const { low, high, except } of reads) bytes += READ_BYTES + keyBytes(low) + keyBytes(high) + keyBytes(except);
  return bytes;
}

function keyBytes(key: Key | undefined): number {
  if (key === undefined) return 0;
  if (typeof key === "object") return key.reduce<number>((sum, part) => sum + keyBytes(part), PART_BYTES);
  if (typeof key === "bigint") return PART_BYTES + key.toString(16).length;
  return PART_BYTES + (typeof key === "string" ? 2 * key.length : 0);
}

/** Copies the read's keys, because a substring keeps its source in memory, which may be a large input or row. */
function detached<Query>(read: Read<Query>): Read<Query> {
  const isPoint = read.low === read.high;
  read.low = copyOf(read.low);
  read.high = isPoint ? read.low : copyOf(read.high);
  read.except = copyOf(read.except);
  return read;
}

function copyOf(key: Key | undefined): Key | undefined {
  if (typeof key === "object") return key.map(copyOf) as KeyPart[];
  return typeof key === "string" ? ` ${key}`.slice(1) : key;
}
