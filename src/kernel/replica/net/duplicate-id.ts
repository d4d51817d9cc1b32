/**
 * Detects two processes that use one node id, for example after a disk was cloned. They may look identical, so the only
 * sign is that their connections to this node replace each other again and again. A restart replaces at most one
 * connection, and delayed dials arrive in one burst, so neither is mistaken for a clone.
 * @module
 */
import { quoted } from "../../auth/rights.ts";
import type { NodeId } from "../../protocol/view.ts";

/** A longer gap ends a series of replacements. A live peer whose connection is replaced redials within 500 ms. */
const MAX_GAP_MS = 2000;
const MIN_DURATION_MS = 3000;
const MIN_REPLACEMENTS = 8;

/** A series of replacements of one peer's connection. */
export class Replacements {
  #count = 0;
  #firstAt = 0;
  #lastAt = Number.NEGATIVE_INFINITY;
  #origins: readonly string[] = [];

  /** Records a replacement. `origins` are the addresses of the old and the new connection, for the warning. */
  add(origins: readonly string[], now: number): void {
    if (now - this.#lastAt > MAX_GAP_MS) {
      this.#count = 0;
      this.#firstAt = now;
    }
    this.#count++;
    this.#lastAt = now;
    this.#origins = origins;
  }

  problem(id: NodeId, now: number): string | undefined {
    const isLong = this.#count >= MIN_REPLACEMENTS && this.#lastAt - this.#firstAt >= MIN_DURATION_MS;
    if (!isLong || now - this.#lastAt > MAX_GAP_MS) return undefined;
    const origins = [...new Set(this.#origins)].sort().join(" and ");
    return `two processes run as node ${quoted(id)} (${origins}): stop the clone, and give each node its own id and data`;
  }
}
