/**
 * The CLI's exit codes, whose meanings never change, and the exit code and message of an error.
 * @module
 */
import { type ErrorCode, ViewstampError } from "../kernel/protocol/errors.ts";
import { lacksPermission } from "../kernel/protocol/permission-errors.ts";

export const exitCode = {
  ok: 0,
  failed: 1,
  usage: 2,
  unreachable: 3,
  lockLost: 4,
  notFound: 5,
  corrupt: 6,
  wrongVersion: 7,
  notAvailable: 8,
  denied: 9,
  quotaExceeded: 10,
  notExecutable: 126,
  commandNotFound: 127,
} as const;

/** One line for each code, for `--help`. */
export const exitCodeTable: readonly (readonly [code: string, meaning: string])[] = [
  ["0", "success"],
  ["1", "failure; the message gives the reason"],
  ["2", "usage error: an unknown command or option, or an invalid value"],
  ["3", "the cluster is unreachable or not serving, or a timeout expired"],
  ["4", "lock: the lock was lost while the command ran"],
  ["5", "get, delete, tables: not found; steal: the lock is not held; log: the directory has no data"],
  ["6", "log, snapshot, recover: the data is corrupt or quarantined"],
  ["7", "the data or the cluster needs another version of the state machines"],
  ["8", "lock --if-available: the lock is held, or others are waiting for it; once: the key is claimed"],
  ["9", "the credential is missing, invalid or expired, or lacks a right"],
  ["10", "the cluster's state has reached its quota"],
  ["126", "lock, elect, once: the command cannot be executed"],
  ["127", "lock, elect, once: the command was not found"],
  ["128+N", "signal N ended viewstamp, or the command of lock, elect or once"],
];

/** A mistake on the command line. */
export class UsageError extends Error {
  override readonly name: string = "UsageError";
}

const codes: Partial<Record<ErrorCode, number>> = {
  InvalidOptions: exitCode.usage,
  InvalidInput: exitCode.usage,
  WrongMachine: exitCode.wrongVersion,
  Timeout: exitCode.unreachable,
  NoQuorum: exitCode.unreachable,
  Busy: exitCode.unreachable,
  Overloaded: exitCode.unreachable,
  SessionExpired: exitCode.lockLost,
  LockLost: exitCode.lockLost,
  Unauthorized: exitCode.denied,
  Forbidden: exitCode.denied,
  NotAllowed: exitCode.denied,
  QuotaExceeded: exitCode.quotaExceeded,
};

export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return exitCode.usage;
  if (error instanceof ViewstampError) return codes[error.code] ?? exitCode.failed;
  return lacksPermission(String(error)) ? exitCode.usage : exitCode.failed;
}

/** The message and whatever its causes add to it, without stack traces. */
export function messageOf(error: unknown): string {
  let text = error instanceof Error ? error.message : String(error);
  if (error instanceof ViewstampError && error.outcomeUnknown && !/\bmay (still|have)\b/.test(text))
    text += " (the operation may still take effect)";
  for (let cause = causeOf(error); cause !== undefined; cause = causeOf(cause)) {
    if (!text.includes(cause.message)) text += `: ${cause.message}`;
  }
  return text;
}

function causeOf(error: unknown): Error | undefined {
  return error instanceof Error && error.cause instanceof Error ? error.cause : undefined;
}
