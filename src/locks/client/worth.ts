/**
 * Which locks it is worth to keep after use. One that goes back to others before it is taken again has cost them a message and
 * a commit more than it has saved: the next times it is given back at once.
 * @module
 */

/** After so many uses in a row at most it is tried again. */
const MOST_SPARED = 64;

/** Of so many locks it is remembered. */
const MOST_NAMES = 1024;

interface Spared {
  /** Uses after which it is still given back at once. */
  left: number;
  /** How many these were. */
  readonly all: number;
}

export class Worth {
  readonly #spared: Map<string, Spared> = new Map();

  /** Others want a lock that was kept; `isReused`: it had been taken again by then. */
  revoked(name: string, isReused: boolean): void {
    const before = this.#spared.get(name)?.all ?? 0;
    this.#spared.delete(name);
    if (isReused) return;
    const all = Math.min(MOST_SPARED, Math.max(1, 2 * before));
    // In the order in which they were found: the oldest is forgotten.
    this.#spared.set(name, { left: all, all });
    if (this.#spared.size > MOST_NAMES) this.#spared.delete(this.#spared.keys().next().value as string);
  }

  /** Whether to keep it after the use that is asked for now. */
  mayKeep(name: string): boolean {
    const spared = this.#spared.get(name);
    if (spared === undefined || spared.left === 0) return true;
    spared.left--;
    return false;
  }
}
