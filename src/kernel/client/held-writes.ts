/**
 * The writes that wait above the session, which therefore cannot keep them in order. A call that lets others go on, such
 * as a lock's release, waits here for them.
 * @module
 */

/**
 * - `"displaced"`: it waits only to follow another write. Its caller cannot know that, so it is always waited for.
 * - `"slow"`: it takes several steps by its nature. Only the locks that were requested before it wait for it.
 */
export type HeldKind = "displaced" | "slow";

export class HeldWrites {
  /** The writes without an outcome, by position, oldest first. */
  readonly #open: Map<number, HeldKind> = new Map();
  /** Each wait, by the position of the first write that it does not cover. */
  readonly #waits: Map<number, PromiseWithResolvers<void>> = new Map();
  #displaced = 0;
  #position = 0;

  /** The position of the next write. */
  get position(): number {
    return this.#position;
  }

  add<Result>(kind: HeldKind, outcome: Promise<Result>): Promise<Result> {
    const position = this.#position++;
    this.#open.set(position, kind);
    if (kind === "displaced") this.#displaced++;
    const remove = (): void => {
      this.#open.delete(position);
      if (kind === "displaced") this.#displaced--;
      if (this.#waits.size > 0) this.#endWaits();
    };
    outcome.then(remove, remove);
    return outcome;
  }

  /** Whether any write is displaced, or a slow one has at least the position `since`. */
  has(since: number): boolean {
    return this.#displaced > 0 || (this.#open.size > 0 && this.#open.keys().some((position) => position >= since));
  }

  /** If `has(since)`, resolves when all the writes so far have their outcome. */
  ended(since: number = Infinity): Promise<void> | undefined {
    if (!this.has(since)) return undefined;
    return this.#waits.getOrInsertComputed(this.#position, () => Promise.withResolvers()).promise;
  }

  #endWaits(): void {
    const [oldest = Infinity] = this.#open.keys();
    for (const [end, wait] of this.#waits) {
      if (end > oldest) return;
      this.#waits.delete(end);
      wait.resolve();
    }
  }
}
