/**
 * The unfinished jobs that hold large values of steps, which only their ends free
 * (docs/internals/jobs.md#large-steps-take-turns). Only the primary's admission reads this index.
 * @module
 */
import type { LargeValue } from "./large-values.ts";
import { isFinished, type Job } from "./rows.ts";

export class StepHolders {
  /** By the token of an attempt: one for its journal, and one for each value that it has staged for a step. */
  readonly #running: Map<bigint, number> = new Map();
  /** The ids of the journals of those that do not run, by queue. */
  readonly #resting: Map<string, Set<number>> = new Map();

  /** The token of the attempt that began first. */
  get leader(): bigint | undefined {
    let first: bigint | undefined;
    for (const token of this.#running.keys()) if (first === undefined || token < first) first = token;
    return first;
  }

  /** The id of the oldest journal. */
  firstResting(queue: string): number | undefined {
    let first: number | undefined;
    for (const id of this.#resting.get(queue) ?? []) if (first === undefined || id < first) first = id;
    return first;
  }

  countJob({ queue, state, holder, extras: { journal } }: Job, change: 1 | -1): void {
    if (journal?.partBytes === undefined || isFinished(state)) return;
    if (holder !== undefined) return this.#count(holder.token, change);
    const ids = this.#resting.get(queue) ?? new Set();
    if (change === 1) this.#resting.set(queue, ids.add(journal.id));
    else if (ids.delete(journal.id) && ids.size === 0) this.#resting.delete(queue);
  }

  countStaged({ staged }: LargeValue, change: 1 | -1): void {
    if (staged!.token !== undefined) this.#count(staged!.token, change);
  }

  #count(token: bigint, change: 1 | -1): void {
    const count = (this.#running.get(token) ?? 0) + change;
    if (count > 0) this.#running.set(token, count);
    else this.#running.delete(token);
  }
}
