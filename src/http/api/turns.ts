/**
 * Lets a fixed number of tasks run at once, and the others in the order in which they asked.
 * @module
 */

export class Turns {
  readonly #waiting: Set<() => void> = new Set();
  #free: number;

  constructor(count: number) {
    this.#free = count;
  }

  /** Resolves when it is the caller's turn, or when `until` aborts. The turn lasts until then. */
  take(until: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (until.aborted) return resolve();
      const begin = (): void => resolve();
      this.#waiting.add(begin);
      until.addEventListener("abort", () => {
        if (this.#waiting.delete(begin)) return resolve();
        this.#free++;
        this.#advance();
      });
      this.#advance();
    });
  }

  #advance(): void {
    for (const begin of this.#waiting) {
      if (this.#free === 0) return;
      this.#free--;
      this.#waiting.delete(begin);
      begin();
    }
  }
}
