/**
 * Signals that are right at any moment: in a process that has just woken up, or was busy for long, the timer that would abort them
 * has not had its turn yet, and whoever looks at a signal that he was given before must not be told of yesterday.
 * @module
 */

/** What aborts such a signal, once. */
export type CheckedController = Pick<AbortController, "signal" | "abort">;

/**
 * A controller whose signal calls `check` before it answers `aborted` or `throwIfAborted`. After a pause of the process, a timer
 * that would abort the signal has not run yet, but `check` can read the clock and abort it.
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
  const readAborted = Object.getOwnPropertyDescriptor(AbortSignal.prototype, "aborted")?.get;
  const { throwIfAborted } = AbortSignal.prototype;
  Object.defineProperties(signal, {
    aborted: {
      get: () => {
        check();
        return readAborted?.call(signal);
      },
    },
    throwIfAborted: {
      value: () => {
        check();
        throwIfAborted.call(signal);
      },
    },
  });
  let isAborting = false;
  const abort = (reason: unknown): void => {
    // Deno looks at `aborted` in the middle of this.
    if (isAborting) return;
    isAborting = true;
    controller.abort(reason);
  };
  return { signal, abort };
}
