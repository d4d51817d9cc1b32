/**
 * Converts the errors that stop a replica to `ViewstampError`.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";

/** Wraps a storage's error. Typed errors such as `DataInUse` pass unchanged. */
export function storageFailure(error: unknown): ViewstampError {
  if (error instanceof ViewstampError) return error;
  return new ViewstampError("StorageFailed", `reading or writing the data failed: ${textOf(error)}`, { cause: error });
}

/** Wraps an unexpected exception from the core or the I/O driver. */
export function brokenInvariant(error: unknown): ViewstampError {
  if (error instanceof ViewstampError) return error;
  return new ViewstampError("Internal", `a bug in this replica: ${textOf(error)}`, { cause: error });
}

/** Wraps an error from the transport's `listen`. */
export function listenFailure(error: unknown): ViewstampError {
  if (error instanceof ViewstampError) return error;
  return new ViewstampError("InvalidOptions", `cannot listen: ${textOf(error)}`, { cause: error });
}

export function stoppedEarly(id: string): ViewstampError {
  return new ViewstampError("Closed", `replica "${id}" was stopped before it had started`);
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
