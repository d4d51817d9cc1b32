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
  #refuse: (() => never) | undefined;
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

  /** No getter can stand for the length, so the array gets the one that the step has left. */
  refuseReads(refuse: () => never): void {
    this.#refuse = refuse;
    this.#array.length = this.#length;
    this.#watchItems();
  }

  /** Makes the items plain again. */
  restore(): void {
    for (const item of this.#items) item?.restore();
    if (this.#refuse !== undefined && this.#array.length === this.#length)
      Reflect.set(this.#array, "length", Math.min(this.#length, this.#oldLength));
  }

  #watchItems(): void {
    for (let index = this.#items.length; index < this.#array.length; index++)
      this.#items.push(StaleField.watch(this.#array, `${index}`, this.#watcher));
  }
}
