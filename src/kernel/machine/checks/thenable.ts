/**
 * Recognises a promise that a machine's synchronous code has returned.
 * @module
 */

/** Whether the value has a `then` method. If so, its rejection is suppressed, so that it cannot end the process. */
export function isThenable(value: unknown): boolean {
  if ((typeof value !== "object" && typeof value !== "function") || value === null) return false;
  const { then } = value as { then?: unknown };
  if (typeof then !== "function") return false;
  then.call(value, ignore, ignore);
  return true;
}

function ignore(): void {}
