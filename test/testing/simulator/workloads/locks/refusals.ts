/**
 * The errors that faults can cause for a lock client. Any other is a violation.
 * @module
 */
import { ViewstampError } from "../../../../../src/kernel/protocol/errors.ts";

const EXPECTED: readonly string[] = [
  "Timeout",
  "LockLost",
  "SessionExpired",
  "Overloaded",
  "QuotaExceeded",
  "Closed",
  "NoQuorum",
  "Busy",
];

export function isExpectedRefusal(error: unknown): boolean {
  return error instanceof ViewstampError && EXPECTED.includes(error.code);
}
