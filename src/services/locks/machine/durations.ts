/**
 * A histogram of durations for monitoring. It is local to this process: no command reads it, no snapshot contains it,
 * and it starts again from zero when a snapshot is restored.
 * @module
 */
import type { Gauge } from "../../../kernel/machine/definitions/definition.ts";

const BOUNDS_MS: readonly number[] = [1, 5, 25, 100, 500, 2500, 10_000, 60_000, 600_000];

/** A histogram of durations in milliseconds. */
export class Durations {
  /** Cumulative: `#counts[i]` is the number of durations of at most `BOUNDS_MS[i]`. */
  readonly #counts: number[] = BOUNDS_MS.map(() => 0);
  #count = 0;
  #sumMs = 0;

  /** Counts one duration. */
  add(durationMs: number): void {
    // The client reports how long it waited, and any finite number is valid input: the sum must stay finite.
    const ms = Math.min(Math.max(0, durationMs), Number.MAX_SAFE_INTEGER);
    this.#count++;
    this.#sumMs += ms;
    for (let at = BOUNDS_MS.length - 1; at >= 0 && ms <= BOUNDS_MS[at]!; at--) this.#counts[at]!++;
  }

  /** The buckets as `NAME.le.BOUND`, then `NAME.sum` and `NAME.count`. */
  gauges(name: string): Gauge[] {
    return [
      ...BOUNDS_MS.map((bound, at) => ({ name: `${name}.le.${bound}`, value: this.#counts[at]! })),
      { name: `${name}.sum`, value: this.#sumMs },
      { name: `${name}.count`, value: this.#count },
    ];
  }
}
