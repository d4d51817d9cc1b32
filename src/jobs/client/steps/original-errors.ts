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
  /** By job, and then by step. */
  readonly #jobs: Map<string, Map<string, Original>> = new Map();
  /** The same errors, oldest first. */
  readonly #order: Map<Original, [job: string, step: string]> = new Map();

  set(job: string, step: string, tries: number, error: unknown): void {
    this.delete(job, step);
    const original = { error, unedited: cloneOf(error, error), shape: shapeOf(error), tries };
    this.#jobs.set(job, (this.#jobs.get(job) ?? new Map()).set(step, original));
    this.#order.set(original, [job, step]);
    if (this.#order.size > MAX_ORIGINAL_ERRORS) this.delete(...this.#order.values().next().value!);
  }

  /** Gives nothing if the step has since failed on another worker. What it gives has the fields that are `stored`. */
  get(job: string, step: string, tries: number, stored: unknown, maxLength: number): unknown {
    const kept = this.#jobs.get(job)?.get(step);
    if (kept === undefined || kept.tries < tries) return undefined;
    // The handler may have edited the error, for example to prefix its message.
    const errors = [kept.error, cloneOf(kept.unedited, kept.error)].filter(
      (one) => shapeOf(one) === kept.shape && !(kept.isShared && one === kept.error),
    );
    const bytes = encodeShortLived(stored).join();
    return errors.find((error) => encodeShortLived(storedError(error, maxLength)).join() === bytes);
  }

  /** Another step of the job has thrown the same object, so this one gets only clones from now on. */
  markShared(job: string, step: string): void {
    const kept = this.#jobs.get(job)?.get(step);
    if (kept !== undefined) kept.isShared = true;
  }

  isShared(job: string, step: string): boolean {
    return this.#jobs.get(job)?.get(step)?.isShared === true;
  }

  delete(job: string, step: string): boolean {
    const steps = this.#jobs.get(job);
    if (!steps?.has(step)) return false;
    this.#order.delete(steps.get(step)!);
    if (steps.size === 1) this.#jobs.delete(job);
    return steps.delete(step);
  }

  /** This includes the errors of earlier attempts, which the job's last run may not have met. */
  deleteJob(job: string): void {
    for (const step of this.#jobs.get(job)?.keys() ?? []) this.delete(job, step);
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
