/**
 * Finds the subscriptions that watch a given name, such as a key. A subscription may watch the whole name or a prefix.
 * The cost of a lookup does not grow with the number of other subscriptions.
 * @module
 */
import type { NamePattern } from "../../protocol/access.ts";

type Table<Item> = Map<string, Set<Item>>;

export class NameIndex<Item> {
  readonly #exact: Table<Item> = new Map();
  /** One table for each length of prefix in use. No table and no set is empty. */
  readonly #prefixes: Map<number, Table<Item>> = new Map();

  add({ name, isPrefix }: NamePattern, item: Item): void {
    const table = isPrefix ? this.#prefixes.getOrInsertComputed(name.length, () => new Map()) : this.#exact;
    table.getOrInsertComputed(name, () => new Set()).add(item);
  }

  remove({ name, isPrefix }: NamePattern, item: Item): void {
    const table = isPrefix ? this.#prefixes.get(name.length) : this.#exact;
    const items = table?.get(name);
    if (table === undefined || items === undefined) return;
    items.delete(item);
    if (items.size === 0) table.delete(name);
    if (isPrefix && table.size === 0) this.#prefixes.delete(name.length);
  }

  /** Calls `visit` for each item with a pattern that covers `name`, once for each such pattern. */
  match(name: string, visit: (item: Item) => void): void {
    this.#exact.get(name)?.forEach(visit);
    for (const [length, table] of this.#prefixes) {
      if (length <= name.length) table.get(name.slice(0, length))?.forEach(visit);
    }
  }
}
