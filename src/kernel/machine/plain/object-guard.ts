/**
 * Implements the *guard* of a plain object: the proxy handler through which a user's code reads and changes one object
 * of the state. Changes are buffered, and reach the object only if the command succeeds.
 * @module
 */
import { type Fields, notPlain, setField } from "./data.ts";
import { type Entries, OBJECTS, prepareEntries } from "./entries.ts";
import { FewFields } from "./few-fields.ts";
import { stored, unwrap } from "./guard.ts";
import { fieldOf, ProxyGuard } from "./proxy-guard.ts";

export class ObjectGuard extends ProxyGuard<Fields, FewFields | Entries<Fields>> {
  private toChange(): FewFields | Entries<Fields> {
    const draft = this.draftToChange();
    if (draft.changes instanceof FewFields && draft.changes.isFull) draft.changes = draft.changes.toEntries();
    return (draft.changes ??= new FewFields(this.base));
  }

  private hasOwn(key: string | symbol): boolean {
    return this.draft?.changes?.has(key) ?? Object.hasOwn(this.base, key);
  }

  private inherited(): Fields {
    return this.getPrototypeOf() === null ? NOTHING : (Object.prototype as Fields);
  }

  get(_target: object, key: string | symbol): unknown {
    const entries = this.draft?.changes;
    let value: unknown;
    if (entries === undefined) value = this.base[key as string];
    else value = entries.has(key) ? entries.get(key) : Reflect.get(this.inherited(), key, this.base);
    if (typeof value === "object") return this.show(value, key);
    return value === undefined ? this.missing(key) : value;
  }

  write(key: string | symbol, value: unknown): void {
    if (typeof key === "symbol") throw notPlain("a field whose key is a symbol");
    const item = stored(unwrap(value));
    this.toChange().set(key, item);
  }

  remove(key: string | symbol): boolean {
    this.toChange().delete(key);
    return true;
  }

  has(_target: object, key: string | symbol): boolean {
    return this.hasOwn(key) || key in this.inherited();
  }

  ownKeys(): string[] {
    const entries = this.draft?.changes;
    if (entries === undefined) return Object.keys(this.base);
    // Let a real object order the keys, because integer keys must come first, whenever they were added.
    const ordered: Fields = {};
    for (const key of entries.keys()) setField(ordered, key as string, 0);
    return Object.keys(ordered);
  }

  describe(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.hasOwn(key) ? fieldOf(this.get(target, key)) : undefined;
  }

  shallowCopy(): object {
    return Object.setPrototypeOf({ ...this.shown }, this.getPrototypeOf());
  }

  toJSON(): unknown {
    return this.draft?.changes === undefined ? this.base : this.shown;
  }

  prepare(): number | undefined {
    return prepareEntries(this, OBJECTS, this.draft!.changes!);
  }

  apply(): void {
    this.draft!.changes!.apply(this.transaction);
  }
}

const NOTHING: Fields = /* @__PURE__ */ Object.create(null);
