import * as assert from "uvu/assert";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";

/** The error with which `promise` must reject. `expected` is the error's class, or the code of a `ViewstampError`. */
export async function rejection(
  promise: Promise<unknown>,
  expected?: string | (new (...args: never[]) => Error),
): Promise<ViewstampError> {
  const error = await promise.then(
    (value) => assert.unreachable(`resolved to ${String(value)} instead of rejecting`),
    (error) => error,
  );
  if (typeof expected === "string") {
    assert.instance(error, ViewstampError, String(error));
    assert.is(error.code, expected, error.message);
  } else if (expected !== undefined) assert.instance(error, expected, String(error));
  return error;
}
