/**
 * Says which errors are worth a retry, and how long a background loop, such as a watch, waits before it tries again.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import { type ErrorCode, ViewstampError } from "../protocol/errors.ts";
import { backoffMs } from "../util/backoff.ts";

/** Whether the same call can succeed later, in the same session and without any intervention. */
const IS_TRANSIENT: Readonly<Record<ErrorCode, boolean>> = {
  Busy: true,
  CalendarNotReady: true,
  NoQuorum: true,
  Overloaded: true,
  Timeout: true,

  AddressInUse: false,
  BadMessage: false,
  ChangeRefused: false,
  Closed: false,
  Conflict: false,
  DataInUse: false,
  Diverged: false,
  Fenced: false,
  FlightFailed: false,
  Forbidden: false,
  Internal: false,
  InvalidInput: false,
  InvalidOptions: false,
  JobCancelled: false,
  JobFailed: false,
  JobNotFound: false,
  JobDataDropped: false,
  JobOutOfRoom: false,
  LockLost: false,
  MachineFailed: false,
  NotAllowed: false,
  OptionsDisagree: false,
  QuotaExceeded: false,
  SessionExpired: false,
  Stale: false,
  StorageFailed: false,
  Unauthorized: false,
  UnknownCommand: false,
  WrongCluster: false,
  WrongMachine: false,
  WrongProtocol: false,
};

const FIRST_RETRY_MS = 100;
export const MAX_RETRY_MS = 5000;

/**
 * Whether a retry may succeed. A command that timed out may have run, so repeat it only if it is idempotent.
 * `exceptions` overrides `IS_TRANSIENT`; a caller that passes it should say why in a comment.
 */
export function isTransient(error: unknown, exceptions: Partial<typeof IS_TRANSIENT> = {}): boolean {
  return error instanceof ViewstampError && (exceptions[error.code] ?? IS_TRANSIENT[error.code]) === true;
}

/** The wait of a background loop that has already retried `retries` times in a row. The jitter spreads clients out. */
export function retryDelayMs(environment: Pick<Environment, "random">, retries: number): number {
  return backoffMs(FIRST_RETRY_MS, retries, { maxMs: MAX_RETRY_MS, jitter: environment.random() });
}
