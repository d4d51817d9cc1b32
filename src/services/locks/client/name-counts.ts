/**
 * A count for each lock name. Names with a count of zero take no memory.
 * @module
 */
import { NameMap } from "../machine/name-map.ts";

export class NameCounts {
  readonly #counts: NameMap<number> = new NameMap();

  has(name: string): boolean {
    return this.#counts.has(name);
  }

  add(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }

  remove(name: string): void {
    const rest = (this.#counts.get(name) ?? 0) - 1;
    if (rest > 0) this.#counts.set(name, rest);
    else this.#counts.delete(name);
  }
}
