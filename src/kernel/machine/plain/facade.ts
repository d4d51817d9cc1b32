/**
 * Builds the *facade* that a handler gets in place of a `Map` or a `Set` of the state. It is a real collection, so that
 * libraries recognise it. Its own properties override the methods, and pass each call to the collection's *guard*,
 * which records the changes so that a failed command can be undone.
 * @module
 */
import { unlessThrown } from "../../util/unless-thrown.ts";
import type { Entries } from "./entries.ts";
import { BaseIterator, GUARD, type Guard, type GuardLink, INSPECT, unwrap } from "./guard.ts";

export type Collection = Map<unknown, unknown> | Set<unknown>;

/** What a facade needs from a `CollectionGuard`. The methods take the handler's values, not yet unwrapped. */
interface Contents extends Guard<Collection, Entries<Collection>> {
  readonly isMap: boolean;
  set(key: unknown, value: unknown): void;
  delete(key: unknown): boolean;
  clear(): void;
}

type Method = (this: object, ...given: never[]) => unknown;
type Members = readonly (readonly [key: string | symbol, field: PropertyDescriptor])[];

/** The field is private, so that a walk over all keys of a facade, such as a deep freeze, cannot reach the state. */
class Link implements GuardLink {
  readonly #guard: Contents;

  constructor(guard: Contents) {
    this.#guard = guard;
  }

  get guard(): Contents {
    return this.#guard;
  }
}

/** The facade is frozen, so that it carries nothing from one handler to the next. */
export function newFacade(guard: Contents): Collection {
  const facade = guard.isMap ? new Map() : new Set();
  for (const [key, field] of guard.isMap ? MAP_MEMBERS : SET_MEMBERS) Object.defineProperty(facade, key, field);
  return Object.preventExtensions(Object.defineProperty(facade, GUARD, { value: new Link(guard) }));
}

function own(facade: object): Contents {
  return (facade as { [GUARD]: Link })[GUARD].guard;
}

/** Returns a shallow copy as an ordinary `Map` or `Set`. */
function copyOf(facade: object): Collection {
  return own(facade).isMap ? new Map(facade as Map<unknown, unknown>) : new Set(facade as Set<unknown>);
}

export function rawValueAt({ base, draft }: Contents, key: unknown): unknown {
  return (draft?.changes ?? (base as Map<unknown, unknown>)).get(key);
}

type Part = "keys" | "values" | "entries";

/** Like the iterator of a `Map`, this sees changes made during the loop, and can be resumed after a `break`. */
class Cursor extends BaseIterator {
  readonly #guard: Contents;
  readonly #isMap: boolean;
  readonly #part: Part;
  /** The stored collection's own iterator, used until the handler changes the collection. It saves a lookup per key. */
  #unchanged: Iterator<[unknown, unknown], undefined> | undefined;
  #passed = 0;
  #keys: Iterator<unknown, undefined> | undefined;

  constructor(guard: Contents, part: Part) {
    super();
    this.#guard = guard;
    this.#isMap = guard.isMap;
    this.#part = part;
    this.#unchanged = guard.base.entries();
  }

  next(): { done: boolean; value: unknown } {
    const guard = this.#guard;
    const changes = guard.draft?.changes;
    let key: unknown;
    let value: unknown;
    let done = true;
    if (changes === undefined && this.#unchanged !== undefined) {
      const entry = this.#unchanged.next().value;
      if (entry === undefined) this.#unchanged = undefined;
      else {
        key = entry[0];
        value = entry[1];
        done = false;
        this.#passed++;
      }
    } else {
      if (this.#unchanged !== undefined) this.#keys = changes?.keys(this.#passed);
      this.#unchanged = undefined;
      const next = this.#keys?.next();
      done = next?.done !== false;
      key = next?.value;
      if (this.#isMap && this.#part !== "keys") value = rawValueAt(guard, key);
    }
    return { done, value: done ? undefined : this.shown(key, value) };
  }

  private shown(key: unknown, value: unknown): unknown {
    const guard = this.#guard;
    if (this.#isMap && this.#part === "values") return guard.show(value, key);
    const shownKey = guard.show(key, undefined);
    return this.#part === "entries" ? [shownKey, this.#isMap ? guard.show(value, key) : shownKey] : shownKey;
  }
}

function iterating(part: Part): Method {
  return function () {
    return new Cursor(own(this), part);
  };
}

const entries = /* @__PURE__ */ iterating("entries");
const values = /* @__PURE__ */ iterating("values");

const COMMON = {
  entries,
  values,
  keys: /* @__PURE__ */ iterating("keys"),
  has(this: object, key: unknown): boolean {
    const { base, draft } = own(this);
    return (draft?.changes ?? base).has(unwrap(key));
  },
  delete(this: object, key: unknown): boolean {
    return own(this).delete(key);
  },
  clear(this: object): void {
    own(this).clear();
  },
  forEach(this: Map<unknown, unknown>, visit: (...given: unknown[]) => void, self?: unknown): void {
    for (const [key, value] of this.entries()) visit.call(self, value, key, this);
  },
};

function set(this: object, key: unknown, value?: unknown): object {
  own(this).set(key, value);
  return this;
}

function sizeOf({ base, draft }: Contents): number {
  return draft?.changes?.sizeWith(base.size) ?? base.size;
}

/** Overrides each method of this runtime's prototype. Methods without a replacement, like `union`, run on a copy. */
function membersOf(prototype: object, replacements: Readonly<Record<string | symbol, unknown>>): Members {
  const reading = (method: Method): Method =>
    function (...given) {
      return method.apply(copyOf(this), given);
    };
  const methods = Reflect.ownKeys(prototype).flatMap((key): Members => {
    // Frozen intrinsics turn methods into getters, so read each key. Real getters like `size` throw, and are skipped.
    const value = unlessThrown(() => Reflect.get(prototype, key));
    if (typeof value !== "function" || key === "constructor") return [];
    // Clear `prototype`: its `constructor` leads back to the function, so a deep walk of the facade would never end.
    return [[key, { value: Object.assign(replacements[key] ?? reading(value), { prototype: undefined }) }]];
  });
  const getter = (read: (facade: object) => unknown): PropertyDescriptor => ({
    get(this: object) {
      return read(this);
    },
  });
  return [
    ...methods,
    ["size", getter((facade) => sizeOf(own(facade)))],
    [INSPECT, getter((facade) => () => copyOf(facade))],
  ];
}

const MAP_MEMBERS = /* @__PURE__ */ membersOf(Map.prototype, {
  ...COMMON,
  [Symbol.iterator]: entries,
  set,
  get(this: object, key: unknown): unknown {
    const guard = own(this);
    const ownKey = unwrap(key);
    return guard.show(rawValueAt(guard, ownKey), ownKey);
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
