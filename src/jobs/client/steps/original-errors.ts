/**
 * The errors that a worker's steps have thrown. The journal's copy has no class and no nested fields, so a handler that
 * tests those takes the same branch in a replay only if it gets the original.
 * @module
 */
import { encodeShortLived } from "../../../protocol/codec/values.ts";
import { unlessThrown } from "../../../util/unless-thrown.ts";
import { storedError } from "./stored-errors.ts";

/** An error can hold a whole request and its response. */
const MAX_ORIGINAL_ERRORS = 1000;

export class OriginalErrors {
  /** By job and step, oldest first. `tries` is that of the step's `History` when it threw. */
  readonly #errors: Map<string, { error: unknown; unedited: unknown; shape: unknown; tries: number }> = new Map();

  set(key: string, tries: number, error: unknown): void {
    this.delete(key);
    this.#errors.set(key, { error, unedited: cloneOf(error, error), shape: shapeOf(error), tries });
    if (this.#errors.size > MAX_ORIGINAL_ERRORS) this.delete(this.#errors.keys().next().value!);
  }

  /** Gives nothing if the step has since failed on another worker. What it gives has the fields that are `stored`. */
  get(key: string, tries: number, stored: unknown, maxLength: number): unknown {
    const kept = this.#errors.get(key);
    if (kept === undefined || kept.tries < tries) return undefined;
    // The handler may have edited the error, for example to prefix its message.
    const errors = [kept.error, cloneOf(kept.unedited, kept.error)].filter((one) => shapeOf(one) === kept.shape);
    const bytes = encodeShortLived(stored).join();
    return errors.find((error) => encodeShortLived(storedError(error, maxLength)).join() === bytes);
  }

  delete(key: string): void {
    this.#errors.delete(key);
  }
}

/** Changes when a handler uses an error up: it deletes a field, empties a list, or reads the body of a response. */
function shapeOf(error: unknown): string | undefined {
  return unlessThrown(() => {
    const fields = typeof error === "object" ? Object.entries(Object.getOwnPropertyDescriptors(error)) : [];
    return fields.map(([name, { value }]) => [name, value?.length, value?.bodyUsed]).join();
  });
}

/** Getters run on the original, which alone has the private fields. */
function cloneOf(error: unknown, original: unknown): unknown {
  const get = (target: object, key: PropertyKey): unknown => Reflect.get(target, key, original);
  const clone = (): object => Object.create(Object.getPrototypeOf(error), Object.getOwnPropertyDescriptors(error));
  // A proxy may throw, even at `instanceof`.
  return unlessThrown(() => (error instanceof Error ? new Proxy(clone(), { get }) : error)) ?? error;
}
