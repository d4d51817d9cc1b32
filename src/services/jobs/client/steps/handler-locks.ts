/**
 * The locks that one run of a handler takes with `acquire`.
 * @module
 */
import { nextOrder, type Scope, type TrackedLock } from "../../../common/scopes.ts";
import { UnsentWrites } from "../unsent-writes.ts";

export class HandlerLocks implements Scope {
  readonly order: number = nextOrder();
  readonly isOpen: boolean;
  readonly writes: UnsentWrites = new UnsentWrites();
  #locks: TrackedLock[] = [];
  #sweepAt = 0;

  /**
   * An open scope is released like the callback of a lock, which suits a replay whose `finally` blocks may never run. A
   * closed one only watches. Steps do not inherit it, so their own locks do not count.
   */
  constructor({ isOpen }: Pick<Scope, "isOpen">) {
    this.isOpen = isOpen;
  }

  get isAnyHeld(): boolean {
    return this.#locks.some(({ isOver }) => !isOver);
  }

  acquired(lock: TrackedLock): void {
    if (this.#locks.push(lock) < this.#sweepAt) return;
    this.#locks = this.#locks.filter(({ isOver }) => !isOver);
    this.#sweepAt = 2 * this.#locks.length;
  }

  release(): void {
    for (const lock of this.#locks.splice(0)) lock.release().catch(() => {});
  }
}
