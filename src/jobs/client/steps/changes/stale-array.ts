/**
 * An array that a finished step has changed and returned. A handler that goes on with that result never needs the
 * original, so a replay fails only if something reads one of its items.
 * @module
 */
import { type FieldWatcher, StaleField } from "./stale-field.ts";

export class StaleArray {
  readonly #array: unknown[];
  readonly #oldLength: number;
  /** The length that the step has left. */
  readonly #length: number;
  readonly #items: (StaleField | undefined)[] = [];
  #isUsed = false;
  #refuse: (() => void) | undefined;
  readonly #watcher: FieldWatcher = {
    read: (): void => {
      this.#isUsed = true;
      this.#refuse?.();
    },
    written: (): void => void (this.#isUsed = true),
  };

  /** Begins to watch the array, when the handler asks for the step. */
  constructor(array: unknown[], length: number) {
    this.#array = array;
    this.#oldLength = array.length;
    this.#length = length;
    this.#watchItems();
  }

  /** Whether the handler has left the array alone. In the first run it may otherwise have seen the step's change. */
  get isUntouched(): boolean {
    return !this.#isUsed && this.#array.length === this.#oldLength && Object.isExtensible(this.#array);
  }

  /** Whether `restore` keeps the length, which a reader may have taken already, and uncovers no other step's getters. */
  get isAsBefore(): boolean {
    return this.#length === this.#oldLength && !this.#items.some((item) => item?.coversGetter);
  }

  /** No getter can stand for the length, so the array gets the one that the step has left. */
  refuseReads(refuse: () => void): void {
    this.#refuse = refuse;
    this.#array.length = this.#length;
    this.#watchItems();
  }

  /** Makes the items plain again. Those that the handler has written stay. */
  restore(): void {
    for (const item of this.#items) item?.restore();
    if (this.#refuse === undefined || this.#array.length !== this.#length) return;
    let length = this.#length;
    while (length > this.#oldLength && !Object.hasOwn(this.#array, length - 1)) length--;
    Reflect.set(this.#array, "length", length);
  }

  #watchItems(): void {
    for (let index = this.#items.length; index < this.#array.length; index++)
      this.#items.push(StaleField.watch(this.#array, `${index}`, this.#watcher));
  }
}
