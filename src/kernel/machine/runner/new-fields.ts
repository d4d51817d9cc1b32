/**
 * Supplies the fields that a new version has added to `init`. During a rolling deploy, the new code runs on the old
 * state, which lacks them. A handler then *borrows* their initial values instead of reading `undefined`. A field is
 * stored only when a handler changes it, or at the upgrade. Until then, the state stays equal to that of the old nodes.
 * @module
 */
import { encodeStored, KEEPS_ALL } from "../../protocol/codec/stored.ts";
import type { Parts } from "../definitions/parts.ts";
import { isObject, kindOf } from "../plain/data.ts";
import { rowsOf } from "../tables/table.ts";

export type Fields = Record<string | symbol, unknown>;

/** Returns the fields of `empty` that `state` lacks, except those whose initial value is `undefined`. */
export function missingFields(empty: object, state: object): string[] {
  if (Symbol.iterator in empty) return [];
  return Object.entries(empty).flatMap(([name, value]) => (value === undefined || name in state ? [] : name));
}

/** Returns an error message if `init` returns another kind of state than the stored one, such as an object for a `Map`. */
export function kindMisfit({ name, snapshot }: Parts, empty: object, state: object): string | undefined {
  const [wanted, stored] = [kindOf(empty), kindOf(state)];
  // `{}` also stands for an `init` that throws (see `declaredFields`).
  const isUnknown = wanted === "Object" && Object.keys(empty).length === 0;
  if (wanted === stored || isUnknown || !wanted || !stored || snapshot !== undefined) return undefined;
  return `init of machine "${name}" returns a state of the type ${wanted}, but the stored state has the type ${stored}. Use previous and migrate to convert it`;
}

/**
 * Returns an error message if a nested object of `init` has a field that the stored object lacks. The field may be new,
 * or a command may have deleted it, so neither adding it nor leaving it out is safe.
 */
export function nestedMisfit({ name, checks, snapshot }: Parts, empty: Fields, state: object): string | undefined {
  if (checks?.fields === false || snapshot !== undefined) return undefined;
  // The map is a work queue: the loop also visits entries that are added during it, and each object only once.
  const objects = new Map([[empty, { stored: state as Fields, path: "" }]]);
  for (const [initial, { stored, path }] of objects) {
    const [field] = path === "" ? [] : missingFields(initial, stored);
    if (field !== undefined)
      return `init of machine "${name}" has the field "${path}.${field}", which the stored state lacks. To add it, move it to the top level of the state, or use previous and migrate. If your commands delete or replace the fields of that object, add checks: { partial: ["${path}"] } to the machine`;
    for (const [key, value] of Symbol.iterator in initial ? [] : Object.entries(initial)) {
      const inner = { stored: stored[key] as Fields, path: path === "" ? key : `${path}.${key}` };
      if (isObject(value) && isObject(inner.stored) && !checks?.partial?.includes(inner.path))
        objects.getOrInsert(value as Fields, inner);
    }
  }
  return undefined;
}

export interface NewFields {
  readonly names: readonly string[];
  /** Returns a copy of the result of `init`. */
  copy(): Fields;
}

/** Lends the new fields to one execution of a handler. */
export class BorrowedFields {
  /** The state for the handler. */
  readonly state: object;
  readonly #stored: Fields;
  readonly #fields: NewFields;
  #borrowed: Fields | undefined;

  constructor(stored: object, fields: NewFields) {
    this.#stored = stored as Fields;
    this.#fields = fields;
    this.state = new Proxy(this.#stored, {
      get: (own, name) => (this.#isMissing(name) ? (this.#borrowed ??= fields.copy()) : own)[name],
      set: (own, name, value) => Reflect.set(own, name, value),
    });
  }

  /** Moves the fields that the handler has changed into the state. */
  store(): void {
    const borrowed = this.#borrowed;
    if (borrowed === undefined) return;
    const empty = this.#fields.copy();
    for (const name of this.#fields.names)
      if (this.#isMissing(name) && !isSame(borrowed[name], empty[name])) this.#stored[name] = borrowed[name];
  }

  #isMissing(name: string | symbol): boolean {
    return this.#fields.names.includes(name as string) && !(name in this.#stored);
  }
}

function isSame(value: unknown, initial: unknown): boolean {
  const rows = rowsOf(initial);
  if (rows !== undefined) return rowsOf(value)?.digest === rows.digest;
  return encodeStored(value, KEEPS_ALL).join() === encodeStored(initial, KEEPS_ALL).join();
}
