/**
 * Asks for a snapshot of a small state whenever users' machines have had no command for a moment. A developer may kill
 * the process and edit a handler. Without the snapshot, the new code would replay old commands and might get different
 * results (docs/internals/machines.md#edits-and-replays).
 * @module
 */
import type { Measured } from "../../protocol/machine-memory.ts";

const PAUSE_MS = 250;
const MAX_STATE_BYTES = 4 << 20;

/** A token bucket bounds the extra writes. The minimum cost accounts for a snapshot's syncs. */
const BURST_BYTES = 8 << 20;
const BYTES_PER_MS = (32 << 10) / 1000;
const MIN_COST_BYTES = 256 << 10;

export class PauseSaves {
  readonly #stateBytes: () => number;
  /** Measures the state. `#stateBytes` is updated only if the iteration finishes. */
  readonly #measure: () => Iterable<Measured>;
  #minCostBytes = MIN_COST_BYTES;
  #lastCommand = 0;
  #dueAt = Number.POSITIVE_INFINITY;
  #affordableAt = Number.NEGATIVE_INFINITY;
  /** When the bucket is full again. */
  #refilledAt = Number.NEGATIVE_INFINITY;

  constructor(stateBytes: () => number, measure: () => Iterable<Measured>) {
    this.#stateBytes = stateBytes;
    this.#measure = measure;
  }

  /** Saves at every pause, whatever the size of the state. */
  static unbounded(): PauseSaves {
    const pauses = new PauseSaves(
      () => 0,
      () => [],
    );
    pauses.#minCostBytes = 0;
    return pauses;
  }

  /** Whether to save now, given the log indexes of the last command to a user's machine and of the newest snapshot. */
  take(lastCommand: number, saved: number, now: number): boolean {
    if (lastCommand !== this.#lastCommand) this.#dueAt = now + PAUSE_MS;
    this.#lastCommand = lastCommand;
    if (now < this.#dueAt || now < this.#affordableAt || lastCommand <= saved) return false;
    // The last measurement may be outdated. If it is too large, check again later; otherwise measure again now.
    this.#dueAt = now + PAUSE_MS;
    if (this.#stateBytes() > MAX_STATE_BYTES) return false;
    this.#dueAt = Number.POSITIVE_INFINITY;
    let measured = 0;
    for (const step of this.#measure()) if ((measured += step.bytes) > MAX_STATE_BYTES) return false;
    const bytes = Math.max(this.#stateBytes(), this.#minCostBytes);
    if (bytes > MAX_STATE_BYTES) return false;
    const refilledAt = Math.max(this.#refilledAt, now) + bytes / BYTES_PER_MS;
    this.#affordableAt = refilledAt - BURST_BYTES / BYTES_PER_MS;
    if (now < this.#affordableAt) this.#dueAt = now;
    else this.#refilledAt = refilledAt;
    return now >= this.#affordableAt;
  }
}
