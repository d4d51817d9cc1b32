/**
 * The draft of a `Map` or a `Set`. Lodash and `node:util` ask the engine whether a value is one, and would take a proxy
 * for an empty object. So the handler gets a *facade*: a real collection, whose own properties hide all its methods.
 * @module
 */
import { type Change, DRAFT, Draft, type DraftLink, INSPECT, type Owner } from "./draft.ts";
import { Entries, MAPS, SETS } from "./entries.ts";

type Collection = Map<unknown, unknown> | Set<unknown>;
type Method = (this: object, ...given: never[]) => unknown;
type Members = readonly (readonly [key: string | symbol, field: PropertyDescriptor])[];

/** The field is private, so that a walk over all keys of a facade, such as a deep freeze, cannot reach the state. */
class Link implements DraftLink {
  #draft: CollectionDraft;

  constructor(draft: CollectionDraft) {
    this.#draft = draft;
  }

  get draft(): CollectionDraft {
    return this.#draft;
  }

  set draft(draft: CollectionDraft) {
    this.#draft = draft;
  }
}

/** It is frozen, so that it carries nothing from one run to the next. */
type Facade = Collection & { readonly [DRAFT]: Link };

/** A facade takes longer to make than a small handler takes to run, so those of the state's own fields are reused. */
const facades: WeakMap<Collection, Facade> = /* @__PURE__ */ new WeakMap();

export class CollectionDraft extends Draft<Collection> {
  readonly isMap: boolean = this.base instanceof Map;
  readonly entries: Entries<Collection> = new Entries<Collection>(this, this.isMap ? MAPS : SETS);
  readonly shown: Facade;

  constructor(base: Collection, owner: Owner, isTopLevel: boolean) {
    super(base, owner);
    const known = facades.get(base);
    this.shown = known ?? facadeOf(this);
    if (known !== undefined) known[DRAFT].draft = this;
    else if (isTopLevel) facades.set(base, this.shown);
  }

  valueAt(key: unknown): unknown {
    return this.isMap ? this.owner.show(this.entries.get(key), this, key) : this.keyOf(key);
  }

  keyOf(key: unknown): unknown {
    return this.owner.show(key, this, undefined);
  }

  prepare(): Change | undefined {
    return this.entries.prepare();
  }
}

function refuse(): never {
  throw new TypeError("a native function cannot read a Map or a Set of the state; pass it a structuredClone");
}

const REFUSING: ProxyHandler<object> = { get: refuse, ownKeys: refuse, getPrototypeOf: refuse };

/** Its real content cannot be read, so that a native function fails rather than find it empty. */
function facadeOf(draft: CollectionDraft): Facade {
  const content = new Proxy({}, REFUSING);
  const facade = draft.isMap ? new Map().set(content, content) : new Set().add(content);
  for (const [key, field] of draft.isMap ? MAP_MEMBERS : SET_MEMBERS) Object.defineProperty(facade, key, field);
  return Object.preventExtensions(Object.defineProperty(facade, DRAFT, { value: new Link(draft) })) as Facade;
}

function own(collection: object): CollectionDraft {
  return (collection as Facade)[DRAFT].draft;
}

/** A real collection with the same children. */
function copyOf(collection: object): Collection {
  return own(collection).isMap ? new Map(collection as Map<unknown, unknown>) : new Set(collection as Set<unknown>);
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

/** One for each member of this runtime's prototype. Methods without a replacement, such as `union`, only read. */
function membersOf(prototype: object, replacements: Readonly<Record<string | symbol, unknown>>): Members {
  const reading = (method: Method): Method =>
    function (...given) {
      return method.apply(copyOf(this), given);
    };
  const methods = Reflect.ownKeys(prototype).flatMap((key): Members => {
    const { value } = Object.getOwnPropertyDescriptor(prototype, key)!;
    if (typeof value !== "function" || key === "constructor") return [];
    // A function's `prototype` leads back to that function, so a walk over all keys would not end.
    return [[key, { value: Object.assign(replacements[key] ?? reading(value), { prototype: undefined }) }]];
  });
  const getter = (read: (facade: object) => unknown): PropertyDescriptor => ({
    get(this: object) {
      return read(this);
    },
  });
  return [
    ...methods,
    ["size", getter((facade) => own(facade).entries.sizeWith(own(facade).base.size))],
    [INSPECT, getter((facade) => () => copyOf(facade))],
  ];
}

const MAP_MEMBERS = /* @__PURE__ */ membersOf(Map.prototype, {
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

const SET_MEMBERS = /* @__PURE__ */ membersOf(Set.prototype, {
  ...COMMON,
  [Symbol.iterator]: values,
  add(this: object, member: unknown): object {
    return set.call(this, member);
  },
});
