/**
 * `Map` and `Set` for lock names, in insertion order. V8 hashes a string of more than 16,383 characters by its length
 * alone, so a plain `Map` of names at the length limit takes quadratic time.
 * @module
 */

const MAX_HASHED_LENGTH = 16_383;

/** Stands in for a name that is too long to hash. */
interface LongName {
  readonly name: string;
}

export class NameMap<Value> implements Iterable<[string, Value]> {
  readonly #values: Map<string | LongName, Value> = new Map();
  /** Long names by their hashable head, then by the rest. */
  #long: Map<string, Map<string, LongName>> | undefined;

  get size(): number {
    return this.#values.size;
  }

  get(name: string): Value | undefined {
    return this.#values.get(this.#keyOf(name));
  }

  has(name: string): boolean {
    return this.#values.has(this.#keyOf(name));
  }

  set(name: string, value: Value): this {
    const key = this.#keyOf(name);
    if (typeof key !== "string") {
      const head = name.slice(0, MAX_HASHED_LENGTH);
      this.#long ??= new Map();
      this.#long.getOrInsertComputed(head, () => new Map()).set(name.slice(MAX_HASHED_LENGTH), key);
    }
    this.#values.set(key, value);
    return this;
  }

  delete(name: string): void {
    const key = this.#keyOf(name);
    if (!this.#values.delete(key) || typeof key === "string") return;
    const head = name.slice(0, MAX_HASHED_LENGTH);
    const tails = this.#long!.get(head)!;
    tails.delete(name.slice(MAX_HASHED_LENGTH));
    if (tails.size === 0) this.#long!.delete(head);
  }

  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  *keys(): Generator<string, void> {
    for (const key of this.#values.keys()) yield nameOf(key);
  }

  *[Symbol.iterator](): Generator<[string, Value], void> {
    for (const [key, value] of this.#values) yield [nameOf(key), value];
  }

  #keyOf(name: string): string | LongName {
    if (name.length <= MAX_HASHED_LENGTH) return name;
    return this.#long?.get(name.slice(0, MAX_HASHED_LENGTH))?.get(name.slice(MAX_HASHED_LENGTH)) ?? { name };
  }
}

export class NameSet implements Iterable<string> {
  readonly #names: NameMap<true> = new NameMap();

  constructor(names: Iterable<string> = []) {
    for (const name of names) this.add(name);
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  add(name: string): void {
    this.#names.set(name, true);
  }

  [Symbol.iterator](): Iterator<string> {
    return this.#names.keys();
  }
}

function nameOf(key: string | LongName): string {
  return typeof key === "string" ? key : key.name;
}
