/**
 * The draft of a `Map` or a `Set`. Their own methods do not work on a proxy, so each has a replacement.
 * @module
 */
import { type Change, DRAFT, draftOf, ProxyDraft } from "./draft.ts";
import { Entries, MAPS, SETS } from "./entries.ts";

type Collection = Map<unknown, unknown> | Set<unknown>;
type Method = (this: object, ...given: never[]) => unknown;

export class CollectionDraft extends ProxyDraft<Collection> {
  readonly isMap: boolean = this.base instanceof Map;
  readonly entries: Entries<Collection> = new Entries<Collection>(this, this.isMap ? MAPS : SETS);

  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    if (key === "size") return this.entries.sizeWith(this.base.size);
    const member: unknown = Reflect.get(this.base, key);
    if (typeof member !== "function" || key === "constructor") return member;
    const replacement = (this.isMap ? MAP_METHODS : SET_METHODS).get(key);
    if (replacement !== undefined || key in Object.prototype) return replacement ?? member;
    // The remaining methods, such as `union`, only read.
    return (...given: unknown[]): unknown => Reflect.apply(member, this.shallowCopy(), given);
  }

  valueAt(key: unknown): unknown {
    return this.isMap ? this.owner.show(this.entries.get(key), this, key) : this.keyOf(key);
  }

  keyOf(key: unknown): unknown {
    return this.owner.show(key, this, undefined);
  }

  shallowCopy(): object {
    return this.isMap ? new Map(this.shown as Map<unknown, unknown>) : new Set(this.shown as Set<unknown>);
  }

  prepare(): Change | undefined {
    return this.entries.prepare();
  }
}

function own(collection: object): CollectionDraft {
  return draftOf(collection) as CollectionDraft;
}

/** Unlike a generator, and like the iterator of a `Map`, this can go on after a loop has left it. */
export function resumable<Item>(next: () => IteratorResult<Item>): IterableIterator<Item> {
  return Object.assign(Object.create(ITERATOR), { next });
}

/** The prototype that has the helpers of iterators, on the runtimes that have them. */
const ITERATOR: object = /* @__PURE__ */ Object.getPrototypeOf(/* @__PURE__ */ Object.getPrototypeOf([].values()));

function iterating(itemOf: (draft: CollectionDraft, key: unknown) => unknown): Method {
  return function () {
    const draft = own(this);
    const keys = draft.entries.keys();
    return resumable(() => {
      const next = keys.next();
      return next.done === true ? next : { done: false, value: itemOf(draft, next.value) };
    });
  };
}

const entries = /* @__PURE__ */ iterating((draft, key) => [draft.keyOf(key), draft.valueAt(key)]);
const values = /* @__PURE__ */ iterating((draft, key) => draft.valueAt(key));

const COMMON = {
  entries,
  values,
  keys: /* @__PURE__ */ iterating((draft, key) => draft.keyOf(key)),
  has(this: object, key: unknown): boolean {
    const { entries, owner } = own(this);
    return entries.has(owner.unwrap(key));
  },
  delete(this: object, key: unknown): boolean {
    const { entries, owner } = own(this);
    return entries.delete(owner.unwrap(key));
  },
  clear(this: object): void {
    own(this).entries.clear();
  },
  forEach(this: Map<unknown, unknown>, visit: (...given: unknown[]) => void, self?: unknown): void {
    for (const [key, value] of this.entries()) visit.call(self, value, key, this);
  },
};

function set(this: object, key: unknown, value?: unknown): object {
  const { entries, owner } = own(this);
  entries.set(owner.receive(key), owner.receive(value));
  return this;
}

function methodsOf(methods: Readonly<Record<string | symbol, unknown>>): ReadonlyMap<string | symbol, unknown> {
  return new Map(Reflect.ownKeys(methods).map((key) => [key, methods[key]]));
}

const MAP_METHODS = /* @__PURE__ */ methodsOf({
  ...COMMON,
  [Symbol.iterator]: entries,
  set,
  get(this: object, key: unknown): unknown {
    const draft = own(this);
    return draft.valueAt(draft.owner.unwrap(key));
  },
  getOrInsert(this: Map<unknown, unknown>, key: unknown, value: unknown): unknown {
    return (this.has(key) ? this : this.set(key, value)).get(key);
  },
  getOrInsertComputed(this: Map<unknown, unknown>, key: unknown, compute: (key: unknown) => unknown): unknown {
    return (this.has(key) ? this : this.set(key, compute(key))).get(key);
  },
});

const SET_METHODS = /* @__PURE__ */ methodsOf({
  ...COMMON,
  [Symbol.iterator]: values,
  add(this: object, member: unknown): object {
    return set.call(this, member);
  },
});
