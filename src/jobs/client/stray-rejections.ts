/**
 * Keeps the end of an attempt from ending the process. Its calls must reject, so that `finally` blocks run. That also
 * rejects an `async` branch which the handler was going to await later, and whose promise the worker cannot reach.
 * @module
 */
import { chainOf } from "./stored-errors.ts";

const EVENT = "unhandledRejection";

interface Emitter {
  listeners(event: string): readonly unknown[];
  prependListener?(event: string, listener: (reason: unknown) => void): void;
  off(event: string, listener: (reason: unknown) => void): void;
}

/** A browser has none, and outlives an unhandled rejection anyway. */
const { process: emitter } = globalThis as { readonly process?: Emitter };
const harmlessErrors: WeakSet<object> = new WeakSet();

/** Returns the error, which may now go unhandled, also as the cause of another. */
export function harmless<Thrown>(error: Thrown): Thrown {
  if (emitter?.prependListener === undefined) return error;
  harmlessErrors.add(Object(error));
  if (!emitter.listeners(EVENT).includes(onUnhandled)) emitter.prependListener(EVENT, onUnhandled);
  return error;
}

/** Any listener turns off the runtime's default, so this one leaves and raises other rejections again. */
function onUnhandled(reason: unknown): void {
  if ([...chainOf(reason)].some((error) => harmlessErrors.has(error as object))) return;
  emitter!.off(EVENT, onUnhandled);
  if (emitter!.listeners(EVENT).length === 0) void Promise.reject(reason);
}
