/**
 * Provides abort signals that check the clock when they are read. A plain signal relies on a timer, which fires late if
 * the process was suspended or blocked. Until then, that signal would tell the program that it still holds an expired
 * lock.
 * @module
 */
import { unlessThrown } from "../util/unless-thrown.ts";

/** The controller of such a signal. Only its first `abort` counts. */
export type CheckedController = Pick<AbortController, "signal" | "abort">;

/**
 * While `areSuspended` is set, reading `aborted` skips the check. A service sets it while no abort listener may run.
 * Avoiding checked signals would not be enough: on Node, a signal of `AbortSignal.any` reads its sources.
 */
export const checks = { areSuspended: false };

/**
 * An abort listener that reads another expired signal aborts that signal, so listeners can nest. Beyond this depth, a
 * signal reads as aborted at once, but its listeners run only after the outermost listeners have returned.
 */
const MAX_NESTED_ABORTS = 32;
let nestedAborts = 0;
const postponed: Map<AbortController, unknown> = new Map();

function abortWithinStack(controller: AbortController, reason: unknown): void {
  if (nestedAborts >= MAX_NESTED_ABORTS) {
    postponed.set(controller, reason);
    Object.defineProperty(controller.signal, "reason", { configurable: true, value: reason });
    return;
  }
  nestedAborts++;
  try {
    controller.abort(reason);
    if (nestedAborts > 1) return;
    for (const [next, itsReason] of postponed) {
      postponed.delete(next);
      next.abort(itsReason);
    }
  } finally {
    nestedAborts--;
  }
}

/**
 * A controller whose signal calls `check` before it answers `aborted` or `throwIfAborted`. After a pause of the
 * process, a timer that would abort the signal has not run yet, but `check` can read the clock and abort it.
 *
 * @example
 * ```ts
 * // Reading `client.session` reports a session that has run out.
 * const held = checkedController(() => void client.session);
 * client.onSession(({ type }) => type === "lost" && held.abort(new Error("the ticket is lost")));
 * ```
 */
export function checkedController(check: () => void): CheckedController {
  const controller = new AbortController();
  const { signal } = controller;
  let isAborting = false;
  const abort = (reason: unknown): void => {
    if (isAborting) return;
    isAborting = true;
    abortWithinStack(controller, reason);
  };
  // Some polyfills assign to `aborted`, which a getter would prevent.
  if (Object.hasOwn(signal, "aborted")) return { signal, abort };
  const { throwIfAborted } = signal;
  Object.defineProperties(signal, {
    aborted: {
      get: () => {
        // Deno reads `aborted` just before it sets it. A listener run by `check` then would see a signal not aborted.
        if (!checks.areSuspended && (!isAborting || inheritedAborted(signal))) check();
        return inheritedAborted(signal) || postponed.has(controller);
      },
    },
    throwIfAborted: {
      value: () => {
        check();
        if (postponed.has(controller)) throw signal.reason;
        throwIfAborted.call(signal);
      },
    },
  });
  return { signal, abort };
}

/** Reads `aborted` without calling the signal's `check`, even if another copy of the package created the signal. */
export function peekAborted(signal: AbortSignal): boolean {
  // The inherited getter throws or is missing for a stub or a proxy. Those have no `check` to skip.
  return unlessThrown(() => inheritedAborted(signal)) ?? signal.aborted;
}

/** The global `AbortSignal` may be a subclass without a getter of its own, as under happy-dom. */
function inheritedAborted(signal: AbortSignal): boolean {
  return Reflect.get(Object.getPrototypeOf(signal), "aborted", signal);
}
