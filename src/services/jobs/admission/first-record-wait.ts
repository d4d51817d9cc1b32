import { SHORTAGE } from "../machine/quota/shares.ts";

/**
 * A job's first record waits for begun jobs to free quota. It holds a slot that they may need, so the wait must end
 * even if none is freed. All first records share one wait, so that only one at a time passes without free quota.
 */
export class FirstRecordWait {
  #since: number | undefined;
  /** The size of the record whose append ends the wait: the largest that waits, or the one that was let pass. */
  #awaitedBytes = 0;

  /** Notes a command that finds no free quota, and returns whether it may pass all the same. */
  letsPass(kind: string, bytes: number, now: number): boolean {
    if (kind !== "firstRecord") return false;
    this.#since ??= now;
    const isOverdue = now - this.#since >= SHORTAGE.firstRecordWaitMs;
    this.#awaitedBytes = isOverdue ? bytes : Math.max(this.#awaitedBytes, bytes);
    return isOverdue;
  }

  /**
   * Free quota for a small record is no progress for a large one, so a stream of small ones must not restart its wait.
   */
  appended(kind: string, bytes: number): void {
    if (kind !== "firstRecord" || bytes < this.#awaitedBytes) return;
    this.#since = undefined;
    this.#awaitedBytes = 0;
  }
}
