/**
 * The entries of an object, a `Map` or a `Set` as a handler has changed them. The changes wait here until the commit,
 * because a deleted entry cannot be put back in its old position without rebuilding its container.
 * @module
 */
import { keyDigest, mixed } from "../../util/digests.ts";
import { type Fields, setField } from "./data.ts";
import type { Change, Guard } from "./guard.ts";

/** Reads and writes one kind of container. */
export interface Storage<Base> {
  has(base: Base, key: unknown): boolean;
  get(base: Base, key: unknown): unknown;
  keys(base: Base): Iterator<unknown>;
  set(base: Base, key: unknown, value: unknown): void;
  delete(base: Base, key: unknown): void;
  clear?(base: Base): void;
}

export const OBJECTS: Storage<Fields> = {
  has: (base, key) => Object.hasOwn(base, key as string),
  get: (base, key) => base[key as string],
  keys: (base) => Object.keys(base).values(),
  set: (base, key, value) => setField(base, key as string, value),
  delete: (base, key) => delete base[key as string],
};

export const MAPS: Storage<Map<unknown, unknown>> = {
  has: (base, key) => base.has(key),
  get: (base, key) => base.get(key),
  keys: (base) => base.keys(),
  set: (base, key, value) => base.set(key, value),
  delete: (base, key) => base.delete(key),
  clear: (base) => base.clear(),
};

export const SETS: Storage<Set<unknown>> = {
  has: (base, key) => base.has(key),
  get: () => undefined,
  keys: (base) => base.keys(),
  set: (base, key) => base.add(key),
  delete: (base, key) => base.delete(key),
  clear: (base) => base.clear(),
};

export const DELETED: unique symbol = /* @__PURE__ */ Symbol("deleted");

type Write = readonly [key: unknown, value: unknown];

/** @throws {TypeError} if the handler has returned */
export function entriesToChange<Base extends object>(
  guard: Guard<Base, Entries<Base>>,
  storage: Storage<Base>,
): Entries<Base> {
  const draft = guard.openDraft();
  if (draft.changes === undefined) guard.run.changing(guard);
  return (draft.changes ??= new Entries(guard, storage));
}

/** Keys and values are unwrapped. */
export class Entries<Base extends object> {
  readonly #guard: Guard<Base>;
  readonly #storage: Storage<Base>;
  /** The new values of the base's keys, or `DELETED`. */
  #replaced: Map<unknown, unknown> | undefined;
  /** The entries that follow those of the base. */
  #appended: Map<unknown, unknown> | undefined;
  #deletions = 0;
  #isCleared = false;
  /** The base's keys as far as a loop has read them. Those before `first` are deleted, so no loop passes them again. */
  #order: { readonly keys: unknown[]; readonly rest: Iterator<unknown>; first: number } | undefined;

  constructor(guard: Guard<Base>, storage: Storage<Base>) {
    this.#guard = guard;
    this.#storage = storage;
  }

  get isCleared(): boolean {
    return this.#isCleared;
  }

  get hasDeletions(): boolean {
    return this.#deletions > 0;
  }

  /** The base's keys that were set or deleted. */
  replacedKeys(): Iterable<unknown> {
    return this.#replaced?.keys() ?? [];
  }

  appendedKeys(): Iterable<unknown> {
    return this.#appended?.keys() ?? [];
  }

  sizeWith(baseSize: number): number {
    return (this.#isCleared ? 0 : baseSize - this.#deletions) + (this.#appended?.size ?? 0);
  }

  has(key: unknown): boolean {
    return this.#isInBase(key) || this.#appended?.has(key) === true;
  }

  get(key: unknown): unknown {
    if (!this.#isInBase(key)) return this.#appended?.get(key);
    return this.#replaced?.has(key) ? this.#replaced.get(key) : this.#storage.get(this.#guard.base, key);
  }

  set(key: unknown, value: unknown): void {
    (this.#isInBase(key) ? (this.#replaced ??= new Map()) : (this.#appended ??= new Map())).set(key, value);
  }

  delete(key: unknown): boolean {
    if (!this.#isInBase(key)) return this.#appended?.delete(key) === true;
    (this.#replaced ??= new Map()).set(key, DELETED);
    this.#deletions++;
    return true;
  }

  clear(): void {
    this.#isCleared = true;
    this.#replaced = undefined;
    this.#appended?.clear();
  }

  /** Like the iterator of a `Map`, this sees the changes that its loop makes. It skips `start` keys of the base. */
  *keys(start = 0): Generator<unknown, undefined> {
    const order = (this.#order ??= { keys: [], rest: this.#storage.keys(this.#guard.base), first: 0 });
    for (let at = Math.max(start, order.first); !this.#isCleared; at++) {
      while (at >= order.keys.length) {
        const { done, value } = order.rest.next();
        if (done === true) break;
        order.keys.push(value);
      }
      if (at >= order.keys.length) break;
      const key = order.keys[at];
      if (this.#replaced?.get(key) !== DELETED) yield key;
      else if (at === order.first) order.first++;
    }
    if (this.#appended !== undefined) yield* this.#appended.keys();
  }

  #isInBase(key: unknown): boolean {
    return !this.#isCleared && this.#storage.has(this.#guard.base, key) && this.#replaced?.get(key) !== DELETED;
  }

  /** The digest depends on the order of the appended entries, as the container does, and on no other order. */
  prepare(): (Change & { readonly writes: readonly Write[] }) | undefined {
    const { base, run } = this.#guard;
    const storage = this.#storage;
    const writes: Write[] = [];
    let digest = Number(this.#isCleared);
    const write = (key: unknown, value: unknown): number => {
      writes.push([run.adopt(key), value === DELETED ? value : run.adopt(value)]);
      return run.takeDigest();
    };
    this.#replaced?.forEach((value, key) => {
      if (!Object.is(value, storage.get(base, key))) digest = (digest + write(key, value)) | 0;
    });
    this.#appended?.forEach((value, key) => {
      digest = mixed(digest, write(key, value));
    });
    if (writes.length === 0 && !this.#isCleared) return undefined;
    const apply = (): void => {
      if (this.#isCleared) storage.clear?.(base);
      for (const [key, value] of writes) {
        if (value === DELETED) storage.delete(base, key);
        else storage.set(base, key, value);
      }
    };
    return { digest: keyDigest(writes.length, digest), apply, writes };
  }
}
