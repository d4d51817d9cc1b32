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
/** The fields through which HTTP clients' errors lead to a response's body. */
const PATH_TO_BODY = ["cause", "response", "data", "body"];

interface Original {
  readonly error: unknown;
  readonly unedited: unknown;
  readonly shape: string | undefined;
  /** `History.tries` of the step when it threw. */
  readonly tries: number;
  isShared?: true;
}

export class OriginalErrors {
  /** By job and step, oldest first. */
  readonly #errors: Map<string, Original> = new Map();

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
    const errors = [kept.error, cloneOf(kept.unedited, kept.error)].filter(
      (one) => shapeOf(one) === kept.shape && !(kept.isShared && one === kept.error),
    );
    const bytes = encodeShortLived(stored).join();
    return errors.find((error) => encodeShortLived(storedError(error, maxLength)).join() === bytes);
  }

  /** Another step of the job has thrown the same object, so this one gets only clones from now on. */
  markShared(key: string): void {
    const kept = this.#errors.get(key);
    if (kept !== undefined) kept.isShared = true;
  }

  isShared(key: string): boolean {
    return this.#errors.get(key)?.isShared === true;
  }

  delete(key: string): boolean {
    return this.#errors.delete(key);
  }
}

/** Changes when a handler uses an error up: it deletes a field, empties a list, or reads the body of a response. */
function shapeOf(error: unknown): string | undefined {
  return unlessThrown(() => {
    const fields = typeof error === "object" ? Object.entries(Object.getOwnPropertyDescriptors(error)) : [];
    return fields.map(([name, { value }]) => [name, value?.length, value?.bodyUsed, hasReadStream(value)]).join();
  });
}

/** A second read of a Node stream would hang, where that of other bodies throws. */
function hasReadStream(value: unknown, depth: number = 0): boolean {
  if (typeof value !== "object" || value === null || depth > PATH_TO_BODY.length) return false;
  if ("readableDidRead" in value) return value.readableDidRead === true;
  return PATH_TO_BODY.some((name) => hasReadStream(Object.getOwnPropertyDescriptor(value, name)?.value, depth + 1));
}

/** Getters run on the original, which alone has the private fields. */
function cloneOf(error: unknown, original: unknown): unknown {
  const get = (target: object, key: PropertyKey): unknown => Reflect.get(target, key, original);
  const clone = (): object => Object.create(Object.getPrototypeOf(error), Object.getOwnPropertyDescriptors(error));
  // A proxy may throw, even at `instanceof`.
  return unlessThrown(() => (error instanceof Error ? new Proxy(clone(), { get }) : error)) ?? error;
}
