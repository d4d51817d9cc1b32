/**
 * Counts the running jobs that have unfinished children, in each queue and group. Only queries read this index.
 * @module
 */
import { type Job, jobKey } from "./rows.ts";

export class RunningParents {
  /** By the `jobKey` of queue and group. The whole queue is under the empty name. */
  readonly #counts: Map<string, number> = new Map();

  countIn(queue: string, group: string = ""): number {
    return this.#counts.get(jobKey(queue, group)) ?? 0;
  }

  countJob({ queue, state, extras: { waits, group } }: Job, change: 1 | -1): void {
    if (state !== "running" || waits === undefined || waits.children === 0) return;
    for (const name of new Set(["", group ?? ""])) {
      const count = this.countIn(queue, name) + change;
      if (count > 0) this.#counts.set(jobKey(queue, name), count);
      else this.#counts.delete(jobKey(queue, name));
    }
  }
}
