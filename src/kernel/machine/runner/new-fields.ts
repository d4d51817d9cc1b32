/**
 * The fields that an edit has added to `init`. The switch stores them. Until then a handler borrows them, so that it
 * never computes with `undefined`, while the state stays equal to that of the old code unless the handler changes one.
 * @module
 */
import { encodeStored, KEEPS_ALL } from "../../protocol/codec/stored.ts";
import { rowsOf } from "../tables/table.ts";

export type Fields = Record<string | symbol, unknown>;

/** The fields of `empty` that the state lacks. One that starts as `undefined` reads the same when it is missing. */
export function missingFields(empty: object, state: object): string[] {
  if (Symbol.iterator in empty || Symbol.iterator in state) return [];
  return Object.entries(empty).flatMap(([name, value]) => (value === undefined || name in state ? [] : name));
}

export interface NewFields {
  readonly names: readonly string[];
  /** A copy of the empty state. */
  copy(): Fields;
}

/** The new fields of one run of a handler. */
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
