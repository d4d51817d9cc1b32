/**
 * The HTTP status of each error code (docs/reference/http-api.md). The edge client uses the table to tell a node's
 * errors from those of a proxy.
 * @module
 */
import type { ErrorCode } from "../../kernel/protocol/errors.ts";

/** Conditions that are errors only in HTTP. */
export type HttpCode =
  | "NotFound"
  | "MethodNotAllowed"
  | "RequestTimeout"
  | "LockUnavailable"
  | "PreconditionFailed"
  | "TooLarge"
  | "UnsupportedEncoding"
  | "Misdirected"
  | "IdempotencyKeyReused"
  | "TooManyKeys";

export const STATUSES: Readonly<Record<ErrorCode | HttpCode, number>> = {
  InvalidInput: 400,
  Unauthorized: 401,
  Forbidden: 403,
  NotAllowed: 403,
  NotFound: 404,
  LockLost: 404,
  UnknownCommand: 404,
  JobNotFound: 404,
  MethodNotAllowed: 405,
  RequestTimeout: 408,
  LockUnavailable: 409,
  Fenced: 409,
  Conflict: 409,
  JobDataDropped: 409,
  PreconditionFailed: 412,
  TooLarge: 413,
  UnsupportedEncoding: 415,
  Misdirected: 409,
  IdempotencyKeyReused: 422,
  TooManyKeys: 429,
  MachineFailed: 500,
  Internal: 500,
  WrongMachine: 501,
  WrongProtocol: 501,
  Timeout: 503,
  Busy: 503,
  CalendarNotReady: 503,
  NoQuorum: 503,
  Overloaded: 503,
  Closed: 503,
  SessionExpired: 503,
  QuotaExceeded: 507,
  // These reach HTTP callers only through a machine's `client.errorOf` or a misconfigured cluster.
  InvalidOptions: 500,
  AddressInUse: 500,
  DataInUse: 500,
  StorageFailed: 500,
  WrongCluster: 500,
  OptionsDisagree: 500,
  BadMessage: 500,
  Diverged: 500,
  FlightFailed: 500,
  ChangeRefused: 500,
  JobCancelled: 500,
  JobFailed: 500,
  JobOutOfRoom: 507,
  Stale: 500,
};
