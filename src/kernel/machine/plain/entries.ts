/**
 * Buffers a handler's changes to one object, `Map` or `Set` of the state, and applies them only when the command
 * succeeds. Changing the container in place and undoing that would not work, because a deleted entry cannot be put back
 * in its old position.
 * @module
 */
import { keyDigest, mixed } from "../../util/digests.ts";
import { type Fields, setField } from "./data.ts";
import type { ActiveTransaction, Guard } from "./guard.ts";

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

export type Visit = (value: unknown, key: unknown) => void;

/** The buffered changes to one container. They are visited in the order of first write, which the digest depends on. */
export interface WaitingChanges {
  readonly isCleared: boolean;
  /** Visits each changed key of the stored container (the *base*), with its new value or `DELETED`. */
  forEachReplaced(visit: Visit): void;
  /** Visits the new entries, which come after the base's entries. */
  forEachAppended(visit: Visit): void;
}

/** See `Guard.prepare`. The digest depends on the order of the appended entries, as the container does. */
export function prepareEntries<Base>(
  { base, transaction }: Guard<Base>,
  storage: Storage<Base>,
  changes: WaitingChanges,
): number | undefined {
  let writes = 0;
  let digest = Number(changes.isCleared);
  const write = (key: unknown, value: unknown): number => {
    writes++;
    transaction.adopt(key);
    if (value !== DELETED) transaction.adopt(value);
    return transaction.takeDigest();
  };
  changes.forEachReplaced((value, key) => {
    if (!Object.is(value, storage.get(base, key))) digest = (digest + write(key, value)) | 0;
  });
  changes.forEachAppended((value, key) => {
    digest = mixed(digest, write(key, value));
  });
  return writes === 0 && !changes.isCleared ? undefined : keyDigest(writes, digest);
}

/** The keys and values that are passed in must already be unwrapped (see `unwrap`). */
export class Entries<Base extends object> implements WaitingChanges {
  readonly #base: Base;
  readonly #storage: Storage<Base>;
  /** The new values of the base's keys, or `DELETED`. */
  #replaced: Map<unknown, unknown> | undefined;
  /** The new entries, which come after the base's entries. */
  #appended: Map<unknown, unknown> | undefined;
  #deletions = 0;
  #isCleared = false;
  /** Caches the base's keys as loops read them. All keys before `first` are deleted, so later loops start there. */
  #order: { readonly keys: unknown[]; readonly rest: Iterator<unknown>; first: number } | undefined;

  constructor(base: Base, storage: Storage<Base>) {
    this.#base = base;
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
    return this.#replaced?.has(key) ? this.#replaced.get(key) : this.#storage.get(this.#base, key);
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
    const order = (this.#order ??= { keys: [], rest: this.#storage.keys(this.#base), first: 0 });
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
    return !this.#isCleared && this.#storage.has(this.#base, key) && this.#replaced?.get(key) !== DELETED;
  }

  forEachReplaced(visit: Visit): void {
    this.#replaced?.forEach(visit);
  }

  forEachAppended(visit: Visit): void {
    this.#appended?.forEach(visit);
  }

  /** Writes the changes to the base. `onSet` is called with each key and value as they are stored. */
  apply(transaction: ActiveTransaction, onSet?: (key: unknown, value: unknown) => void): void {
    const write: Visit = (value, key) => {
      if (value === DELETED) return this.#storage.delete(this.#base, key);
      const ownKey = transaction.adopted(key);
      const ownValue = transaction.adopted(value);
      this.#storage.set(this.#base, ownKey, ownValue);
      onSet?.(ownKey, ownValue);
    };
    if (this.#isCleared) this.#storage.clear?.(this.#base);
    this.forEachReplaced(write);
    this.forEachAppended(write);
  }
}
