/**
 * The unfinished jobs that hold large values of steps, which only their ends free. Only the primary's admission reads
 * this index.
 * @module
 */
import type { JobRef } from "../calls.ts";
import type { LargeValue } from "./large-values.ts";
import { isFinished, type Job } from "./rows.ts";

/** The sizes of the large values that a job's steps hold. */
export function heldBytesOf({ extras: { journal, stream } }: Job): number {
  return (journal?.partBytes ?? 0) + (stream?.partBytes ?? 0);
}

export class StepHolders {
  /** What those hold that have unfinished children, or wait for a worker. */
  familyBytes = 0;
  /** The tokens of the attempts of those that run. */
  readonly #running: Set<bigint> = new Set();
  /** By the token of an attempt: how many values it has staged for steps. */
  readonly #staging: Map<bigint, number> = new Map();
  /** The ids of the journals of those that do not run, by queue. */
  readonly #resting: Map<string, Set<number>> = new Map();
  /** Those that run or count in `familyBytes`, by the ids of their journals. */
  readonly #awake: Map<number, JobRef> = new Map();

  /** The token of the attempt that began first. */
  get leader(): bigint | undefined {
    return leastOf([...this.#running, ...this.#staging.keys()]);
  }

  /** The same among those that are staging a value. */
  get firstStaging(): bigint | undefined {
    return leastOf(this.#staging.keys());
  }

  /** All but those that only sleep or wait for a message, oldest journal first. */
  get awake(): [journal: number, job: JobRef][] {
    return [...this.#awake].sort(([a], [b]) => a - b);
  }

  /** The id of the oldest journal. */
  firstResting(queue: string): number | undefined {
    return leastOf(this.#resting.get(queue) ?? []);
  }

  countJob(job: Job, change: 1 | -1): void {
    const { queue, id, state, holder, extras } = job;
    const bytes = heldBytesOf(job);
    if (bytes === 0 || isFinished(state)) return;
    // Streams and journals take their ids from one counter.
    const age = Math.min(extras.journal?.id ?? Infinity, extras.stream?.id ?? Infinity);
    const isFamily = state === "waiting" || (extras.waits?.children ?? 0) > 0;
    if (isFamily) this.familyBytes += change * bytes;
    if (change === -1) this.#awake.delete(age);
    else if (isFamily || holder !== undefined) this.#awake.set(age, { queue, id });
    if (holder !== undefined) return void this.#running[change === 1 ? "add" : "delete"](holder.token);
    const ids = this.#resting.get(queue) ?? new Set();
    if (change === 1) this.#resting.set(queue, ids.add(age));
    else if (ids.delete(age) && ids.size === 0) this.#resting.delete(queue);
  }

  countStaged({ staged }: LargeValue, change: 1 | -1): void {
    const { token } = staged!;
    if (token === undefined) return;
    const count = (this.#staging.get(token) ?? 0) + change;
    if (count > 0) this.#staging.set(token, count);
    else this.#staging.delete(token);
  }
}

function leastOf<Item extends number | bigint>(items: Iterable<Item>): Item | undefined {
  let least: Item | undefined;
  for (const item of items) if (least === undefined || item < least) least = item;
  return least;
}
