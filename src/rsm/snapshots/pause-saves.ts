/**
 * Calls for a snapshot of a small state once the commands of users' machines pause. A process that is interrupted and
 * edited then has none of them to replay (docs/internals/edits.md).
 * @module
 */

const PAUSE_MS = 250;
const MAX_STATE_BYTES = 4 << 20;

/** A token bucket bounds the extra writes. The minimum cost stands for the syncs of a snapshot. */
const BURST_BYTES = 8 << 20;
const BYTES_PER_MS = (32 << 10) / 1000;
const MIN_COST_BYTES = 256 << 10;

export class PauseSaves {
  readonly #stateBytes: () => number;
  #lastCommand = 0;
  #dueAt = Number.POSITIVE_INFINITY;
  /** When the bucket is full again. */
  #refilledAt = Number.NEGATIVE_INFINITY;

  constructor(stateBytes: () => number) {
    this.#stateBytes = stateBytes;
  }

  /** Whether to save now. The arguments are the log indexes of the last such command and of the newest snapshot. */
  take(lastCommand: number, saved: number, now: number): boolean {
    if (lastCommand !== this.#lastCommand) this.#dueAt = now + PAUSE_MS;
    this.#lastCommand = lastCommand;
    if (now < this.#dueAt || lastCommand <= saved) return false;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const bytes = Math.max(this.#stateBytes(), MIN_COST_BYTES);
    if (bytes > MAX_STATE_BYTES) return false;
    const refilledAt = Math.max(this.#refilledAt, now) + bytes / BYTES_PER_MS;
    const affordableAt = refilledAt - BURST_BYTES / BYTES_PER_MS;
    if (now < affordableAt) this.#dueAt = affordableAt;
    else this.#refilledAt = refilledAt;
    return now >= affordableAt;
  }
}
