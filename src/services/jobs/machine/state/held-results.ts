/**
 * The large results that callers of `result` have yet to fetch (docs/internals/jobs.md#large-values). They count as
 * live data, so they outlast whatever becomes of their jobs.
 * @module
 */
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { JobOutcome, JobRef } from "../calls.ts";
import { MAX_FOLLOWERS_PER_JOB } from "../limits.ts";
import type { Parts } from "../part-calls.ts";
import { partsMemory } from "../quota/lists.ts";
import { decode, type Encoded, encode } from "./encoded.ts";
import type { LargeValues } from "./large-values.ts";
import { jobKey } from "./rows.ts";

/** Well below the time for which other values wait for quota, so that a stuck caller fails no job. */
export const HELD_MS = 120_000;
const ROW_MEMORY = 500;
const READER_MEMORY = 100;

export interface HeldResult {
  /** Its job's `jobKey`. */
  readonly key: string;
  readonly order: number;
  readonly expiresAt: number;
  readonly outcome: Encoded;
  readonly parts: Parts;
  readonly readers: readonly SessionId[];
}

export class HeldResults {
  /** By `order`, and so oldest first. */
  readonly rows: VersionedMap<number, HeldResult> = new VersionedMap((a, b) => a - b);
  /** What the rows take with their values. */
  bytes = 0;
  /** What the values take. */
  valueBytes = 0;
  /** The part of `valueBytes` that a job or a recent outcome counts as droppable. It must be taken off there. */
  sharedBytes = 0;
  readonly #largeValues: LargeValues;
  readonly #byKey: Map<string, HeldResult> = new Map();
  readonly #bySession: Map<SessionId, Set<string>> = new Map();
  /** The ids of the held values. */
  readonly #held: Set<number> = new Set();
  /** How often each large result, held or not, is counted as droppable. */
  readonly #droppable: Map<number, number> = new Map();

  constructor(largeValues: LargeValues) {
    this.#largeValues = largeValues;
  }

  get deadline(): number {
    return this.#oldest?.expiresAt ?? Infinity;
  }

  /** For an outcome with `parts`. The time runs from the newest reader. */
  hold({ queue, id }: JobRef, outcome: JobOutcome, sessions: readonly SessionId[], order: number, date: number): void {
    const key = jobKey(queue, id);
    const old = this.#byKey.get(key);
    const readers = [...new Set([...(old?.readers ?? []), ...sessions])];
    if (readers.length === old?.readers.length || readers.length > MAX_FOLLOWERS_PER_JOB) return;
    this.#delete(old);
    this.insert({ key, order, expiresAt: date + HELD_MS, outcome: encode(outcome), parts: outcome.parts!, readers });
  }

  /** For a reader that has missed its notice. */
  find({ queue, id }: JobRef, session: SessionId): JobOutcome | undefined {
    const row = this.bytes === 0 ? undefined : this.#byKey.get(jobKey(queue, id));
    return row?.readers.includes(session) ? (decode(row.outcome) as JobOutcome) : undefined;
  }

  release({ queue, id }: JobRef, session: SessionId): void {
    this.#release(jobKey(queue, id), session);
  }

  releaseAll(session: SessionId): void {
    for (const key of [...(this.#bySession.get(session) ?? [])]) this.#release(key, session);
  }

  forget({ queue, id }: JobRef): void {
    if (this.bytes > 0) this.#delete(this.#byKey.get(jobKey(queue, id)));
  }

  expire(date: number, limit: number): void {
    for (let count = 0; count < limit && this.deadline <= date; count++) this.#delete(this.#oldest);
  }

  countDroppable(parts: Parts, change: 1 | -1): void {
    const uses = (this.#droppable.get(parts.id) ?? 0) + change;
    if (uses > 0) this.#droppable.set(parts.id, uses);
    else this.#droppable.delete(parts.id);
    if (this.#held.has(parts.id)) this.sharedBytes += change * partsMemory(parts);
  }

  insert(row: HeldResult): void {
    this.rows.set(row.order, row);
    this.#byKey.set(row.key, row);
    this.#held.add(row.parts.id);
    for (const reader of row.readers) this.#bySession.getOrInsertComputed(reader, () => new Set()).add(row.key);
    this.#count(row, 1);
  }

  get #oldest(): HeldResult | undefined {
    return this.bytes === 0 ? undefined : firstEntry(this.rows)?.[1];
  }

  #release(key: string, session: SessionId): void {
    const row = this.#byKey.get(key);
    if (!row?.readers.includes(session)) return;
    this.#delete(row);
    if (row.readers.length > 1) this.insert({ ...row, readers: row.readers.filter((reader) => reader !== session) });
  }

  #delete(row: HeldResult | undefined): void {
    if (row === undefined) return;
    this.rows.delete(row.order);
    this.#byKey.delete(row.key);
    this.#held.delete(row.parts.id);
    for (const reader of row.readers) {
      const keys = this.#bySession.get(reader)!;
      if (keys.delete(row.key) && keys.size === 0) this.#bySession.delete(reader);
    }
    this.#count(row, -1);
  }

  #count({ key, outcome, parts, readers }: HeldResult, change: 1 | -1): void {
    const value = change * partsMemory(parts);
    this.bytes += value + change * (ROW_MEMORY + 2 * (key.length + outcome.length) + readers.length * READER_MEMORY);
    this.valueBytes += value;
    this.sharedBytes += value * (this.#droppable.get(parts.id) ?? 0);
    this.#largeValues.count(parts, change);
  }
}
