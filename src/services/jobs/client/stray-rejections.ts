/**
 * Keeps the end of an attempt from ending the process. Its calls must reject, so that `finally` blocks run. That also
 * rejects an `async` branch which the handler was going to await later, and whose promise the worker cannot reach.
 *
 * A listener on `process` would turn off the runtime's default for the application's rejections too, so there is none.
 * Bun offers no other hook, and is left as it is.
 * @module
 */
import { chainOf } from "./failures.ts";

interface RejectionEvent {
  readonly reason: unknown;
  preventDefault(): void;
}

interface Runtime {
  readonly process?: { emit?(event: string | symbol, ...args: unknown[]): boolean };
  addEventListener?(type: string, listener: (event: RejectionEvent) => void): void;
}

/** Only this module's wrapper answers this event. Other libraries replace `emit` too, and may drop the wrapper. */
const PROBE: symbol = Symbol("viewstamp");
const harmlessErrors: WeakSet<object> = new WeakSet();

/** Returns the error, which may now go unhandled, also as the cause of another. */
export function harmless<Thrown>(error: Thrown): Thrown {
  const runtime = globalThis as unknown as Runtime;
  harmlessErrors.add(Object(error));
  if (runtime.addEventListener === undefined) wrapEmit(runtime);
  else runtime.addEventListener("unhandledrejection", onUnhandled);
  return error;
}

function isHarmless(reason: unknown): boolean {
  return [...chainOf(reason)].some((error) => harmlessErrors.has(error as object));
}

function onUnhandled(event: RejectionEvent): void {
  if (isHarmless(event.reason)) event.preventDefault();
}

/** Node counts a rejection as handled if `emit` returns true. */
function wrapEmit({ process: emitter }: Runtime): void {
  if (emitter?.emit === undefined || emitter.emit(PROBE)) return;
  const { emit } = emitter;
  emitter.emit = function (event, ...args): boolean {
    if (event === PROBE) return true;
    return emit.call(this, event, ...args) || (event === "unhandledRejection" && isHarmless(args[0]));
  };
}
