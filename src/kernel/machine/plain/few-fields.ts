/**
 * Buffers a handler's changes to a few fields of one object of the state, until the command succeeds. It is a compact
 * alternative to `Entries`, whose maps would take several times the memory of a small record. That matters because one
 * command may change every record.
 * @module
 */
import { type Fields, setField } from "./data.ts";
import { DELETED, Entries, OBJECTS, type Visit, type WaitingChanges } from "./entries.ts";
import type { ActiveTransaction } from "./guard.ts";

const MAX_CHANGES = 16;
const NO_CHANGES: unknown[] = [];

/** The values that are passed in must already be unwrapped (see `unwrap`). */
export class FewFields implements WaitingChanges {
  readonly #base: Fields;
  /** Alternating keys and values. The list grows by copying, because `push` would reserve 16 further slots. */
  #list: unknown[] = NO_CHANGES;
  /** Changes to existing keys (a new value or `DELETED`) come before this index, and new fields after it. */
  #firstAppended = 0;

  constructor(base: Fields) {
    this.#base = base;
  }

  get isCleared(): boolean {
    return false;
  }

  get isFull(): boolean {
    return this.#list.length === 2 * MAX_CHANGES;
  }

  toEntries(): Entries<Fields> {
    const entries = new Entries(this.#base, OBJECTS);
    const repeat: Visit = (value, key) => (value === DELETED ? entries.delete(key) : entries.set(key, value));
    this.#forEach(0, this.#list.length, repeat);
    return entries;
  }

  has(key: string | symbol): boolean {
    const at = this.#lastIndexOf(key);
    return at < 0 ? Object.hasOwn(this.#base, key) : this.#list[at + 1] !== DELETED;
  }

  /** `has(key)` must be true. */
  get(key: string | symbol): unknown {
    const at = this.#lastIndexOf(key);
    return at < 0 ? this.#base[key as string] : this.#list[at + 1];
  }

  set(key: string | symbol, value: unknown): void {
    const at = this.#lastIndexOf(key);
    if (at >= 0 && this.#list[at + 1] !== DELETED) this.#list[at + 1] = value;
    else if (at >= 0 || !Object.hasOwn(this.#base, key)) this.#insert(this.#list.length, key, value);
    else {
      this.#insert(this.#firstAppended, key, value);
      this.#firstAppended += 2;
    }
  }

  delete(key: string | symbol): void {
    const at = this.#lastIndexOf(key);
    if (at >= this.#firstAppended) this.#list = this.#list.toSpliced(at, 2);
    else if (this.has(key)) this.set(key, DELETED);
  }

  keys(): unknown[] {
    const keys: unknown[] = Object.keys(this.#base).filter((key) => !this.#wasDeleted(key));
    this.forEachAppended((_value, key) => keys.push(key));
    return keys;
  }

  forEachReplaced(visit: Visit): void {
    this.#forEach(0, this.#firstAppended, visit);
  }

  forEachAppended(visit: Visit): void {
    this.#forEach(this.#firstAppended, this.#list.length, visit);
  }

  apply(transaction: ActiveTransaction): void {
    const list = this.#list;
    for (let at = 0; at < list.length; at += 2) {
      if (list[at + 1] === DELETED) delete this.#base[list[at] as string];
      else setField(this.#base, list[at] as string, transaction.adopted(list[at + 1]));
    }
  }

  #forEach(start: number, end: number, visit: Visit): void {
    for (let at = start; at < end; at += 2) visit(this.#list[at + 1], this.#list[at]);
  }

  #insert(at: number, key: unknown, value: unknown): void {
    this.#list = this.#list.length === 0 ? [key, value] : this.#list.toSpliced(at, 0, key, value);
  }

  #lastIndexOf(key: unknown): number {
    let at = this.#list.length - 2;
    while (at >= 0 && this.#list[at] !== key) at -= 2;
    return at;
  }

  #wasDeleted(key: string): boolean {
    for (let at = 0; at < this.#firstAppended; at += 2)
      if (this.#list[at] === key) return this.#list[at + 1] === DELETED;
    return false;
  }
}
