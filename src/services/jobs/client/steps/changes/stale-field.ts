/**
 * A field of an object that an earlier run has added or replaced, and this replay has not. That does no harm unless
 * something reads it.
 * @module
 */
import { isInspecting, standIns } from "./watched-data.ts";

export interface FieldWatcher {
  read(): void;
  written(): void;
}

export class StaleField {
  readonly #target: object;
  readonly #key: string;
  readonly #old: PropertyDescriptor | undefined;
  readonly #get: () => unknown;

  /** `undefined` if the field cannot be watched, as in a frozen object. */
  static watch(target: object, key: string, watcher: FieldWatcher): StaleField | undefined {
    const field = new StaleField(target, key, watcher);
    return field.isInPlace ? field : undefined;
  }

  private constructor(target: object, key: string, watcher: FieldWatcher) {
    this.#target = target;
    this.#key = key;
    this.#old = Reflect.getOwnPropertyDescriptor(target, key);
    this.#get = (): unknown => {
      if (!isInspecting) watcher.read();
      return this.#old?.value;
    };
    standIns.add(this.#get);
    const set = (value: unknown): void => {
      Reflect.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
      watcher.written();
    };
    Reflect.defineProperty(target, key, { get: this.#get, set, enumerable: true, configurable: true });
  }

  /** False once the field is written or deleted. */
  get isInPlace(): boolean {
    return Reflect.getOwnPropertyDescriptor(this.#target, this.#key)?.get === this.#get;
  }

  restore(): void {
    if (!this.isInPlace) return;
    if (this.#old === undefined) Reflect.deleteProperty(this.#target, this.#key);
    else Reflect.defineProperty(this.#target, this.#key, this.#old);
  }
}
