/**
 * The cancels and retries that have yet to reach the children of their jobs.
 * @module
 */
import { VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { JobRef } from "../calls.ts";
import { type Cascade, jobKey } from "./rows.ts";

export class Cascades {
  /** By the id of the parent's journal. */
  readonly rows: VersionedMap<number, Cascade> = new VersionedMap((a, b) => a - b);
  /** By the parent's `jobKey`. A cascade outlasts its job's row, so a later job with that id can have another. */
  readonly #ids: Map<string, Set<number>> = new Map();

  get size(): number {
    return this.rows.size;
  }

  /** The ids of the journals, in no particular order. */
  of({ queue, id }: JobRef): Iterable<number> {
    return this.#ids.get(jobKey(queue, id)) ?? [];
  }

  set(id: number, cascade: Cascade): void {
    if (!this.rows.has(id)) this.#ids.getOrInsertComputed(jobKey(cascade.queue, cascade.id), () => new Set()).add(id);
    this.rows.set(id, cascade);
  }

  delete(id: number): void {
    const { queue, id: parent } = this.rows.get(id)!;
    const ids = this.#ids.get(jobKey(queue, parent))!;
    if (ids.delete(id) && ids.size === 0) this.#ids.delete(jobKey(queue, parent));
    this.rows.delete(id);
  }
}
