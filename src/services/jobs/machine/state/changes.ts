/**
 * The jobs that the last entries have written, so that a watch runs again only when its own job changes. This is no
 * part of the state: where a replica lacks the record, all its watches run.
 * @module
 */
import type { JobRef } from "../calls.ts";
import { jobKey } from "./rows.ts";

/** The quota does not count the rings. With the longest names and ids they retain about 6 MiB. */
const KEPT_CHANGES = 4096;
/** Stands for all that is not one job. No job has this key. */
const ANYTHING_ELSE = "";

export class RecentChanges {
  /** Three rings. Joining queue and id here would cost every write, even with no watcher. */
  readonly #queues: string[] = [];
  readonly #ids: string[] = [];
  readonly #seqnos: number[] = [];
  #count = 0;
  /** The changes from this number on have no log index yet. */
  #stamped = 0;
  /** Every change after this log index is in the rings. */
  #knownAfter = Infinity;

  note({ queue, id }: JobRef): void {
    const at = this.#count++ % KEPT_CHANGES;
    if (at < this.#seqnos.length) this.#knownAfter = Math.max(this.#knownAfter, this.#seqnos[at]!);
    this.#queues[at] = queue;
    this.#ids[at] = id;
  }

  /** The present entry changes what any job may show. */
  noteAll(): void {
    this.#knownAfter = Infinity;
  }

  /** Ends an entry. The writes of a `drop` or a restore, which know no log index, count as part of the next. */
  stamp(seqno: number): void {
    const isOverrun = this.#count - this.#stamped > KEPT_CHANGES;
    if (isOverrun || this.#knownAfter === Infinity) this.#knownAfter = seqno;
    for (let number = Math.max(this.#stamped, this.#count - KEPT_CHANGES); number < this.#count; number++)
      this.#seqnos[number % KEPT_CHANGES] = seqno;
    this.#stamped = this.#count;
  }

  /** For `changedNames`. */
  since(after: number): string[] | undefined {
    if (after < this.#knownAfter || this.#count - this.#stamped > KEPT_CHANGES) return undefined;
    const names = [ANYTHING_ELSE];
    for (let number = this.#count - 1; number >= Math.max(0, this.#count - KEPT_CHANGES); number--) {
      const at = number % KEPT_CHANGES;
      if (number < this.#stamped && this.#seqnos[at]! <= after) break;
      names.push(jobKey(this.#queues[at]!, this.#ids[at]!));
    }
    return names;
  }
}
