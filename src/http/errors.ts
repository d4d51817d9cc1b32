/**
 * Errors as HTTP responses: JSON `{ code, message }` with the status that fits the code (docs/reference/http-api.md).
 * @module
 */

import { toJson } from "../client/http/json.ts";
import { type ErrorCode, MachineError, ViewstampError } from "../protocol/errors.ts";

/** Conditions that are errors only in HTTP. */
type HttpCode =
  | "NotFound"
  | "MethodNotAllowed"
  | "LockUnavailable"
  | "PreconditionFailed"
  | "TooLarge"
  | "IdempotencyKeyReused"
  | "TooManyKeys";

/** Every other code is a 500. */
export const STATUSES: Partial<Record<ErrorCode | HttpCode, number>> = {
  InvalidInput: 400,
  Unauthorized: 401,
  Forbidden: 403,
  NotFound: 404,
  LockLost: 404,
  UnknownCommand: 404,
  MethodNotAllowed: 405,
  LockUnavailable: 409,
  Fenced: 409,
  PreconditionFailed: 412,
  TooLarge: 413,
  IdempotencyKeyReused: 422,
  TooManyKeys: 429,
  MachineFailed: 500,
  Internal: 500,
  WrongMachine: 501,
  WrongProtocol: 501,
  Timeout: 503,
  Busy: 503,
  NoQuorum: 503,
  Overloaded: 503,
  Closed: 503,
  SessionExpired: 503,
  QuotaExceeded: 507,
};

export class HttpError extends Error {
  readonly code: HttpCode;
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: HttpCode, message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.code = code;
    this.headers = headers;
  }
}

export function invalidInput(message: string): ViewstampError {
  return new ViewstampError("InvalidInput", message);
}

export function errorBody(error: unknown): { readonly code: string; readonly [field: string]: unknown } {
  if (error instanceof HttpError) return { code: error.code, message: error.message };
  if (error instanceof MachineError) {
    const message = `the machine refused the call with ${error.code}`;
    return {
      code: error.code,
      message,
      data: error.data === undefined ? undefined : toJson(error.data),
      refused: true,
    };
  }
  // The text of an unexpected error may reveal internals to a caller who has proved nothing.
  if (!(error instanceof ViewstampError)) return { code: "Internal", message: "the node failed to handle the request" };
  const { code, message, outcomeUnknown } = error;
  const data = code === "Fenced" ? error.toJSON()["data"] : undefined;
  return { code, message, data, outcomeUnknown: outcomeUnknown || undefined };
}

export function errorResponse(error: Error): Response {
  const body = errorBody(error);
  const status = error instanceof MachineError ? 409 : (STATUSES[body.code as ErrorCode] ?? 500);
  const headers = new Headers(error instanceof HttpError ? error.headers : {});
  if (status === 401) headers.set("WWW-Authenticate", 'Bearer realm="viewstamp"');
  if (status === 503) headers.set("Retry-After", "1");
  return Response.json(body, { status, headers });
}
