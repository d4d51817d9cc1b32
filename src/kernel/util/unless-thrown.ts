/**
 * Turns an exception into `undefined`, for a call whose failure only means that there is no answer.
 * @module
 */

/** The result of the synchronous `call`, or `undefined` if it throws. */
export function unlessThrown<Result>(call: () => Result): Result | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}
