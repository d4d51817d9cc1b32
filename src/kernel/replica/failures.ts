/**
 * Converts the errors that stop a replica to `ViewstampError`.
 * @module
 */
import { REPLACE_THE_DATA } from "../protocol/advice.ts";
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

/** Why the core has stopped the replica, with what its operator can do about it. */
export function haltReason(error: ViewstampError): ViewstampError {
  if (error.code !== "Diverged") return error;
  return new ViewstampError(error.code, `${error.message}. ${AFTER_DIVERGENCE}`, { cause: error, data: error.data });
}

const AFTER_DIVERGENCE =
  "It is also possible that this node and the primary run different builds, or that only one could migrate; if so, deploy the same build everywhere. This " +
  `replica's data cannot be repaired: ${REPLACE_THE_DATA}, and it will catch up from the others`;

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
