/**
 * What the machine remembers of the last minute, from version 3: how many jobs finished, and the outcomes of those that
 * a queue's retention has deleted already. Without the outcomes, a fast job would be gone between `add` and `result`.
 * @module
 */

import { firstEntry, VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { JobInfo, JobOutcome, JobRef } from "../calls.ts";
import { MAX_VALUE_DEPTH } from "../limits.ts";
import type { Parts } from "../part-calls.ts";
import { partsMemory } from "../quota/lists.ts";
import type { JobsRules } from "../rules.ts";
import { decode, type Encoded, encode } from "./encoded.ts";
import type { HeldResults } from "./held-results.ts";
import type { LargeValues } from "./large-values.ts";
import { defined, type Job, jobKey } from "./rows.ts";

export const RECENT_MS = 60_000;
export const MAX_RECENT_OUTCOME_BYTES: number = 8 * 1024 * 1024;
/** Outcomes expire at multiples of this, so that they cause few ticks. */
const EXPIRY_STEP_MS = 5000;
const ROW_MEMORY = 400;

export interface RecentOutcome {
  /** Its job's `jobKey`. */
  readonly key: string;
  readonly order: number;
  readonly expiresAt: number;
  readonly outcome: Encoded;
  /** Its result, if that is large. */
  readonly parts?: Parts;
}

/** What `watch` shows of a deleted job besides its outcome. */
export type Remains = Pick<JobInfo, "attempts" | "addedAt" | "at" | "key" | "slot" | "group">;

export interface FoundOutcome {
  readonly outcome: JobOutcome;
  readonly bytes: number;
  /** When the job ended, to within a few seconds. */
  readonly at: number;
  /** From version 7. */
  readonly remains?: Remains | undefined;
}

export class RecentOutcomes {
  /** In the order in which their jobs finished. */
  readonly rows: VersionedMap<number, RecentOutcome> = new VersionedMap((a, b) => a - b);
  /** What the rows count towards the quota. All of it can be dropped. */
  bytes = 0;
  /** The part of `bytes` that large results take. Only the quota bounds it. */
  largeBytes = 0;
  readonly #byKey: Map<string, RecentOutcome> = new Map();
  readonly #largeValues: LargeValues;
  readonly #heldResults: HeldResults;

  constructor(largeValues: LargeValues, heldResults: HeldResults) {
    this.#heldResults = heldResults;
    this.#largeValues = largeValues;
  }

  get deadline(): number {
    return this.#oldest?.expiresAt ?? Infinity;
  }

  find(queue: string, id: string): FoundOutcome | undefined {
    const row = this.#byKey.get(jobKey(queue, id));
    if (row === undefined) return undefined;
    const { remains, ...outcome } = decode(row.outcome) as JobOutcome & Pick<FoundOutcome, "remains">;
    return { outcome, remains, bytes: row.outcome.length, at: row.expiresAt - RECENT_MS };
  }

  keep(job: Job, outcome: JobOutcome, attempts: number, { remembersDeepResults, remembersJobs }: JobsRules): void {
    const { addedAt, at, key, slot, extras } = job;
    const kept = remembersJobs
      ? { ...outcome, remains: defined({ attempts, addedAt, at, key, slot, group: extras.group }) }
      : outcome;
    const encoded = encode(kept, MAX_VALUE_DEPTH + (remembersDeepResults ? 1 : 0));
    const expiresAt = Math.ceil((job.at + RECENT_MS) / EXPIRY_STEP_MS) * EXPIRY_STEP_MS;
    const large = defined({ parts: extras.resultParts });
    this.insert({ key: jobKey(job.queue, job.id), order: job.order, expiresAt, outcome: encoded, ...large });
    while (this.bytes - this.largeBytes > MAX_RECENT_OUTCOME_BYTES) this.#delete(this.#oldest);
  }

  insert(row: RecentOutcome): void {
    this.rows.set(row.order, row);
    this.#byKey.set(row.key, row);
    this.#count(row, 1);
  }

  forget({ queue, id }: JobRef): void {
    if (this.bytes > 0) this.#delete(this.#byKey.get(jobKey(queue, id)));
  }

  expire(date: number, limit: number): void {
    for (let count = 0; count < limit && this.deadline <= date; count++) this.#delete(this.#oldest);
  }

  shrinkTo(bytes: number): void {
    while (this.bytes - this.#heldResults.sharedBytes > Math.max(0, bytes)) this.#delete(this.#oldest);
  }

  get #oldest(): RecentOutcome | undefined {
    return this.bytes === 0 ? undefined : firstEntry(this.rows)?.[1];
  }

  #delete(row: RecentOutcome | undefined): void {
    if (row === undefined) return;
    this.rows.delete(row.order);
    this.#byKey.delete(row.key);
    this.#count(row, -1);
  }

  #count(row: RecentOutcome, change: 1 | -1): void {
    this.bytes += change * (memoryOf(row) + partsMemory(row.parts));
    if (row.parts === undefined) return;
    this.largeBytes += change * partsMemory(row.parts);
    this.#heldResults.countDroppable(row.parts, change);
    this.#largeValues.count(row.parts, change);
  }
}

function memoryOf({ key, outcome }: RecentOutcome): number {
  return ROW_MEMORY + 2 * key.length + (typeof outcome === "string" ? 2 : 1) * outcome.length;
}

/** The number of jobs that finished in each second, by the date at which it began. It has at most a minute of them. */
export type FinishCounts = Map<number, number>;

export function countFinish(counts: FinishCounts, date: number): void {
  const second = date - (date % 1000);
  const count = counts.get(second);
  if (count === undefined) for (const old of counts.keys()) if (!isRecent(old, date)) counts.delete(old);
  counts.set(second, (count ?? 0) + 1);
}

export function finishedRecently(counts: FinishCounts, date: number): number {
  return [...counts].reduce((sum, [second, count]) => sum + (isRecent(second, date) ? count : 0), 0);
}

/** The date can step back. */
function isRecent(second: number, date: number): boolean {
  return second <= date && second > date - RECENT_MS;
}
