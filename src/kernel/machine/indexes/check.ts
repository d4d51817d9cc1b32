/**
 * Checks that an index in a snapshot still matches its index function, which the user may have edited since
 * (docs/internals/machines.md#indexes). Comparing a count and a checksum is much cheaper than building the index again.
 * @module
 */
import { keyDigest, rowDigest } from "../../util/digests.ts";
import type { Key, Packed, Rows } from "../tables/rows.ts";
import { entriesOrFailure, type IndexDefinition } from "./table-index.ts";

/** Computes the `size` and `digest` that `Rows` would have for the index, without storing any entry. */
export class IndexCheck {
  readonly #index: IndexDefinition;
  #size = 0;
  #digest = 0;

  constructor(index: IndexDefinition) {
    this.#index = index;
  }

  /** Call this once for each row of the table. */
  add(key: Key, row: Packed): void {
    for (const entry of entriesOrFailure(this.#index, key, row)) {
      this.#size++;
      this.#digest = (this.#digest + rowDigest(keyDigest(entry), "")) | 0;
    }
  }

  matches({ size, digest }: Rows): boolean {
    return size === this.#size && digest === this.#digest >>> 0;
  }
}
