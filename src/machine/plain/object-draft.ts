/**
 * The draft of a plain object.
 * @module
 */
import { type Fields, notPlain, setField } from "./data.ts";
import { type Change, DRAFT, fieldOf, ProxyDraft } from "./draft.ts";
import { Entries, OBJECTS } from "./entries.ts";

export class ObjectDraft extends ProxyDraft<Fields> {
  /** Most objects are only read, and need none. */
  #entries: Entries<Fields> | undefined;

  #hasOwn(key: string | symbol): boolean {
    return this.#entries === undefined ? Object.hasOwn(this.base, key) : this.#entries.has(key);
  }

  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    if (!this.#hasOwn(key)) return Reflect.get(Object.prototype, key, this.shown);
    return this.owner.show(this.#entries === undefined ? this.base[key as string] : this.#entries.get(key), this, key);
  }

  write(key: string | symbol, value: unknown): void {
    if (typeof key === "symbol") throw notPlain("a field whose key is a symbol");
    (this.#entries ??= new Entries(this, OBJECTS)).set(key, this.owner.receive(value));
  }

  remove(key: string | symbol): boolean {
    (this.#entries ??= new Entries(this, OBJECTS)).delete(key);
    return true;
  }

  has(_target: object, key: string | symbol): boolean {
    return this.#hasOwn(key) || key in Object.prototype;
  }

  ownKeys(): string[] {
    if (this.#entries === undefined) return Object.keys(this.base);
    // An object lists its integer keys first, wherever they were added.
    const ordered: Fields = {};
    for (const key of this.#entries.keys()) setField(ordered, key as string, 0);
    return Object.keys(ordered);
  }

  describe(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.#hasOwn(key) ? fieldOf(this.get(target, key)) : undefined;
  }

  shallowCopy(): object {
    return { ...this.shown };
  }

  prepare(): Change | undefined {
    return this.#entries?.prepare();
  }
}
