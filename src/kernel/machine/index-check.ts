/**
 * Finds a stored index that its function no longer gives, as after an edit without a new version
 * (docs/internals/machines.md). It compares results and never source text, which a bundler changes and an edited helper
 * does not.
 * @module
 */
import { keyDigest, rowDigest } from "../util/digests.ts";
import { entryFor, type IndexDefinition } from "./table-index.ts";
import type { Key, Packed, Rows } from "./table-rows.ts";

/** Sums the entries that the function gives as `Rows` would, so it holds none of them and searches no tree. */
export class IndexCheck {
  readonly #index: IndexDefinition;
  #size = 0;
  #digest = 0;
  #failure: string | undefined;

  constructor(index: IndexDefinition) {
    this.#index = index;
  }

  /** Must get each row of the table once. */
  add(key: Key, row: Packed): void {
    if (this.#failure !== undefined) return;
    try {
      const entry = entryFor(this.#index, key, row);
      if (entry === undefined) return;
      this.#size++;
      this.#digest = (this.#digest + rowDigest(keyDigest(entry), "")) >>> 0;
    } catch (error) {
      this.#failure = (error as TypeError).message;
    }
  }

  /** `undefined` if the function gives exactly these entries. */
  differenceFrom({ size, digest }: Rows): string | undefined {
    if (this.#failure !== undefined) return this.#failure;
    if (size !== this.#size) return `it has ${size} of the rows, and the function now selects ${this.#size}`;
    return digest === this.#digest ? undefined : "the function now gives other parts";
  }
}
