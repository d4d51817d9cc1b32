/**
 * At the quota, a job's first record waits for begun jobs to make room. It holds a slot that they may need, so the wait
 * must end even if no room appears.
 * @module
 */

const FIRST_RECORD_WAIT_MS = 5000;

/** All first records share one wait, so that only one at a time passes without room. */
export class FirstRecordWait {
  #since: number | undefined;
  /** The size of the record whose append ends the wait: the largest that waits, or the one that was let pass. */
  #awaitedBytes = 0;

  /** Notes a record that finds no room, and returns whether it may pass all the same. */
  letsPass(bytes: number, now: number): boolean {
    this.#since ??= now;
    const isOverdue = now - this.#since >= FIRST_RECORD_WAIT_MS;
    this.#awaitedBytes = isOverdue ? bytes : Math.max(this.#awaitedBytes, bytes);
    return isOverdue;
  }

  /** Room for a small record is no progress for a large one, so a stream of small ones must not restart its wait. */
  appended(bytes: number): void {
    if (bytes < this.#awaitedBytes) return;
    this.#since = undefined;
    this.#awaitedBytes = 0;
  }
}
